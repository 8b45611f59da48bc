package check

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/internal/search"
	"weir/linearizability/models"
)

// Error codes of JetStream whose refusals say something about the messages of a stream.
const (
	codeNoMessage         = 10037
	codeSequenceNotFound  = 10043
	codeDeleteFailed      = 10057
	codeWrongLastSequence = 10071
)

// What the model does not cover.
var (
	errReset = errors.New("the stream was deleted or restored during the history")
	errSkip  = errors.New("a purge beyond the end of the stream may have skipped sequences")
)

// newProblem translates the history of one stream for the search. It fails if the model does not apply, or if publishes are missing.
func newProblem(records []*history.Record, final *history.Final, rules *Rules) (search.Problem, error) {
	p := search.Problem{Limits: rules.limits(), LastSeq: math.MaxUint64, RemovedAfter: rules.RemovedAfter}

	// With an endless read-back, Resolve drops no publish. Which ones took effect is for the search to find.
	endless, highest := history.Final{Last: math.MaxUint64}, uint64(0)
	if final != nil {
		endless.Messages, highest = final.Messages, final.Last
	}
	records = history.ResolveShared(records, &endless, false)

	var stored, optional uint64
	p.Records = make([]*history.Record, 0, len(records))
	for i, r := range records {
		if r.Kind == history.ResetStream && r.Outcome != history.Rejected {
			return p, errReset
		}
		if !rules.constrains(r) {
			continue
		}

		// The records are the caller's. Only those that change are copied, and deliveries change further below.
		filled := *r
		rules.fillIn(&filled)
		if filled != *r || r.Delivers() {
			r = new(filled)
			records[i] = r
		}
		if r.Kind == history.Watch {
			delivery := *r
			delivery.Kind, delivery.At = history.Deliver, 0
			p.Records = append(p.Records, &delivery)
		}
		p.Records = append(p.Records, r)
		highest = max(highest, r.Seq)
		if r.Stored() {
			stored++
		} else if optionalPublish(r) {
			optional++
		}
	}
	if maySkip(p.Records) {
		return p, errSkip
	}
	if highest > stored+optional {
		return p, fmt.Errorf("the stream has reached sequence %d, but the publishes of the history can have stored only %d", highest, stored+optional)
	}

	if !rules.Complete {
		// The publish of such a message may not have been recorded.
		p.Records = slices.DeleteFunc(p.Records, func(r *history.Record) bool { return r.Kind == history.Ack && r.At > highest })
	}

	for _, first := range mayBeginWithUpdates(records) {
		if rules.constrains(first) {
			first.Via = new(*first.Via)
			first.Via.UpdatesOnly = true
		}
	}
	p.Records, p.Limits.Hindsight = backdateDeliveries(p.Records), rules.hindsight(records, highest)
	if rules.leavesInAnyOrder(records) {
		p.Limits.ExpiresOutOfOrder, p.Limits.StaysExpired = true, true
	}

	if final != nil {
		p.LastSeq = highest
		if stored == highest {
			p.Records = slices.DeleteFunc(p.Records, optionalPublish)
		}
		p.Records = append(p.Records, rules.readsOf(final, endOf(p.Records), p.Limits)...)
	}
	return p, nil
}

// purgesUpTo reports whether an operation purges the whole stream below a sequence. A stream that ends earlier then skips ahead.
func purgesUpTo(r *history.Record) bool {
	return r.Kind == history.Purge && r.At > 1 && (r.Subject == "" || r.Subject == ">")
}

// maySkip reports whether the whole stream is purged up to a sequence that no publish is known to have reached.
func maySkip(records []*history.Record) bool {
	unreached := map[uint64]bool{}
	for _, r := range records {
		if purgesUpTo(r) {
			unreached[r.At-1] = true
		}
	}
	for _, r := range records {
		if r.Stored() {
			delete(unreached, r.Seq)
		}
	}
	return len(unreached) > 0
}

func optionalPublish(r *history.Record) bool { return r.Kind == history.Publish && r.Optional() }

func (r *Rules) limits() models.Limits {
	return models.Limits{
		MaxMsgs: r.MaxMsgs, MaxMsgsPerSubject: r.MaxMsgsPerSubject, Forgets: r.Forgets, MaxAge: r.MaxAge, MaxBytes: r.MaxBytes,
		ExpiresAnyTime:    r.Vanishes && r.MaxAge == 0 && r.MaxBytes == 0,
		ExpiresOutOfOrder: r.ExpiresOutOfOrder && r.vanishes(),
		FirstRecorded:     true, Discard: r.Discard, Remembers: r.Remembers, WorkQueue: r.WorkQueue,
	}
}

