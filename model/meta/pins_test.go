package meta

import (
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/ident"
)

func TestPinLastsUntilItIsRemoved(t *testing.T) {
	for name, c := range map[string]struct {
		then func(w *world, s *Stream)
		want ident.Server
	}{
		"nothing happens":        {func(*world, *Stream) {}, 12},
		"another pin":            {func(w *world, s *Stream) { w.apply(PinLeader(s.Group, 13)) }, 13},
		"a pin to no server":     {func(w *world, s *Stream) { w.apply(PinLeader(s.Group, 0)) }, 0},
		"a pin without replica":  {func(w *world, s *Stream) { w.apply(PinLeader(s.Group, 14)) }, 0},
		"a pin of no stream":     {func(w *world, s *Stream) { w.apply(PinLeader(s.Group+1, 13)) }, 12},
		"a rebalance":            {func(w *world, _ *Stream) { w.apply(StartRebalance(0)) }, 0},
		"the server is replaced": {replaceServer12, 22},
	} {
		w := grown(t, 1, 3, 1)
		s := w.m.All()[0]
		w.apply(PinLeader(s.Group, 12))
		c.then(w, s)

		restored := New()
		for _, id := range w.m.AllSections() {
			section, _ := w.m.AppendSection(nil, id)
			if err := restored.RestoreSection(id, section); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if got := restored.PinnedLeader(restored.ByGroup(s.Group)); got != c.want || restored.Digest() != w.m.Digest() {
			t.Errorf("%s: the stream is pinned to %d, want %d; or the digests differ", name, got, c.want)
		}
	}
}

func replaceServer12(w *world, _ *Stream) {
	w.view.Online = []ident.Server{11, 13, 14, 22}
	w.register(22, w.m.Server(12).Name)
}

func TestPinEndsWithItsStream(t *testing.T) {
	w := newWorld(t, 3)
	w.must(w.create(jsapi.StreamConfig{Name: "S", Replicas: 3}))
	s := w.m.All()[0]
	w.apply(PinLeader(s.Group, 12))
	w.apply(command.DeleteStreamArgs{Account: s.Account, Name: s.Name}.Command())
	if _, there := w.m.AppendSection(nil, pinsSection); there {
		t.Error("the checkpoint keeps the pin of a deleted stream")
	}
}

func TestServersForwardPinsButNoOtherRedistribution(t *testing.T) {
	if err := CheckForwarded(new(PinLeader(FirstGroup, 12))); err != nil {
		t.Error(err)
	}
	if CheckForwarded(new(StartRebalance(0))) == nil {
		t.Error("a rebalance may be forwarded")
	}
}
