package deadletters

import (
	"strconv"

	"github.com/nats-io/nats.go"

	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
)

// Letter describes a dead letter, without its payload.
type Letter struct {
	// Stream, Seq and StoredOn say where the dead letter is, and Time when it was stored.
	Stream   string     `json:"stream"`
	Seq      uint64     `json:"seq"`
	StoredOn string     `json:"dead_letter_subject"`
	Time     jsapi.Time `json:"time"`

	// Subject, OriginalSeq and MsgID are those of the failed message.
	Subject     string `json:"subject"`
	OriginalSeq uint64 `json:"original_seq"`
	MsgID       string `json:"msg_id,omitempty"`

	// Consumer has given the message up after Attempts deliveries. Reason is "max_deliver" or "terminated", and TermReason is what the
	// worker said.
	Consumer   string `json:"consumer"`
	Attempts   uint64 `json:"attempts"`
	Reason     string `json:"reason"`
	TermReason string `json:"term_reason,omitempty"`

	// retryBytes is the size of the subject, header and payload of its retry, before the retry gets any expectation.
	retryBytes uint64
	// bytes is the size of its own header and payload. moved is set if it has come from another stream.
	bytes int
	moved bool
}

// parseLetter describes a message of a stream. It returns false if the message is no dead letter.
func parseLetter(stream string, m *jsapi.StoredMsg) (Letter, bool) {
	field := func(name string) string { return string(header.Get(m.Header, name)) }
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(field(name), 10, 64) // the numbers are only shown
		return n
	}

	l := Letter{
		Stream: stream, Seq: m.Seq, StoredOn: m.Subject, Time: m.Time,
		Subject: field(header.DeadLetterSubject), OriginalSeq: number(header.DeadLetterSequence), MsgID: consumer.OriginalMsgID(m.Header),
		Consumer: field(header.DeadLetterConsumer), Attempts: number(header.DeadLetterDeliveries),
		Reason: field(header.DeadLetterReason), TermReason: field(header.DeadLetterTermReason),
		bytes: len(m.Header) + len(m.Data), moved: consumer.LetterWasMoved(m.Header),
	}
	l.retryBytes = uint64(l.retry(m).Size())
	return l, l.Subject != ""
}

// retry returns the message that retries the dead letter m.
func (l *Letter) retry(m *jsapi.StoredMsg) *nats.Msg {
	retry := &nats.Msg{Subject: l.Subject, Header: nats.Header{}, Data: m.Data}
	for name, value := range header.Fields(consumer.RetryHeader(m.Header, l.Stream, l.Seq, int64(l.Time))) {
		retry.Header.Add(string(name), string(value))
	}
	return retry
}
