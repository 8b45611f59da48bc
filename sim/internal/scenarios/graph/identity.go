package graph

import (
	"strings"

	"weir/sim/internal/scenario"
)

// A copy remembers its position as a sequence and the identity of its origin. So within one identity a sequence must always name the same
// message, whether or not a copy is there to be misled.

// place is a sequence of a stream with some identity.
type place struct {
	identity string
	seq      uint64
}

// identify finds the identity of the stream, or "". It asks for a sourcing consumer of another identity, and the refusal names the right one.
func (o *owner) identify() string {
	r := parse(o.client.Request(request{
		Subject: "$JS.API.CONSUMER.CREATE." + o.name, Wait: scenario.AnswerMax,
		Header: scenario.Header("Nats-Stream-Identity: unknown"),
		Body:   encode(object{"stream_name": o.name, "config": object{"direct": true, "deliver_subject": "nowhere"}}),
	}))
	if r == nil || r.Error == nil || r.Error.ErrCode != identityMismatch {
		return ""
	}
	text := r.Error.Description
	return text[strings.LastIndexByte(text, ' ')+1:]
}

// read reads all messages of the stream, and checks what can be checked in a single stream.
func (o *owner) read() {
	before := o.identify()
	o.readMessages()
	o.finishRead()
	after := o.identify()

	o.stream.identity = after
	if before != "" && before == after {
		o.checkSequencesNotReused(before)
	}
}

// checkSequencesNotReused compares the last read with the earlier ones of the same identity.
func (o *owner) checkSequencesNotReused(identity string) {
	for _, m := range o.stream.messages {
		at := place{identity, m.seq}
		if earlier := o.seen[at]; earlier != nil && earlier != m.message {
			o.graph.report(violated("sequence-reused", "sequence %d of %s was message %d and is message %d, both under the identity %s",
				m.seq, o.name, earlier.id, m.id, identity))
		}
		o.seen[at] = m.message
	}
}
