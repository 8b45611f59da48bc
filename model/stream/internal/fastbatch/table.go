// Package fastbatch implements the flow control of fast batches (ADR-50).
//
// A fast batch is a numbered series of messages from one publisher, each stored on its own. The publisher gets one acknowledgement
// for several messages, and is told about gaps in the numbering. Open batches are replicated, so a new leader continues them.
package fastbatch

import (
	"encoding/binary"
	"slices"

	"weir/model/consumer"
	"weir/model/deadline"
	"weir/model/fields"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

const (
	// OpenMax bounds the open fast batches of a stream.
	OpenMax = 1000
	// flowMax is the largest number of messages per acknowledgement. The open batches share it.
	flowMax = 500
)

// batch is one open fast batch. Positions count its messages from 1.
type batch struct {
	id     string
	idHash uint64
	// gapOK is set if the batch continues after lost or rejected messages.
	gapOK bool
	// flow is the current number of messages per acknowledgement; flowLimit is the publisher's maximum.
	flow, flowLimit uint16
	// last is the last position processed, and acked the last one acknowledged.
	last, acked uint64
	// seq is the stream sequence of the last stored message, or 0.
	seq uint64
	// at is when the last message arrived. The batch is closed idle nanoseconds later.
	at, idle int64
}

func (b *batch) hash() uint64 {
	h := digest.Mix(b.idHash, digest.Mix(b.last, b.acked))
	h = digest.Mix(h, digest.Mix(b.seq, uint64(b.at)))
	flags := uint64(b.flow)<<17 | uint64(b.flowLimit)<<1
	if b.gapOK {
		flags |= 1
	}
	return digest.Mix(h, digest.Mix(flags, uint64(b.idle)))
}

// Table holds the open fast batches of a stream.
type Table struct {
	open []*batch // oldest first
	byID map[string]*batch
	// due is a lower bound on the first idle timeout, or 0 if no batch is open. Messages postpone timeouts without updating it.
	due   int64
	sum   uint64
	entry *consumer.Batch
	dirty *section.Dirty
}

// New returns an empty table. entry describes the log entry being applied, and receives the effects.
func New(entry *consumer.Batch, dirty *section.Dirty) *Table {
	return &Table{byID: make(map[string]*batch), entry: entry, dirty: dirty}
}

// Len returns the number of open batches.
func (t *Table) Len() int { return len(t.open) }

// Deadline returns when Expire should be called next, or 0 if no batch is open.
func (t *Table) Deadline() int64 { return t.due }

// Digest folds the open batches into the hash h.
func (t *Table) Digest(h uint64) uint64 {
	if len(t.open) == 0 {
		return h
	}
	return digest.Mix(h, t.sum)
}

func (t *Table) add(b *batch) {
	b.idHash = digest.Text(b.id)
	t.open = append(t.open, b)
	t.byID[b.id] = b
	t.sum += b.hash()
	if at := deadline.After(b.at, b.idle); t.due == 0 || at < t.due {
		t.due = at
	}
	t.dirty.Add(section.FastBatches)
}

func (t *Table) remove(b *batch) {
	t.sum -= b.hash()
	delete(t.byID, b.id)
	t.open = slices.DeleteFunc(t.open, func(other *batch) bool { return other == b })
	if len(t.open) == 0 {
		t.due = 0
	}
	t.dirty.Add(section.FastBatches)
}

// Expire closes the batches that have been idle for too long.
func (t *Table) Expire(now int64) {
	if t.due == 0 || t.due > now {
		return
	}
	t.due = 0
	for _, b := range slices.Clone(t.open) {
		if at := deadline.After(b.at, b.idle); at <= now {
			t.remove(b)
		}
	}
	for _, b := range t.open {
		if at := deadline.After(b.at, b.idle); t.due == 0 || at < t.due {
			t.due = at
		}
	}
}

// StepClock corrects the idle timeouts after a step of the stream's clock.
func (t *Table) StepClock(step deadline.Step) {
	open := t.open
	t.open, t.sum, t.due = nil, 0, 0
	for _, b := range open {
		b.at = step.Time(b.at)
		t.add(b)
	}
}

// Clear closes all batches.
func (t *Table) Clear() {
	for len(t.open) > 0 {
		t.remove(t.open[len(t.open)-1])
	}
}

// AppendSection appends the checkpoint section and reports whether it exists. The layout is the count, and for each batch its id, flow,
// flowLimit with gapOK in the lowest bit, last, acked, seq, at and idle.
func (t *Table) AppendSection(dst []byte) ([]byte, bool) {
	if len(t.open) == 0 {
		return dst, false
	}
	dst = binary.AppendUvarint(dst, uint64(len(t.open)))
	for _, b := range t.open {
		dst = fields.AppendText(dst, b.id)
		dst = binary.AppendUvarint(dst, uint64(b.flow))
		limit := uint64(b.flowLimit) << 1
		if b.gapOK {
			limit |= 1
		}
		for _, n := range [...]uint64{limit, b.last, b.acked, b.seq} {
			dst = binary.AppendUvarint(dst, n)
		}
		dst = binary.AppendVarint(dst, b.at)
		dst = binary.AppendVarint(dst, b.idle)
	}
	return dst, true
}

// ReadSection decodes the output of AppendSection into the table. Malformed input fails r.
func (t *Table) ReadSection(r *fields.Reader) {
	for range r.Uvarint() {
		b := &batch{id: string(r.Bytes())}
		flow, limit := r.Uvarint(), r.Uvarint()
		b.flow, b.flowLimit, b.gapOK = uint16(flow), uint16(limit>>1), limit&1 != 0
		b.last, b.acked, b.seq = r.Uvarint(), r.Uvarint(), r.Uvarint()
		b.at, b.idle = r.Varint(), r.Varint()
		if r.Failed() || flow == 0 || flow > 1<<16-1 || limit > 1<<17-1 || b.acked > b.last || t.byID[b.id] != nil ||
			len(t.open) >= OpenMax {
			r.Fail()
			return
		}
		t.add(b)
	}
}
