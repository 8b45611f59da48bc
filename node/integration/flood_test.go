package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/event"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/transport/wire"
)

// TestFloodOfManyStreamsKeepsAppendsSmall queues more data behind a slow log than fits in one append.
func TestFloodOfManyStreamsKeepsAppendsSmall(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	const streams, rounds, size = 12, 12, 1 << 20
	for i := range streams {
		name := fmt.Sprint("S", i)
		r.pub(1, "$JS.API.STREAM.CREATE."+name, "in.x", `{"name":"`+name+`","subjects":["`+name+`"]}`)
	}
	r.read(1)
	payload := make([]byte, size-100)
	for range rounds {
		var ops []wire.Op
		for i := range streams {
			ops = append(ops, wire.Op{Kind: wire.KindPub, Subject: fmt.Append(nil, "S", i), Reply: []byte("in.x"), Payload: payload})
		}
		r.node.Step(event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
	}
	for len(r.ops) > 0 {
		ops := r.ops
		r.ops = nil
		for i := range ops {
			if bytes := entryBytes(&ops[i]); bytes > multiraft.StepBytesMax+replica.ProposedBytesMax+2*size {
				t.Fatalf("an append of %d bytes", bytes)
			}
		}
		r.ops = ops
		r.settleOnce()
	}
	if acks := strings.Count(r.read(1), `"seq":`); acks != streams*rounds {
		t.Fatalf("%d acknowledgements of %d", acks, streams*rounds)
	}
}

func entryBytes(op *event.Op) (bytes int) {
	for i := range op.Writes {
		for j := range op.Writes[i].Entries {
			bytes += len(op.Writes[i].Entries[j].Data)
		}
	}
	return bytes
}

// settleOnce executes the storage operations that are pending now, and wakes the node.
func (r *rig) settleOnce() {
	ops := r.ops
	r.ops = nil
	var inputs []event.Input
	for _, c := range r.node.Storage().Do(ops, nil) {
		inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
	}
	r.node.StepAll(append(inputs, event.Input{Kind: event.Woke}))
	r.node.Step(event.Input{Kind: event.Woke})
}

// TestPublishBeyondTheBacklogIsRefused publishes while the log makes no progress.
func TestPublishBeyondTheBacklogIsRefused(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S"}`)
	payload := make([]byte, 1<<20)
	for range replica.WaitingBytesMax/len(payload) + 1 {
		op := wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte("in"), Payload: payload}
		r.node.Step(event.Input{Kind: event.Ops, Conn: 1, Ops: []wire.Op{op}})
	}
	if got := r.read(1); strings.Count(got, `"code":429,"err_code":10167`) != 1 {
		t.Errorf("want error 10167 for the last publish, got %q", got)
	}
	if counts := r.reached(); counts["pending_writes"] != 1 {
		t.Errorf("the limits that were reported: %v", counts)
	}
}
