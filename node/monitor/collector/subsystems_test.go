package collector

import (
	"testing"

	"weir/model/jsapi"
	"weir/node/monitor"
	"weir/node/multiraft/multirafttest"
	"weir/transport/peerwire"
)

type enabled struct{ Settings }

func (enabled) Configured() *monitor.JetStream { return &monitor.JetStream{} }

func TestFailedLogIsReported(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	source := &subsystems{Deps{Settings: enabled{}, Groups: s.Groups, AccountRemoved: func(string) bool { return false }}}
	if j, g := source.JetStream(), source.Group(s.Stream.ID); j.Failed != nil || !g.Leads || !g.Durable || g.Orphan {
		t.Errorf("healthy server: %+v, %+v", j, g)
	}
	s.FailLog()
	if j, g := source.JetStream(), source.Group(s.Stream.ID); j.Failed == nil || j.Full != nil || g.Leads {
		t.Errorf("failed log: %+v, %+v", j, g)
	}
}

func TestLastContactOutlivesTheSession(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	source := &subsystems{Deps{Groups: s.Groups, AccountRemoved: func(string) bool { return false }, Peers: s.Peers}}
	s.Peers.End(s.Peers.Begin(2, &peerwire.Hello{}, 7))
	if got, want := source.Contact(2), (Contact{Heard: true, HeardNanos: 7}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
