package broker

import (
	"testing"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/transport/wire"
)

// Messages cross the bridge in both directions without an allocation: a client's publish to a stream, and the response.
func TestTheSeamDoesNotAllocate(t *testing.T) {
	s := newStage(t, []string{"A:streams", "SYS"})
	s.silent = true
	alice := s.connect("alice", "A")
	a := s.broker.named["A"]
	a.Capture(7, "ORDERS", []string{"orders"})
	s.send(alice, "SUB inbox 1\r\n")
	s.finish()
	ops := []wire.Op{{Kind: wire.KindPub, Subject: []byte("orders"), Reply: []byte("inbox"), Payload: make([]byte, 128)}}
	publish := event.Input{Kind: event.Ops, Conn: alice.id, Ops: ops}
	reply, ack, buffer := []byte("inbox"), []byte(`{"stream":"S","seq":1}`), make([]byte, 0, 1<<10)
	var out event.Outputs
	if allocs := testing.AllocsPerRun(1000, func() {
		s.broker.Step(&publish)
		a.Send(reply, nil, ack)
		a.Publish(reply, subs.Message{Subject: reply, Payload: ack, Stream: 7})
		out.Reset()
		out.Spare = append(out.Spare, buffer)
		s.broker.Finish(&out)
		s.broker.Step(&event.Input{Kind: event.Flushed, Conn: alice.id, N: len(out.Conns[0].Bytes)})
	}); allocs > 0 {
		t.Errorf("%v allocations for a publish and two messages back", allocs)
	}
}
