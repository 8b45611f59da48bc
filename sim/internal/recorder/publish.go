package recorder

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"weir/linearizability/history"
	"weir/sim/internal/response"
)

// anyTime is the TTL of a message that may leave at any time.
const anyTime = 1

// content is what the recorder keeps of the bytes that an operation has written or read.
type content struct {
	// payload and header are checksums.
	payload, header uint32
	headersOnly     bool
	// fingerprint is the same for a publish and for the message that it has stored.
	fingerprint uint64
	// incr is what a publish adds to a counter, or "".
	incr string
}

// contentOf describes a message that is published or stored.
func contentOf(subject string, header, payload []byte) content {
	c, identity := content{payload: checksum(payload), header: headerChecksum(header), incr: response.Field(header, "Nats-Incr")}, subject
	if len(header) > 0 {
		for _, name := range []string{headerMsgID, headerRollup, headerBatchID, headerBatchSeq, headerSource, headerStatus} {
			if value := response.Field(header, name); value != "" {
				identity += " " + name + value
			}
		}
	}

	c.fingerprint = uint64(checksum([]byte(identity+c.incr))) << 32
	if c.incr == "" { // A counter stores its total in place of the payload.
		c.fingerprint |= uint64(c.payload)
	}
	return c
}

func (st *Stream) decodePublish(m *Message) history.Record {
	r := history.Record{Kind: history.Publish, Subject: m.Subject, Bytes: Bytes(m.Subject, m.Header, m.Body)}
	if len(m.Header) == 0 || st.ended != "" {
		return r
	}

	field := func(name string) string { return response.Field(m.Header, name) }
	expected := func(name string) history.Expected {
		seq, err := strconv.ParseUint(field(name), 10, 64)
		return history.Expected{Set: err == nil, Seq: seq}
	}
	r.MsgID, r.Rollup, r.RollupAll = field(headerMsgID), rollsUp(m.Header, "sub"), rollsUp(m.Header, "all")

	if field(headerExpectSubject+"-Subject") == "" { // The model has no condition on another subject.
		r.ExpectLast, r.ExpectSubject = expected(headerExpectLast), expected(headerExpectSubject)
	}
	if st.allowsSchedules && aboutSchedule(m.Header) {
		st.leaveOut(Schedules)
	}
	if id := field(headerBatchID); id != "" {
		st.joinBatch(&r, id, expected(headerBatchSeq).Seq, field(headerCommit))
	}
	if field(headerOnce) != "" {
		st.nameInput(&r, m.Header)
	}
	return r
}

// nameInput fills in the input of a publish that has the header Weir-Once.
func (st *Stream) nameInput(r *history.Record, header []byte) {
	reply, label, _ := strings.Cut(response.Field(header, headerOnce), " ")
	delivery, valid := response.ParseDelivery([]byte(reply))
	if !valid || r.MsgID != "" || r.Batch != nil || bytes.Count(header, []byte("\n"+headerOnce+":")) > 1 {
		st.leaveOut(OtherFeature)
		return
	}

	tokens := strings.Split(reply, ".")
	r.Input = fmt.Sprintf("%s.%s.%d.%d %s", tokens[2], tokens[3], delivery.StreamSeq, delivery.Time, label)
	st.hasInputs = true
}

// hasMalformedCondition reports whether a publish expects a sequence that is not a number.
func hasMalformedCondition(header []byte) bool {
	malformed := func(name string) bool {
		text := response.Field(header, name)
		if text == "" {
			return false
		}
		_, err := strconv.ParseUint(text, 10, 64)
		return err != nil
	}
	return malformed(headerExpectLast) || malformed(headerExpectSubject)
}

// deletesKey reports whether a message is the delete marker of a key. The renewal of a lock and the marker of an object may use the
// overdraft too, but only for their bytes, because they replace a message. The model refuses no publish for its bytes.
func deletesKey(header, payload []byte) bool {
	operation := response.Field(header, "KV-Operation")
	return len(payload) == 0 && (operation == "DEL" || operation == "PURGE")
}

func rollsUp(header []byte, scope string) bool {
	return strings.EqualFold(response.Field(header, headerRollup), scope)
}

// aboutSchedule reports whether a message is a schedule, or stems from one. Both may remove messages.
func aboutSchedule(header []byte) bool { return bytes.Contains(header, []byte("\nNats-Schedule")) }

// joinBatch makes the publish that is recorded next a member of an atomic batch.
func (st *Stream) joinBatch(r *history.Record, id string, seq uint64, commit string) {
	st.batchIDs[id] = cmp.Or(st.batchIDs[id], uint64(len(st.batchIDs)+1))
	r.Batch = &history.Member{ID: st.batchIDs[id], Seq: cmp.Or(seq, math.MaxUint64)}
	if commit != "eob" { // Such a message only ends the batch, and is not stored.
		st.members[*r.Batch] = append(st.members[*r.Batch], len(st.Records))
	}
}

// commitBatch passes the acknowledgement of a batch on to its members. Those that were sent several times are left to resolve.
func (st *Stream) commitBatch(id, count, last uint64) {
	for seq := uint64(1); seq <= min(count, uint64(len(st.members))); seq++ {
		if sent := st.members[history.Member{ID: id, Seq: seq}]; len(sent) == 1 {
			r := &st.Records[sent[0]]
			r.Outcome, r.Return, r.Seq, r.Batch.Commit = history.OK, st.site.world.Now(), last-count+seq, seq == count
		}
	}
}

// counterOf returns nil unless both texts are whole numbers.
func counterOf(incr, total string) *history.Counter {
	a, validIncr := new(big.Int).SetString(incr, 10)
	b, validTotal := new(big.Int).SetString(total, 10)
	if !validIncr || !validTotal {
		return nil
	}
	wrapped := func(n *big.Int) int64 { return int64(n.And(n, new(big.Int).SetUint64(math.MaxUint64)).Uint64()) }
	return &history.Counter{Incr: wrapped(a), Total: wrapped(b)}
}

// totalIn returns the total in the payload of a counter, or "".
func totalIn(payload []byte) string {
	var counter struct{ Val string }
	if json.Unmarshal(payload, &counter) != nil {
		return ""
	}
	return counter.Val
}

// ttlOf returns the history.Record.TTL of a message. Servers count whole seconds, and rounded down before rules.TTLsRoundUp.
func ttlOf(header []byte) int64 {
	text := response.Field(header, "Nats-TTL")
	if text == "" {
		return 0
	}
	for _, unit := range []string{"", "s"} {
		if ttl, err := time.ParseDuration(text + unit); err == nil {
			return int64(max(ttl, 0).Truncate(time.Second))
		}
	}
	return history.Never
}
