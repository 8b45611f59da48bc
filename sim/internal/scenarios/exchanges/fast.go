package exchanges

import (
	"encoding/json"
	"fmt"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
)

// pubAck is any answer to a publish, as far as it is compared. Type is set in the answers that a fast batch gets on its way.
type pubAck struct {
	Type, Stream, Batch string
	Seq, Count, Msgs    uint64
	Expected            uint64 `json:"last_seq"`
	Duplicate           bool
	Error               struct {
		Code int `json:"err_code"`
	}
}

// parsePubAck returns the text of an answer as its type if the answer is no JSON object.
func parsePubAck(a arrival) (ack pubAck) {
	if json.Unmarshal(a.Payload, &ack) != nil {
		ack.Type = fmt.Sprintf("%q", a)
	}
	return ack
}

// The operations in the reply subject of a fast batch.
const (
	fastStart = iota
	fastAppend
	fastCommit
	fastEnd
	fastPing
)

// The error codes that a fast batch can meet.
const (
	wrongStream  = 10060
	unknownBatch = 10208
)

// fastBatches is an exchange of fast batches, some of whose messages are lost, refused or duplicates.
func (r *run) fastBatches() {
	s := r.newStream(object{"allow_batched": true})
	original := s.add("a", 1)
	original.header = []byte("NATS/1.0\r\nNats-Msg-Id: known\r\n\r\n")
	s.store(original)

	for range r.rand.Between(2, 4) {
		b := &fastBatch{stream: s, id: r.newName("batch"), flow: uint64(r.rand.Between(1, 4)), gaps: keyed.Pick(r.rand, "ok", "ok", "fail")}
		b.answers = r.listen(r.anyClient(), "fast."+b.id+".>", "", fmt.Sprintf("a fast batch with flow %d and gap mode %s", b.flow, b.gaps))
		for left := r.rand.Between(1, 10); !b.ended; left-- {
			b.step(left == 1)
		}

		b.transmit(b.position+1, fastAppend, message{subject: s.name + ".a"})
		b.expect(refusal(s.name, unknownBatch))
	}
	s.expectState()
}

func refusal(stream string, code int) (ack pubAck) {
	ack.Stream, ack.Error.Code = stream, code
	return ack
}

// fastBatch is a fast batch, and what the stream knows of it. It is the stream's only open batch, so it keeps the flow that it asks for.
type fastBatch struct {
	*stream
	id, gaps string
	flow     uint64
	answers  *inbox

	// position is that of the last message that the stream has counted, and acked the last one that it has acknowledged.
	position, acked uint64
	// seq is the stream sequence of the last message that was stored.
	seq   uint64
	ended bool
}

func (b *fastBatch) transmit(position uint64, operation int, m message) {
	reply := fmt.Sprintf("fast.%s.%d.%s.%d.%d.$FI", b.id, b.flow, b.gaps, position, operation)
	b.answers.client.PublishMessage(&sites.Message{Subject: m.subject, Reply: reply, Header: m.header, Payload: m.payload})
}

func (b *fastBatch) expect(want pubAck) {
	b.expectEqual(b.answers.purpose, parsePubAck(b.answers.next(b.Now()+prompt, fmt.Sprintf("%+v", want))), want)
}

// step sends the next part of the batch. The last step ends the batch.
func (b *fastBatch) step(last bool) {
	empty := message{subject: b.name + ".a"}
	switch opened := b.position > 0; {
	case opened && last && b.rand.Chance(400):
		b.transmit(b.position+1, fastEnd, empty)
		b.expectEnd()
	case opened && !last && b.rand.Chance(200):
		b.ping(uint64(b.rand.Below(3)))
	case opened && !last && b.rand.Chance(100):
		b.changeLeader()
	case opened && b.rand.Chance(150):
		b.sendMessage(uint64(b.rand.Between(1, 3)), last)
	default:
		b.sendMessage(0, last)
	}
}

// changeLeader has the leader step down once it has handled the messages so far. The next leader continues the batch.
func (b *fastBatch) changeLeader() {
	b.ping(0)
	b.stepDown()
}

// ping asks for an acknowledgement, after so many messages were lost.
func (b *fastBatch) ping(lost uint64) {
	b.transmit(b.position+lost, fastPing, message{subject: b.name + ".a"})
	if lost > 0 {
		b.expectGap(lost)
	}
	if !b.ended && !b.expectDueAck() {
		b.expect(pubAck{Type: "ack", Seq: b.acked, Msgs: b.flow})
	}
}

// sendMessage sends a message after so many were lost.
func (b *fastBatch) sendMessage(lost uint64, commits bool) {
	position, operation := b.position+lost+1, fastAppend
	if commits {
		operation = fastCommit
	} else if position == 1 {
		operation = fastStart
	}

	field := keyed.Pick(b.rand, "Plain: value", "Plain: value", "Plain: value", "Nats-Msg-Id: known", "Nats-Expected-Stream: OTHER")
	b.transmit(position, operation, message{subject: b.name + ".a", header: []byte("NATS/1.0\r\n" + field + "\r\n\r\n")})
	if lost > 0 {
		if b.expectGap(lost); b.ended {
			return
		}
	}
	if operation == fastStart {
		b.expect(pubAck{Type: "ack", Msgs: b.flow})
	}

	b.position = position
	switch field {
	case "Nats-Msg-Id: known":
		b.expectDuplicate(commits)
	case "Nats-Expected-Stream: OTHER":
		b.expectRefusal(commits)
	default:
		b.seq = b.add("a", 0).seq
		if commits {
			b.expectEnd()
		} else {
			b.expectDueAck()
		}
	}
}

// likeSinglePublish reports whether a batch that ends with its first message is answered as if that message had been sent alone.
func (b *fastBatch) likeSinglePublish() bool { return b.position == 1 && b.gaps == "fail" }

func (b *fastBatch) expectDuplicate(commits bool) {
	b.expectDueAck()
	switch {
	case commits && b.likeSinglePublish():
		b.expect(pubAck{Stream: b.name, Batch: b.id, Seq: 1, Count: 1, Duplicate: true})
		b.ended = true
	case commits:
		b.expectEnd()
	}
}

func (b *fastBatch) expectRefusal(commits bool) {
	if b.likeSinglePublish() {
		b.expect(refusal(b.name, wrongStream))
		b.ended = true
		return
	}

	report := refusal("", wrongStream)
	report.Type, report.Seq = "err", b.position
	b.expect(report)
	if b.gaps == "ok" && !commits {
		b.expectDueAck()
		return
	}
	b.position--
	b.expectEnd()
	b.position++
}

func (b *fastBatch) expectGap(lost uint64) {
	b.expect(pubAck{Type: "gap", Expected: b.position + 1, Seq: b.position + lost + 1})
	if b.gaps == "fail" {
		b.expectEnd()
		return
	}
	b.position += lost
}

// expectDueAck expects an acknowledgement if a whole flow of messages lacks one, and reports whether that is so.
func (b *fastBatch) expectDueAck() bool {
	due := b.position / b.flow * b.flow
	if due == b.acked {
		return false
	}
	b.acked = due
	b.expect(pubAck{Type: "ack", Seq: due, Msgs: b.flow})
	return true
}

func (b *fastBatch) expectEnd() {
	b.expect(pubAck{Stream: b.name, Batch: b.id, Seq: b.seq, Count: b.position})
	b.ended = true
}
