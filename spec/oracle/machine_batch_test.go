package oracle_test

import (
	"fmt"
	"strings"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/spec/oracle"
)

// atomicBatch publishes a few messages as one.
func (r *machineRun) atomicBatch() {
	var drafts []oracle.Draft
	var members []byte
	what := "batch"
	for range oneOf(r.t, "members", 2, 1, 3, 4) {
		d := oracle.Draft{
			Subject: r.drawSubject(), Header: r.drawHeader(), Payload: r.drawPayload(0, 1, 10, 40),
		}
		if strings.Contains(d.Header, "Nats-Msg-Id") && oneOf(r.t, "no id", false, false, true) {
			d.Header = ""
		}
		d = r.withInputs(r.asLease(d))
		drafts = append(drafts, d)
		members = command.AppendMember(members, []byte(d.Subject), []byte(d.Header), []byte(d.Payload))
		what += fmt.Sprintf(", %s %q %d", d.Subject, d.Header, len(d.Payload))
	}
	ack, err := r.oracle.PublishBatch(r.now, drafts)
	r.do(command.Command{Kind: command.PublishBatch, Atomic: command.Atomic{ID: []byte("b"), Members: members}}, what,
		text(err, "batch b of %d, last %d duplicate %v", len(drafts), ack.Seq, ack.Duplicate))
}

// fastBatch publishes a message of one of a few fast batches: most often the next one.
func (r *machineRun) fastBatch() {
	id := oneOf(r.t, "batch", "f1", "f2", "f3")
	place := command.Fast{
		ID: []byte(id), Seq: 1, Flow: oneOf[uint16](r.t, "flow", 2, 1, 5, 700), GapOK: oneOf(r.t, "gap ok", false, true),
		Op: oneOf(r.t, "op", command.FastAppend, command.FastAppend, command.FastAppend, command.FastAppend, command.FastPing,
			command.FastCommit, command.FastEnd),
		IdleNanos: int64(10 * time.Second),
	}
	for _, b := range r.oracle.Fast {
		if b.ID == id {
			place.Seq = max(b.Last+oneOf[uint64](r.t, "step", 1, 1, 1, 1, 2, 0), 1)
		}
	}
	if place.Seq == 1 && place.Op != command.FastPing && place.Op != command.FastCommit {
		place.Op = command.FastStart
	}
	d := r.withInputs(r.asLease(oracle.Draft{Subject: r.drawSubject(), Header: r.drawHeader()}))
	told := r.oracle.PublishFast(r.now, place, d)
	r.do(command.Command{Kind: command.PublishFast, Fast: place, Subject: []byte(d.Subject), Header: []byte(d.Header)},
		fmt.Sprintf("fast %s op %d seq %d flow %d gap %v: %s %q", id, place.Op, place.Seq, place.Flow, place.GapOK, d.Subject, d.Header),
		strings.Join(told, "; "))
}

// describeFast prints what the effects of one command tell the publisher of a fast batch.
func describeFast(effects []effect.Effect, ordinal int32) string {
	var told []string
	for _, e := range effects {
		if e.Cmd != ordinal {
			continue
		}
		switch {
		case e.Kind == effect.FlowAck:
			told = append(told, fmt.Sprintf("ack %d every %d", e.Position, e.Flow))
		case e.Kind == effect.FlowGap:
			told = append(told, fmt.Sprintf("gap: %d came, expected %d", e.Position, e.Expected))
		case e.Kind == effect.FlowError:
			told = append(told, fmt.Sprintf("message %d: error %d %q", e.Position, e.Err.ErrCode, e.Err.Description))
		case e.Kind == effect.Result && e.Err != nil:
			told = append(told, fmt.Sprintf("error %d %q", e.Err.ErrCode, e.Err.Description))
		case e.Kind == effect.Result && e.Duplicate:
			told = append(told, fmt.Sprintf("duplicate of %d batch %s count %d", e.Seq, e.BatchID, e.Count))
		case e.Kind == effect.Result:
			told = append(told, fmt.Sprintf("seq %d batch %s count %d", e.Seq, e.BatchID, e.Count))
		}
	}
	return strings.Join(told, "; ")
}
