// Package rights says which right a header field or an ack needs, beyond the right to publish to the subject of its message.
//
// Permissions and exports name only subjects. But a field can make a stream remove, write or read other subjects, and an ack can pull.
// The tables in this package turn such a message into needs. Package node/broker/exports decides whether a sender meets them.
//
// The table of fields also says whether each field is kept, stripped or refused on each Way that a message can take.
package rights

import (
	"bytes"
	"cmp"
	"strconv"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
)

//go:generate go tool stringer -type=Right,Way,fate -output=enum_string.go

// Right is something that a sender may be allowed to do.
type Right uint8

// The rights.
const (
	// None is for what affects only the message itself, or what servers do not take from a client.
	None Right = iota
	// Answer is the right to have something sent to a subject. No stream is involved, so sessions check it for every message.
	Answer
	// Write is the right to have a stream store messages under a subject, and Read the right to have it copy the last one.
	Write
	Read
	// Cancel is the right to end the schedule on a subject.
	Cancel
	// Remove is the right to remove the messages that match a pattern.
	Remove
	// Pull is the right to pull from the consumer that an ack subject names.
	Pull
	// Ack is the right to acknowledge the delivery that an ack subject names.
	Ack
)

// Everything is the subject of the need to remove all messages of a stream.
const Everything = ">"

// Violation precedes Need.Rule in the answer to a refused request.
const Violation = "Permissions Violation: "

// Need is a right that one message needs.
type Need struct {
	// Cause is the name of the field or of the ack.
	Cause string
	Right Right
	// Subject is what the right must cover. It may alias the message.
	Subject []byte
	// Stream is the stream that the need was last checked for, and API the prefix of its domain. Rule names them if they are known.
	Stream, API string
	// MetElsewhere is set in an unmet need to pull, if the ack also leads to a consumer of the same name from which its sender may pull.
	// The ack is then routed, but only to such consumers. Local says that the one in the sender's own account is not among them.
	MetElsewhere, Local bool
}

// AppendNeeds appends what a message needs if a stream acts on it. It allocates only to grow dst.
func AppendNeeds(dst []Need, to, reply, hdr, payload []byte) []Need {
	// An ack without a reply subject gets nothing delivered.
	if len(reply) > 0 && jsapi.IsAck(to) && isAckWithNeed(payload) {
		ack := &acks[jsapi.ParseAckBody(payload).Kind]
		dst = append(dst, Need{Cause: ack.name, Right: ack.right, Subject: to})
	}

	triggered := triggeredRows(hdr)
	for i := range streamFields {
		if !triggered[i] {
			continue
		}
		for _, effect := range streamFields[i].effects {
			if effect.repeats {
				dst = effect.appendEach(dst, to, hdr)
			} else if affected := effect.affected(to, hdr); affected != nil {
				dst = append(dst, Need{Cause: effect.name, Right: effect.right, Subject: affected})
			}
		}
	}
	return dst
}

// MayNeed reports whether a message has a need, or could have one if an import renamed its subject to an ack subject.
func MayNeed(to, reply, hdr, payload []byte) bool {
	if len(reply) > 0 && isAckWithNeed(payload) {
		return true
	}
	for i, triggered := range triggeredRows(hdr) {
		if !triggered {
			continue
		}
		for _, effect := range streamFields[i].effects {
			if effect.repeats || effect.affected(to, hdr) != nil {
				return true
			}
		}
	}
	return false
}

// triggeredRows says which rows of streamFields have their trigger in a header. One pass is faster than a search for each name.
func triggeredRows(hdr []byte) (triggered [len(streamFields)]bool) {
	const blankLine = len("\r\n")
	for len(hdr) > blankLine {
		end := bytes.IndexByte(hdr, '\n')
		if end < 0 {
			break
		}
		hdr = hdr[end+1:]
		for i := range streamFields {
			name := streamFields[i].trigger
			if len(hdr) > len(name) && hdr[len(name)] == ':' && string(hdr[:len(name)]) == name {
				triggered[i] = true
			}
		}
	}
	return triggered
}

