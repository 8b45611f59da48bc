package fastbatch

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// Stream stores the messages of fast batches.
type Stream interface {
	// StoreFast stores the command's message and returns its sequence. For a duplicate it returns the sequence of the original.
	StoreFast(c *command.Command) (seq uint64, duplicate bool, err *jsapi.Error)
}

// Publish applies a PublishFast command.
func (t *Table) Publish(c *command.Command, stream Stream) {
	b, err := t.findOrOpen(&c.Fast)
	if err != nil {
		t.entry.Reject(err)
		return
	}
	t.sum -= b.hash()
	b.at = t.entry.Time
	ended := t.process(b, c, stream)
	t.sum += b.hash()
	t.dirty.Add(section.FastBatches)
	if ended {
		t.remove(b)
	}
}

// findOrOpen returns the batch of a message. The first message opens it.
func (t *Table) findOrOpen(pos *command.Fast) (*batch, *jsapi.Error) {
	if b := t.byID[string(pos.ID)]; b != nil {
		return b, nil
	}
	switch {
	case pos.Seq != 1 || pos.Op == command.FastPing:
		return nil, jsapi.CodeBatchPublishUnknownBatchID.Err()
	case len(t.open) >= OpenMax:
		return nil, jsapi.CodeBatchPublishTooManyInflight.Err()
	}
	b := &batch{
		id: string(pos.ID), gapOK: pos.GapOK, flowLimit: max(pos.Flow, 1), at: t.entry.Time, idle: max(pos.IdleNanos, 1),
	}
	b.flow = min(flowMax, b.flowLimit)
	if len(t.open) > 0 {
		b.flow = 1 // start slowly until the other batches have reduced their shares
	}
	t.add(b)
	return b, nil
}

// process handles one message of an open batch and reports whether the batch has ended.
func (t *Table) process(b *batch, c *command.Command, stream Stream) (ended bool) {
	pos := &c.Fast
	if pos.Op == command.FastPing {
		return t.ping(b, pos)
	}
	if expected := b.last + 1; pos.Seq != expected {
		t.flowGap(expected, pos.Seq)
		if !b.gapOK || pos.Seq < expected { // going backwards is never allowed
			t.end(b)
			return true
		}
		b.last = pos.Seq - 1
	}
	if pos.Op == command.FastEnd {
		t.end(b)
		return true
	}
	commits := pos.Op == command.FastCommit
	if pos.Seq == 1 && !commits {
		t.flowAck(b) // announces the initial flow
	}
	b.last = pos.Seq
	seq, duplicate, err := stream.StoreFast(c)
	switch {
	case err != nil:
		return t.reject(b, err, commits)
	case duplicate:
		return t.skipDuplicate(b, seq, commits)
	}
	b.seq = seq
	if commits {
		t.end(b)
		return true
	}
	t.checkFlow(b)
	return false
}

// ping repeats the last acknowledgement, and reports a gap if the publisher has sent more than has arrived.
func (t *Table) ping(b *batch, pos *command.Fast) (ended bool) {
	if pos.Seq > b.last {
		t.flowGap(b.last+1, pos.Seq+1)
		if !b.gapOK {
			t.end(b)
			return true
		}
		b.last = pos.Seq
		if t.checkFlow(b) {
			return false
		}
	}
	t.flowAck(b)
	return false
}

// skipDuplicate counts a duplicate for flow control. If it is the batch's only message, it is answered like a single publish.
func (t *Table) skipDuplicate(b *batch, seq uint64, commits bool) (ended bool) {
	t.checkFlow(b)
	if !commits {
		return false
	}
	if !b.gapOK && b.last == 1 {
		e := t.entry.Result()
		e.Seq, e.Duplicate, e.Count, e.BatchID = seq, true, b.last, b.id
		return true
	}
	t.end(b)
	return true
}

// reject reports a rejected message. That ends the batch unless gaps are allowed.
func (t *Table) reject(b *batch, err *jsapi.Error, commits bool) (ended bool) {
	if !b.gapOK && b.last == 1 {
		t.entry.Reject(err)
		return true
	}
	e := t.entry.Emit(effect.FlowError)
	e.Position, e.Err = b.last, err
	if b.gapOK && !commits {
		t.checkFlow(b) // the publisher may be blocked on the acknowledgement of this very message
		return false
	}
	b.last--
	t.end(b)
	return true
}

// end emits the final acknowledgement of a batch.
func (t *Table) end(b *batch) {
	e := t.entry.Result()
	e.Seq, e.Count, e.BatchID = b.seq, b.last, b.id
}

// checkFlow emits an acknowledgement if one is due, and reports whether it did. Each one doubles or halves the flow towards the
// batch's fair share.
func (t *Table) checkFlow(b *batch) bool {
	flow := uint64(b.flow)
	if b.last < b.acked+flow {
		return false
	}
	b.acked += (b.last - b.acked) / flow * flow
	share := min(max(uint16(flowMax/len(t.open)), 1), b.flowLimit)
	if b.flow < share {
		b.flow = uint16(min(uint32(b.flow)*2, uint32(share)))
	} else {
		b.flow = max(b.flow/2, share)
	}
	t.flowAck(b)
	return true
}

func (t *Table) flowAck(b *batch) {
	e := t.entry.Emit(effect.FlowAck)
	e.Position, e.Flow = b.acked, uint64(b.flow)
}

func (t *Table) flowGap(expected, got uint64) {
	e := t.entry.Emit(effect.FlowGap)
	e.Expected, e.Position = expected, got
}
