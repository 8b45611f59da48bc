package conformance

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/oracle"
	_ "weir/spec/testseed"
)

// batchAck is anything that a publisher of a batch may be told.
type batchAck struct {
	Type      string
	Seq, Msgs uint64
	LastSeq   uint64 `json:"last_seq"`
	Duplicate bool
	Batch     string
	Count     uint64
	Error     *jsapi.Error
}

func (a *batchAck) String() string {
	switch {
	case a.Type == "ack":
		return fmt.Sprintf("ack %d every %d", a.Seq, a.Msgs)
	case a.Type == "gap":
		return fmt.Sprintf("gap: %d came, expected %d", a.Seq, a.LastSeq)
	case a.Type == "err":
		return fmt.Sprintf("message %d: error %d %q", a.Seq, a.Error.ErrCode, a.Error.Description)
	case a.Error != nil:
		return fmt.Sprintf("error %d %q", a.Error.ErrCode, a.Error.Description)
	case a.Duplicate:
		return fmt.Sprintf("duplicate of %d batch %s count %d", a.Seq, a.Batch, a.Count)
	}
	return fmt.Sprintf("seq %d batch %s count %d", a.Seq, a.Batch, a.Count)
}

func parseBatchAck(t fataler, data []byte) string {
	t.Helper()
	var ack batchAck
	if err := json.Unmarshal(data, &ack); err != nil {
		t.Fatalf("answer to a batch: %v in %q", err, data)
	}
	return ack.String()
}

// atomicBatch publishes a batch and compares the answer to its last message.
func (r *streamRun) atomicBatch() {
	id := uniqueName("b")
	var drafts []oracle.Draft
	var requests []*nats.Msg
	count := oneOf(r.t, "members", 2, 1, 3, 4)
	eob := oneOf(r.t, "eob", false, false, true)
	for i := range count {
		fields := append(r.drawFields(), [2]string{"Nats-Batch-Id", id}, [2]string{"Nats-Batch-Sequence", fmt.Sprint(i + 1)})
		if i == count-1 && !eob {
			fields = append(fields, [2]string{"Nats-Batch-Commit", "1"})
		}
		payload := make([]byte, oneOf(r.t, "size", 0, 1, 10, 40))
		msg := nats.NewMsg(r.drawSubject())
		msg.Data = payload
		kept := fields[:0]
		for _, f := range fields {
			if msg.Header[f[0]] == nil && (f[0] != "Nats-Batch-Id" || f[1] == id) { // which of two counts depends on their order
				msg.Header[f[0]] = []string{f[1]}
				kept = append(kept, f)
			}
		}
		if eob && i == count-1 {
			kept = append(kept, [2]string{"Nats-Batch-Commit", "1"}) // the server marks the last message
		}
		if limit := r.oracle.Config.MaxMsgSize; limit > 0 && len(block(kept))+len(payload) > int(limit) {
			return // would be refused on arrival
		}
		drafts = append(drafts, oracle.Draft{Subject: msg.Subject, Header: block(kept), Payload: string(payload)})
		requests = append(requests, msg)
	}
	if eob && r.oracle.Config.Discard == jsapi.DiscardNew && r.oracle.Config.MaxBytes > 0 &&
		differs("the commit header that the server adds to the last message counts when the room for the batch is checked") {
		return
	}
	if r.referenceMiscounts(drafts) && differs("a batch is checked against the limit of each of its subjects, and is never stored in part") {
		return
	}
	if eob {
		end := nats.NewMsg(r.drawSubject())
		end.Header = nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {fmt.Sprint(count + 1)}, "Nats-Batch-Commit": {"eob"}}
		requests = append(requests, end)
	}
	got := ""
	for _, msg := range requests {
		answer, err := conn.RequestMsg(msg, requestTimeout)
		if err != nil {
			r.t.Fatalf("publish %v in a batch: %v", msg, err)
		}
		if len(answer.Data) > 0 {
			got = parseBatchAck(r.t, answer.Data)
			break
		}
	}
	r.now++
	ack, refused := r.oracle.PublishBatch(r.now, drafts)
	r.compare(fmt.Sprintf("atomic batch %q", drafts), got, text0(refused, "seq %d batch %s count %d", ack.Seq, id, count))
}

// referenceMiscounts reports whether the reference server may apply discard_new_per_subject wrongly to an atomic batch. In a stream that
// also has an overall limit, it takes the count of a random subject of the batch. That matters only if the counts can differ.
func (r *streamRun) referenceMiscounts(drafts []oracle.Draft) bool {
	subjects := map[string]bool{}
	for _, draft := range drafts {
		subjects[draft.Subject] = true
	}
	countsCanDiffer := 1 < len(subjects) && len(subjects) < len(drafts)

	config := r.oracle.Config
	hasOverallLimit := config.MaxMsgs > 0 || config.MaxBytes > 0
	return config.DiscardNewPerSubject && hasOverallLimit && countsCanDiffer
}