// affected returns what the right must cover for a message that has the trigger, or nil.
func (e *effect) affected(to, hdr []byte) []byte {
	value := header.Get(hdr, e.name)
	if len(value) == 0 {
		return nil
	}
	return e.subject(value, to, hdr)
}

// appendEach appends the needs of all occurrences of a field that can be repeated.
func (e *effect) appendEach(dst []Need, to, hdr []byte) []Need {
	for name, value := range header.Fields(hdr) {
		if string(name) != e.name || len(value) == 0 {
			continue
		}
		if affected := e.subject(value, to, hdr); affected != nil {
			dst = append(dst, Need{Cause: e.name, Right: e.right, Subject: affected})
		}
	}
	return dst
}

func isAckWithNeed(payload []byte) bool {
	if len(payload) == 0 || payload[0] != '+' && payload[0] != '-' {
		return false
	}
	for i := range acks {
		if acks[i].right != None && bytes.HasPrefix(payload, []byte(acks[i].name)) {
			return true
		}
	}
	return false
}

// Concerns reports whether a stream acts on the field that has the need. Other streams refuse the message by themselves.
func (n *Need) Concerns(stream *jsapi.StreamConfig) bool {
	switch {
	case n.Right == Pull:
		return false
	case n.Right == Ack:
		return true
	case n.Cause == header.Rollup:
		return stream.AllowRollup && !stream.DenyPurge
	}
	return stream.AllowMsgSchedules
}

// Rule returns the rule that a sender without the right has broken, and the remedy. It is one line.
func (n *Need) Rule() string {
	const grantAffected = "; give the sender a permission or an import for that subject"
	const orOmit = ", or leave the header field out"
	needs, affected := n.Cause+" needs the right to ", quote(string(n.Subject))
	switch n.Right {
	case Pull:
		ack, _ := jsapi.ParseAckReply(string(n.Subject))
		return needs + "pull from the consumer" + n.grant("CONSUMER.MSG.NEXT."+ack.Stream+"."+ack.Consumer) + ", or send +ACK"
	case Ack:
		return needs + "acknowledge that delivery; let the sender publish to " + quote(string(jsapi.AckPrefix(n.Subject))+">")
	case Write:
		return needs + "publish to " + affected + grantAffected + orOmit
	case Read:
		return needs + "read " + affected + grantAffected + orOmit
	default:
		if string(n.Subject) != Everything {
			return needs + "purge the stream or to publish to all of " + affected + grantAffected + orOmit
		}
		return needs + "purge the stream or to publish to all its subjects" + n.grant("STREAM.PURGE."+cmp.Or(n.Stream, "*")) + orOmit
	}
}

// grant returns the advice to allow a call of the JetStream API.
func (n *Need) grant(call string) string {
	return "; let the sender publish to " + quote(cmp.Or(n.API, "$JS.API.")+call)
}

func quote(s string) string { return strconv.Quote(s[:min(len(s), 128)]) }

var everything = []byte(Everything)

func named(value, _, _ []byte) []byte {
	if !subject.ValidLiteral(value) {
		return nil // streams refuse it
	}
	return value
}

// delivery returns the ack subject in a value of header.Once.
func delivery(value, to, hdr []byte) []byte {
	ack, _ := header.CutOnce(value)
	if jsapi.AckPrefix(ack) == nil {
		return nil // streams refuse it
	}
	return named(ack, to, hdr)
}

// replaced returns the subject of the message if it has a wildcard, because a stream then takes it for a filter.
func replaced(_, to, _ []byte) []byte {
	if !subject.HasWildcard(to) {
		return nil
	}
	return to
}

func rolledUp(value, to, hdr []byte) []byte {
	if header.EqualFold(value, header.RollupAll) {
		return everything
	}
	return replaced(value, to, hdr)
}

// cancelled returns nil for the message of a repeating schedule, whose header a worker may pass on.
func cancelled(value, to, hdr []byte) []byte {
	if string(header.Get(hdr, header.ScheduleNext)) != header.ScheduleNextPurge {
		return nil
	}
	return named(value, to, hdr)
}
