package forward

import (
	"bytes"
	"errors"
	"testing"

	"weir/model/rules"
	"weir/node/broker/bridge"
	"weir/node/jetstream/internal/api"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

func TestEachRequestArrivesWithItsOwnHeader(t *testing.T) {
	headers := map[byte]*api.SharedHeader{}
	for _, name := range []byte("abc") {
		headers[name] = &api.SharedHeader{Bytes: bytes.Repeat([]byte{name}, api.SharedHeadersBytes/2)}
	}

	var sender, receiver sessionHeaders
	// Two headers fit. A frame that the route refuses must leave no trace, even if it would have started over.
	for i, step := range []struct {
		name             byte
		refused, carried bool
	}{
		{'a', true, true}, {'a', false, true}, {'a', false, false}, {'b', false, true}, {'c', true, true}, {'a', false, false},
		{'b', false, false}, {'c', false, true}, {'a', false, true}, {'c', false, false}, {'a', false, false},
	} {
		shared := headers[step.name]
		f := peerwire.Frame{Header: shared.Bytes}
		sender.abbreviate(&f, shared)
		if carried := len(f.Header) > 0; carried != step.carried {
			t.Errorf("frame %d has a header of %d bytes", i, len(f.Header))
		}
		if step.refused {
			continue
		}
		sender.noteSent(shared)
		if _, err := receiver.expand(&f); err != nil || !bytes.Equal(f.Header, shared.Bytes) {
			t.Fatalf("frame %d arrives with the header %.5q, and the error %v", i, f.Header, err)
		}
	}
}

func TestAWrongNumberOfAHeaderEndsTheSession(t *testing.T) {
	for i, f := range []peerwire.Frame{
		{Queue: []byte{0}}, {Queue: []byte{2}}, {Queue: []byte{0x80}}, {Queue: []byte{3}, Header: []byte("b")},
		{Queue: []byte{2}, Header: make([]byte, api.SharedHeadersBytes)},
	} {
		receiver := sessionHeaders{received: []*api.SharedHeader{{Bytes: []byte("a")}}, receivedBytes: 1}
		if _, err := receiver.expand(&f); !errors.Is(err, peerwire.ErrMalformed) {
			t.Errorf("frame %d gives %v", i, err)
		}
	}
}

// beginSession replaces the session with the peer by one in which headers are numbered.
func (x *fixture) beginSession() {
	x.Peers.End(x.peer)
	x.Peers.Speak(rules.Latest)
	hello := &peerwire.Hello{}
	hello.Versions.Newest = peerwire.ClusterVersion(rules.Latest)
	x.peer = x.Peers.Begin(x.peer.ID, hello, x.Step.Mono)
}

// fullRoute is a broker that passes no frame on.
type fullRoute struct{ bridge.Broker }

func (fullRoute) Pass(ident.Server, *peerwire.Frame, ident.Conn) bool { return false }

func TestHeaderIsLeftOutOnlyIfTheSessionHasCarriedIt(t *testing.T) {
	shared := &api.SharedHeader{Bytes: []byte("rules")}
	pass := func(x *fixture) bool {
		return x.fw.Pass(x.peer.ID, x.Stream.ID, &Message{Request: true, Account: "A", Header: shared.Bytes, shared: shared})
	}
	refuse := func(x *fixture) {
		x.fw.Broker = fullRoute{x.Clients}
		pass(x)
		x.fw.Broker = x.Clients
	}

	for _, c := range []struct {
		name    string
		before  func(*fixture)
		leftOut bool
	}{
		{name: "a request", before: func(x *fixture) { pass(x) }, leftOut: true},
		{name: "a return", before: func(x *fixture) { x.fw.returnForwarded(x.peer, &peerwire.Frame{Header: shared.Bytes}, shared) }, leftOut: true},
		{name: "a request that the route has refused", before: refuse},
		{name: "a request without a session", before: func(x *fixture) { x.Peers.End(x.peer); refuse(x); x.beginSession() }},
		{name: "a request in an earlier session", before: func(x *fixture) { pass(x); x.beginSession() }},
		{name: "a return that is too large to send", before: func(x *fixture) {
			// The other way to exceed the bounds of a frame takes gigabytes.
			x.fw.returnForwarded(x.peer, &peerwire.Frame{Header: shared.Bytes, Queues: make([][]byte, peerwire.QueuesMax+1)}, shared)
		}},
	} {
		x := start()
		x.beginSession()
		c.before(x)
		if !pass(x) {
			t.Fatalf("after %s, the next request is not passed on", c.name)
		}
		if f := x.Clients.Passed[len(x.Clients.Passed)-1]; (len(f.Header) == 0) != c.leftOut {
			t.Errorf("after %s, the next request has the header %q", c.name, f.Header)
		}
	}
}

func TestHeadersOfQueuedAndKeptRequestsAreHeld(t *testing.T) {
	x := start()
	queued, kept := &api.SharedHeader{Bytes: []byte("queued")}, &api.SharedHeader{Bytes: []byte("kept")}
	x.fw.Relay.Postpone(x.Step.Mono, x.Stream.ID, &Message{Request: true, Account: "A", Header: queued.Bytes, shared: queued})
	x.fw.Relay.KeepLocal(x.Stream.ID, &Message{Request: true, Account: "A", Header: kept.Bytes, shared: kept})

	holds := func(wanted *api.SharedHeader) bool {
		for shared := range x.fw.Relay.heldHeaders {
			if shared == wanted {
				return true
			}
		}
		return false
	}
	if !holds(queued) || !holds(kept) {
		t.Errorf("the header of the queued request is held: %t, and that of the kept one: %t", holds(queued), holds(kept))
	}
}