// text0 is text without the status.
func text0(err *jsapi.Error, format string, args ...any) string {
	if err != nil {
		return fmt.Sprintf("error %d %q", err.ErrCode, err.Description)
	}
	return fmt.Sprintf(format, args...)
}

// fastBatch publishes messages of two fast batches, with gaps, and compares everything that the publisher is told.
func (r *streamRun) fastBatch() {
	inbox := nats.NewInbox()
	sub, err := conn.SubscribeSync(inbox + ".>")
	if err != nil {
		r.t.Fatalf("subscribe: %v", err)
	}
	defer func() {
		if err := sub.Unsubscribe(); err != nil {
			r.t.Fatalf("unsubscribe: %v", err)
		}
	}()
	ids := []string{uniqueName("f"), uniqueName("f")}
	gap := "fail"
	if r.oracle.Config.Discard == jsapi.DiscardOld {
		gap = oneOf(r.t, "gap", "fail", "ok")
	}
	flow := oneOf(r.t, "flow", 1, 2, 3, 600)
	next := map[string]uint64{}
	for range rapid.IntRange(1, 12).Draw(r.t, "messages") {
		id := oneOf(r.t, "batch", ids[0], ids[0], ids[0], ids[1])
		place := command.Fast{ID: []byte(id), Flow: uint16(flow), GapOK: gap == "ok", IdleNanos: int64(time.Hour)}
		place.Seq = next[id] + oneOf[uint64](r.t, "step", 1, 1, 1, 1, 1, 1, 1, 1, 2, 0)
		place.Op = oneOf(r.t, "op", command.FastAppend, command.FastAppend, command.FastAppend, command.FastAppend,
			command.FastAppend, command.FastPing, command.FastCommit, command.FastEnd)
		if place.Seq == 1 && place.Op == command.FastAppend {
			place.Op = command.FastStart
		}
		if place.Seq == 0 || place.Seq == 1 && place.Op == command.FastEnd {
			continue
		}
		if place.Op != command.FastPing {
			next[id] = max(next[id], place.Seq)
		}
		r.publishFast(sub, inbox, place, gap)
	}
	for _, id := range ids { // what is still open would change the flow of the next ones
		if b := r.oracle.Fast; len(b) > 0 {
			place := command.Fast{ID: []byte(id), Seq: next[id] + 1, Flow: uint16(flow), GapOK: gap == "ok", Op: command.FastEnd}
			if place.Seq > 1 {
				r.publishFast(sub, inbox, place, gap)
			}
		}
	}
}

func (r *streamRun) publishFast(sub *nats.Subscription, inbox string, place command.Fast, gap string) {
	var fields [][2]string
	if !place.GapOK { // after a refused message the reference server does not answer the end of a batch that allows gaps
		fields = r.drawFields()
	}
	msg := nats.NewMsg(r.drawSubject())
	kept := fields[:0]
	for _, f := range fields {
		// The reference server judges Nats-Expected-Last-Msg-Id after it has counted the message, and loses the count. Its last
		// sequence for fast batches is wrong behind an atomic batch that was refused.
		if msg.Header[f[0]] == nil && f[0] != "Nats-Batch-Id" && f[0] != "Nats-Expected-Last-Msg-Id" && f[0] != "Nats-Expected-Last-Sequence" {
			msg.Header[f[0]] = []string{f[1]}
			kept = append(kept, f)
		}
	}
	msg.Reply = fmt.Sprintf("%s.%s.%d.%s.%d.%d.$FI", inbox, place.ID, place.Flow, gap, place.Seq, place.Op)
	r.now++
	want := r.oracle.PublishFast(r.now, place, oracle.Draft{Subject: msg.Subject, Header: block(kept)})
	if err := conn.PublishMsg(msg); err != nil {
		r.t.Fatalf("publish: %v", err)
	}
	var got []string
	for range want {
		answer, err := sub.NextMsg(requestTimeout)
		if err != nil {
			r.t.Fatalf("%s %v: %v, want %q after %q\n%s", msg.Reply, kept, err, want, got, strings.Join(r.trace, "\n"))
		}
		got = append(got, parseBatchAck(r.t, answer.Data))
	}
	r.compare(fmt.Sprintf("fast %s op %d seq %d gap %s flow %d: %s %v", place.ID, place.Op, place.Seq, gap, place.Flow, msg.Subject, kept),
		strings.Join(got, "; "), strings.Join(want, "; "))
}

// TestBatchesAgreeWithOracle publishes batches among other messages.
func TestBatchesAgreeWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newStreamRun(t)
		defer r.close()
		for range rapid.IntRange(3, 15).Draw(t, "steps") {
			switch oneOf(t, "step", "atomic", "fast", "publish", "purge", "delete") {
			case "atomic":
				r.atomicBatch()
			case "fast":
				r.fastBatch()
			case "publish":
				r.publish()
			case "purge":
				r.purge()
			case "delete":
				r.delete()
			}
			r.getForm(map[string]any{"last_by_subj": r.name + ".>"}, r.oracle.LastBySubject(r.name+".>"))
		}
	})
}
