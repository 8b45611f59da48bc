package consumer

import (
	"fmt"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
)

// A retry is the message of a dead letter, stored again under its original subject. Either the stream of the dead letter does that by
// itself, in one write with the removal of the dead letter, or a client publishes the retry.

// retryIDPrefix begins the Nats-Msg-Id of each retry.
const retryIDPrefix = "weir-retry-"

// OriginalMsgID returns the Nats-Msg-Id with which the message of a dead letter was first published, or "".
func OriginalMsgID(letter []byte) string {
	id := string(header.Get(letter, header.DeadLetterMsgID))
	if strings.HasPrefix(id, retryIDPrefix) { // the message has failed again
		return string(header.Get(letter, header.OriginalMsgID))
	}
	return id
}

// RetryHeader returns the header of the retry of a dead letter, which has the header letter, and a sequence and a timestamp in a stream.
//
// The duplicate window may still hold the original's ID, and would then drop the retry. So the retry has an ID of its own, which stands
// for this dead letter alone: if a client stops between its publish and the removal, the next attempt is recognized as a duplicate.
func RetryHeader(letter []byte, stream string, seq uint64, time int64) []byte {
	hdr := header.AppendField(header.AppendStart(nil), header.MsgID, fmt.Sprintf("%s%s-%d-%d", retryIDPrefix, stream, seq, time))
	id := OriginalMsgID(letter)
	hdr = appendClientText(hdr, header.OriginalMsgID, id)

	for name, value := range header.Fields(letter) {
		// The server puts no instruction into a dead letter, but a source adds one, and anybody who may publish to the subject can.
		name := string(name)
		instructs := strings.HasPrefix(name, header.ServerPrefix) || strings.HasPrefix(name, header.DeadLetterPrefix)
		if !instructs && (name != header.OriginalMsgID || id == "") {
			hdr = header.AppendField(hdr, name, string(value))
		}
	}
	return header.AppendEnd(hdr)
}

// LetterWasMoved reports whether a source or a capture has brought a dead letter from another stream. Both add header fields of a kind that a
// consumer leaves out of its dead letters.
func LetterWasMoved(letter []byte) bool {
	for name := range header.Fields(letter) {
		if strings.HasPrefix(string(name), header.ServerPrefix) {
			return true
		}
	}
	return false
}

// StoresRetry reports whether a stream with these consumers may store the retry of its own dead letter, which is on the subject storedOn.
// Whoever may publish there can forge a dead letter, so the original subject has to be one that belongs in the stream.
func StoresRetry(stream *jsapi.StreamConfig, consumers []*jsapi.ConsumerConfig, storedOn, original string) bool {
	if stream.Mirror != nil || !subject.ValidLiteral(original) {
		return false
	}
	for _, c := range consumers {
		if c.DeadLetterSubject() == storedOn && subject.Selected(original, c.Filters()) {
			return true
		}
	}
	return len(stream.Subjects) > 0 && subject.Selected(original, stream.Subjects)
}