// constrains reports whether an operation says anything about the stream's messages. A refusal for lack of space or permission does not.
func (r *Rules) constrains(op *history.Record) bool {
	if op.Duplicate && op.MsgID == "" && op.Input == "" && !r.Complete {
		return false
	}
	if op.Delivers() {
		return r.Complete && op.Outcome == history.OK && op.Seq != 0
	}
	if op.Kind == history.Ack {
		return r.AcksRemove && op.Outcome == history.OK // The model knows the others from its hindsight.
	}
	if op.Outcome != history.Rejected {
		return op.Reads() || op.Kind == history.Update || op.Kind == history.Publish || op.Kind == history.Purge || op.Kind == history.DeleteMsg
	}
	switch op.Kind {
	case history.Publish:
		// The refusal of a batch does not say which member has caused it.
		return op.Batch == nil && (op.Observed || op.Code == codeWrongLastSequence)
	case history.DeleteMsg:
		// The general code is also the answer of a stream with deny_delete.
		return op.Code == codeNoMessage || op.Code == codeSequenceNotFound || op.Code == codeDeleteFailed && r.Complete
	default:
		return false
	}
}

// fillIn makes explicit what the caller has left out of a record.
func (r *Rules) fillIn(op *history.Record) {
	if !r.Complete {
		op.First, op.Messages = cmp.Or(op.First, history.NotRecorded), cmp.Or(op.Messages, history.NotRecorded)
		if op.Kind == history.Publish && op.Outcome == history.OK && op.Seq == 0 {
			op.Outcome, op.Duplicate = history.Unknown, false
		}
		if op.Kind == history.GetSeq {
			op.At, op.Subject = cmp.Or(op.At, op.Seq), ""
		}
	}
	if op.Outcome == history.Unknown || op.Return < op.Call {
		op.Return = history.Never
	}
	if optionalPublish(op) {
		op.Seq = r.StoredAt[op.ID]
	}
}

// endOf returns the time of the last call or answer.
func endOf(records []*history.Record) (end int64) {
	for _, r := range records {
		end = max(end, r.Call)
		if r.Return != history.Never {
			end = max(end, r.Return)
		}
	}
	return min(end, history.Never-3) // leaves room for the read-back
}

// readsOf returns the read-back as operations without IDs, which return after the end of the history.
func (r *Rules) readsOf(final *history.Final, end int64, limits models.Limits) (reads []*history.Record) {
	began := cmp.Or(r.ReadBackAt, end+2)
	ended := max(cmp.Or(r.ReadBackBy, history.Never-1), began, end+2)
	read := func(op history.Record) *history.Record {
		op.Outcome, op.Call, op.Return = history.OK, began, ended
		reads = append(reads, &op)
		return &op
	}

	info := read(history.Record{Kind: history.Info, Seq: final.Last, First: history.NotRecorded, Messages: history.NotRecorded})
	present := make(map[uint64]bool, len(final.Messages))
	for _, m := range final.Messages {
		read(history.Record{Kind: history.GetSeq, At: m.Seq, Seq: m.Seq, Value: m.Value, Subject: m.Subject})
		present[m.Seq] = true
	}

	if limits.ExpiresAnyTime {
		return reads // Every other message may have expired after these gets, so its absence says nothing.
	}

	// If the stream stood still, one count before the gets shows that it held nothing else. max_bytes acts only during a publish.
	mayExpire := r.MaxAge != 0 || limits.ExpiresOutOfOrder
	if r.ReadBackAt == 0 && !mayExpire && len(r.Unread) == 0 {
		// The count comes as late as it can, because an unanswered retry may have been stored only after its duplicate window.
		counted := min(ended, history.Never-2)
		for _, get := range reads {
			get.Call, get.Return = counted+1, counted+1
		}
		info.Messages, info.Call, info.Return = uint64(len(final.Messages)), counted, counted
		return reads
	}
	for seq := uint64(1); seq <= final.Last; seq++ {
		if !present[seq] && !r.Unread[seq] {
			read(history.Record{Kind: history.GetSeq, At: seq})
		}
	}
	return reads
}
