package deadletters

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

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
}

// retryIDPrefix begins the Nats-Msg-Id of each retry.
const retryIDPrefix = "weir-retry-"

// parseLetter describes a message of a stream. It returns false if the message is no dead letter.
func parseLetter(stream string, m *jsapi.StoredMsg) (Letter, bool) {
	field := func(name string) string { return string(header.Get(m.Header, name)) }
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(field(name), 10, 64) // the numbers are only shown
		return n
	}

	id := field(header.DeadLetterMsgID)
	if strings.HasPrefix(id, retryIDPrefix) { // the message has failed again
		id = field(header.OriginalMsgID)
	}
	l := Letter{
		Stream: stream, Seq: m.Seq, StoredOn: m.Subject, Time: m.Time,
		Subject: field(header.DeadLetterSubject), OriginalSeq: number(header.DeadLetterSequence), MsgID: id,
		Consumer: field(header.DeadLetterConsumer), Attempts: number(header.DeadLetterDeliveries),
		Reason: field(header.DeadLetterReason), TermReason: field(header.DeadLetterTermReason),
	}
	l.retryBytes = uint64(l.retry(m).Size())
	return l, l.Subject != ""
}

// retry returns the message that retries the dead letter m.
//
// The duplicate window may still hold the original's ID, and would then drop the retry. So the retry has an ID of its own, which stands
// for this dead letter alone: if a run ends between the publish and the removal, the next run's publish is recognized as a duplicate.
func (l *Letter) retry(m *jsapi.StoredMsg) *nats.Msg {
	retry := &nats.Msg{Subject: l.Subject, Header: nats.Header{}, Data: m.Data}
	for name, value := range header.Fields(m.Header) {
		// The server puts no instruction into a dead letter, but a source adds one, and anybody who may publish to the subject can.
		name := string(name)
		if !strings.HasPrefix(name, header.ServerPrefix) && !strings.HasPrefix(name, header.DeadLetterPrefix) {
			retry.Header.Add(name, string(value))
		}
	}

	retry.Header.Set(header.MsgID, fmt.Sprintf("%s%s-%d-%d", retryIDPrefix, l.Stream, l.Seq, int64(l.Time)))
	if l.MsgID != "" {
		retry.Header.Set(header.OriginalMsgID, l.MsgID)
	}
	return retry
}
