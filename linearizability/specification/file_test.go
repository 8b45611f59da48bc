package specification

import (
	"fmt"
	"strings"
)

// This file writes a history as docs/histories.md tells users to. So the property covers the reading of files, and a failure can be given
// to "weir check --history".

// tick is a unit of Time in nanoseconds.
const tick = 10

const codeNoMessage = 10057

var refusalCodes = map[Result]int{WrongSequence: 10071, Full: 10077, DuplicateInBatch: 10201, OtherSubject: 20005}

type file struct{ strings.Builder }

func (f *file) begin(k kind) { fmt.Fprintf(f, `{"kind":%q,"stream":"S"`, k) }
func (f *file) end()         { f.WriteString("}\n") }

// put writes a field if it is present. The value is a number, a boolean or a plain string, which Go and JSON write alike.
func (f *file) put(present bool, name string, value any) {
	if present {
		fmt.Fprintf(f, `,%q:%#v`, name, value)
	}
}

func (h *history) String() string {
	f := &file{}
	f.begin("stream")
	f.put(h.MaxMsgs > 0, "max_msgs", h.MaxMsgs)
	f.put(h.DiscardNew, "discard", "new")
	f.put(!h.DiscardNew, "discard", "old")
	f.put(h.MaxMsgsPerSubject > 0, "max_msgs_per_subject", h.MaxMsgsPerSubject)
	f.put(h.MaxAge > 0, "max_age", h.MaxAge*tick)
	f.put(true, "duplicate_window", h.DuplicateWindow*tick)
	f.put(h.WorkQueue, "retention", "workqueue")
	f.put(h.WorkQueue, "acks_remove", true)
	f.end()

	for i, o := range h.operations {
		id := 100 + i // The ids of publishes are their values.
		switch o.kind {
		case publish:
			f.publish(o, id)
		case create:
			f.consumer(o)
		case final:
			f.final(h, o)
		default:
			f.other(h, o, id)
		}
	}
	return f.String()
}

func (f *file) beginOperation(o *operation, id, code int) {
	f.begin(o.kind)
	f.put(true, "id", id)
	f.put(true, "call", o.called*tick)
	f.put(!o.unanswered, "return", o.returned*tick)
	f.put(o.unanswered, "outcome", "unknown")
	f.put(!o.unanswered && code == 0, "outcome", "ok")
	f.put(code != 0, "outcome", "rejected")
	f.put(code != 0, "code", code)
}

func (f *file) publish(o *operation, batchID int) {
	for i, d := range o.drafts {
		batch, last := len(o.drafts) > 1, i == len(o.drafts)-1
		f.beginOperation(o, d.Value, refusalCodes[o.Result])
		f.put(true, "subject", d.Subject)
		f.put(d.ID != "", "msg_id", d.ID)
		f.put(d.Input != "", "input", d.Input)
		f.put(d.TTL != 0, "ttl", d.TTL*tick)
		f.put(d.Incr != 0, "incr", d.Incr)
		f.put(d.Rollup, "rollup", true)
		f.put(d.DeletesKey, "overdraft", true)
		if d.ExpectLast != nil {
			f.put(true, "expect_last", *d.ExpectLast)
		}
		if d.ExpectOnSubject != nil {
			f.put(true, "expect_subject", *d.ExpectOnSubject)
		}
		f.put(batch, "batch", batchID)
		f.put(batch, "batch_seq", i+1)
		f.put(batch && last, "commit", true)

		f.put(o.Result == Stored || o.Result == Duplicate, "seq", o.seqOf(i))
		f.put(o.Result == Duplicate, "duplicate", true)
		f.put(o.Result == Stored && last && d.Incr != 0, "total", o.Total)
		f.put(o.Result == WrongSequence && last, "last_seq", o.Seq)
		f.end()
	}
}

func (f *file) consumer(o *operation) {
	f.begin(create)
	f.put(true, "consumer", "c")
	f.put(true, "call", o.called*tick)
	f.put(true, "return", o.returned*tick)
	f.put(true, "subject", o.filter)
	f.put(o.policy == DeliverLastPerSubject, "last_per_subject", true)
	f.put(o.policy != DeliverLastPerSubject, "deliver_policy", o.policy)
	f.end()
}

func (f *file) other(h *history, o *operation, id int) {
	code := 0
	if o.refused {
		code = codeNoMessage
	}
	_, shown := h.writer(o.value)

	f.beginOperation(o, id, code)
	f.put(o.is(watch, deliver, ack, consumerInfo), "consumer", "c")
	f.put(o.kind == getLast || o.kind == purge && o.filter != AllSubjects, "subject", o.filter)
	f.put(o.keep != 0, "keep", o.keep)
	f.put(o.is(getSeq, deleteMsg, watch, ack), "at", o.at)

	f.put(o.is(getSeq, getLast, watch, deliver), "seq", o.Seq)
	f.put(o.value != 0, "value", o.value)
	f.put(o.value != 0 && o.kind != getLast, "subject", shown.Subject)
	f.put(o.kind == deliver, "attempt", 1)
	f.put(o.kind == consumerInfo, "at", o.Seq)
	f.put(o.kind == info, "first_seq", o.first)
	f.put(o.kind == info, "last_seq", o.Seq)
	f.put(o.is(info, purge) && !o.unanswered, "messages", o.count)
	f.end()
}

func (f *file) final(h *history, o *operation) {
	var contents []string
	for seq, value := range o.contents {
		if value != 0 {
			_, d := h.writer(int(value))
			contents = append(contents, fmt.Sprintf(`{"seq":%d,"subject":%q,"value":%d}`, seq, d.Subject, value))
		}
	}

	f.begin(final)
	f.put(true, "return", o.returned*tick)
	f.put(true, "last_seq", o.Seq)
	fmt.Fprintf(f, `,"contents":[%s]`, strings.Join(contents, ","))
	f.end()
}
