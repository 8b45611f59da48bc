package jetstream

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

func startBackend() (*multirafttest.Server, *apiBackend) {
	s := multirafttest.New(jsapi.StreamConfig{})
	service := serve(s, Config{})
	return s, &apiBackend{shared: service.shared, deliveries: service.deliveries, forwarder: service.forwarder}
}

func TestBarrierWaitsForEarlierProposals(t *testing.T) {
	s, b := startBackend()
	seen := uint64(0)
	b.Propose(s.Stream.ID, &command.Command{Kind: command.Publish, Subject: []byte("s")}, func(*effect.Effect) {})
	b.Barrier(s.Stream.ID, "A", 0, func(*jsapi.Error) { seen = s.Stream.Stream.State().Msgs })
	s.Sync()
	if seen != 1 {
		t.Errorf("the read saw %d messages, want 1", seen)
	}
}

func TestEveryFailedProposalGetsAnError(t *testing.T) {
	s, b := startBackend()
	var got []*jsapi.Error
	propose := func(group ident.Group) {
		b.Propose(group, &command.Command{Kind: command.Tick}, func(f *effect.Effect) { got = append(got, f.Err) })
	}
	propose(99)          // no such group
	propose(s.Stream.ID) // the outcome becomes unknown
	s.FailLog()
	propose(s.Stream.ID)
	if len(got) != 3 || !jsapi.CodeClusterNotAvail.Is(got[0]) || !jsapi.CodeClusterNotAvail.Is(got[1]) || !jsapi.CodeInsufficientResources.Is(got[2]) {
		t.Errorf("got %v", got)
	}
}

func TestFetchDistinguishesDamageFromAbsence(t *testing.T) {
	s, b := startBackend()
	s.Store(strings.Repeat("x", multiraft.KeepBytesMin))
	var got []string
	note := func(m *msgstore.Msg, err error) {
		got = append(got, fmt.Sprintf("found %v, failed %v", m != nil, err != nil))
	}
	b.Fetch(s.Stream.ID, 1, note)
	b.Fetch(s.Stream.ID, 2, note)
	s.Stream.Index.Evict(0)
	b.Fetch(s.Stream.ID, 1, note)
	for _, op := range s.Sync() {
		s.Groups.HandleCompletion(&event.Completion{Kind: op.Kind, Ticket: op.Ticket, Group: op.Group, Err: errors.New("I/O error")})
	}
	if want := []string{"found true, failed false", "found false, failed false", "found false, failed true"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRoutedNeedsBothTheCatalogAndTheStream(t *testing.T) {
	s, b := startBackend()
	index, version := s.Groups.Catalog().Applied(), s.Stream.Stream.ConfigVersion()
	for i, r := range []api.Routed{{Index: index, Version: version}, {Index: index + 1, Version: version}, {Index: index, Version: version + 1}} {
		r.Group = s.Stream.ID
		routed := false
		b.AwaitRouted(r, func() { routed = true })
		b.awaits.Check(s.Step.Mono + waitRoutedNanos)
		if routed != (i == 0) {
			t.Errorf("%+v: routed is %v", r, routed)
		}
	}
}

func TestServersAreThoseWithJetStreamThatRespond(t *testing.T) {
	s, b := startBackend()
	s.Peers.Begin(2, &peerwire.Hello{JetStream: true}, 1)
	s.Peers.Begin(3, &peerwire.Hello{}, 1)
	s.Peers.Begin(4, &peerwire.Hello{JetStream: true}, 1).Silent = true
	if got := b.Servers(); !slices.Equal(got, []ident.Server{multirafttest.ID, 2}) {
		t.Errorf("got %v", got)
	}
}
