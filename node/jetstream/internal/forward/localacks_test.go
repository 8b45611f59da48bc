package forward

import (
	"bytes"
	"testing"
	"unsafe"

	"weir/model/effect"
	"weir/model/meta"
	"weir/node/broker/bridge"
	"weir/node/multiraft"
)

const ackSubject = "$JS.ACK.S.W.1.1.1.1.0"

// replicated returns the fixture's stream as if it had three replicas.
func (x *fixture) replicated() *multiraft.Group {
	entry := *x.Stream.Entry
	entry.Replicas = make([]meta.Replica, 3)
	g := &multiraft.Group{ID: x.Stream.ID, Entry: &entry, Account: x.Stream.Account}
	g.Stream = x.Stream.Stream
	return g
}

func TestOnlyAcksThatNobodyElseKeepsAreKept(t *testing.T) {
	x := start()
	g := x.replicated()
	address := bytes.Clone(x.fw.Relay.encode(&address{kind: kindAck}))
	for name, kept := range map[string]func(*effect.Effect){
		"of another server":     x.fw.KeepAck(g, g.Account, &bridge.Message{}, Path{}),
		"with a return address": x.fw.KeepAck(g, g.Account, &bridge.Message{From: 1, Reply: address}, Path{}),
		"for a single replica":  x.fw.KeepAck(x.Stream, g.Account, &bridge.Message{From: 1}, Path{}),
	} {
		if kept != nil {
			t.Errorf("an ack %s is kept", name)
		}
	}
}

func TestKeepingALocalAckAllocatesNothing(t *testing.T) {
	x := start()
	g := x.replicated()
	m := &bridge.Message{From: 1, Subject: []byte(ackSubject), Payload: []byte("+ACK")}
	applied := &effect.Effect{Confirm: true}
	pending := make([]func(*effect.Effect), spareAcksMax)
	allocations := testing.AllocsPerRun(3, func() {
		for i := range pending {
			pending[i] = x.fw.KeepAck(g, g.Account, m, Path{})
		}
		for _, done := range pending {
			done(applied)
		}
	})
	if allocations != 0 || x.fw.Bytes() != 0 || unsafe.Sizeof(localAck{}) > localAckBytes {
		t.Errorf("%v allocations for %d acks, and %d bytes are left", allocations, len(pending), x.fw.Bytes())
	}
}

func TestLocalAcksBeyondTheBoundHaveNoCopy(t *testing.T) {
	x := start()
	g := x.replicated()
	m := &bridge.Message{From: 1, Subject: []byte(ackSubject), Payload: make([]byte, 1<<20)}
	var pending []func(*effect.Effect)
	for range KeptBytesMax>>20 + 3 {
		if done := x.fw.KeepAck(g, g.Account, m, Path{}); done != nil {
			pending = append(pending, done)
		}
	}
	for _, done := range pending {
		done(&effect.Effect{})
	}
	if len(pending) != KeptBytesMax>>20 || x.fw.Bytes() != 0 || len(x.fw.acks.spare) != 0 {
		t.Errorf("%d acks were kept; %d bytes and %d spare copies are left", len(pending), x.fw.Bytes(), len(x.fw.acks.spare))
	}
}
