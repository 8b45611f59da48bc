package stream

import (
	"weir/model/jsapi"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/index"
)

// A leader decides whether a message fits before the commands ahead of it are applied. One of them can spare the message that the new one
// was expected to displace: after a delete, for example, a stream at max_msgs has a free place. A client could repeat that without end. So
// an estimate says whether it is certain, and a doubtful one must not take an account or a server beyond the overdraft of its limit.

// Growth is what a message adds to a stream, less what it displaces.
type Growth = admit.Growth

// Unapplied describes what a stream will apply before a message that is about to be proposed.
type Unapplied struct {
	// Messages is at least the number of messages.
	Messages int
	// Removal is set if there is a purge or the delete of a message.
	Removal bool
	// Config is set if there is, or may be, a change of the configuration.
	Config bool
}

// Growth estimates what a message that is about to be proposed will add to the stream. The sum of Bytes and Doubtful errs on the high side.
func (e *Estimator) Growth(to, hdr, payload []byte, ahead Unapplied) Growth {
	size := e.StoredSize(to, hdr, payload)
	whole := Growth{Msgs: 1, Bytes: size}

	// This message would empty the stream without being kept itself.
	config := e.head.config
	oversized := config.Discard == jsapi.DiscardOld && config.MaxBytes > 0 && size > uint64(config.MaxBytes)
	// The messages that this one seems to displace have been promised to the rollup.
	behindRollup := ahead.Messages > 0 && e.rollupSeq == e.index.Last()+1
	if oversized || behindRollup {
		return whole
	}

	p := admit.Message{Subject: e.storedSubject(to), Payload: payload, Rules: e.head.version}
	p.SetHeader(hdr)
	if isCaptured(hdr, p.Rules) {
		e.head.captured.unmark(&p, e.checker, config, e.index)
	}
	growth := e.checker.Growth(&p, size, ahead.Messages)
	if growth.RollsUp && ahead.Messages == 0 {
		e.rollupSeq = e.index.Last() + 1
	}
	if !e.displacesSurely(&p, size, ahead) {
		growth.Doubtful = size - growth.Bytes
	}
	return growth
}

// displacesSurely reports whether the room that a message is expected to take over will be there, and will not go to another message too.
func (e *Estimator) displacesSurely(p *admit.Message, size uint64, ahead Unapplied) bool {
	if ahead.Config {
		return false // a limit may rise, or the subject may be transformed in another way
	}

	config := e.head.config
	discardsOld := config.Discard == jsapi.DiscardOld
	if discardsOld && config.MaxBytes > 0 && e.index.Bytes()+size > uint64(config.MaxBytes) {
		return true // the stream ends up within max_bytes, whichever messages go
	}
	if t := e.transforms.published; t != nil && t.Random() {
		return false // the subject is only a guess
	}

	// One message may count on the oldest of the stream and another on the oldest of its subject, which can be the same.
	removesBySubject := config.AllowRollup || config.MaxMsgsPerSubject > 0
	if ahead.Messages > 0 && discardsOld && config.MaxMsgs > 0 && removesBySubject {
		return false
	}

	replacesAll := config.MaxMsgsPerSubject == 1 || len(p.Fields.Rollup) > 0
	if replacesAll && e.index.Subjects.Find(p.Subject) != index.NoSubject {
		return true // only this message will be left of its subject
	}

	// The message counts on the oldest ones, which stay if later messages are removed first. An ack, a TTL or a schedule can do that at any time.
	removesOutOfOrder := config.Retention != jsapi.LimitsRetention || config.AllowMsgTTL || config.AllowMsgSchedules
	return !ahead.Removal && !removesOutOfOrder
}
