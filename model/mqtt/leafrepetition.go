package mqtt

import "weir/model/rules"

// This file decides what happens to an MQTT message that arrives over a leaf connection for a second time.
//
// The account's own subscribers have had the message, and do not get it again (leafreceive.go). But other accounts may
// import its subject, and they get a message only after this account has committed it. If the server died between those
// two steps, they have missed it:
//
//  1. The account FLEET commits message 7.
//  2. The server dies before it has given 7 to the account ANALYTICS, and before it has acknowledged 7.
//  3. The far end sends 7 to another server. FLEET skips it, but ANALYTICS still needs it.
//
// So the receiving server offers a repeated message to the importing accounts again, and they skip it if they have it.
// The topic may have got a newer retained message meanwhile, which the repeated one must not replace there.

// Repetition says how a repeated message is offered to importing accounts. It is the Notice.Token of the outcome
// Repeated of a PublishFromLink, so its values are part of the checkpoint format.
type Repetition uint64

// The kinds of repetitions.
const (
	// RepeatedInVain says that no importing account needs the message.
	RepeatedInVain Repetition = iota
	// RepeatedRetained says that the message is still the retained message of its topic, and is offered as such.
	RepeatedRetained
	// RepeatedUnretained says that the message is offered without the retain flag.
	RepeatedUnretained
)

// classifyRepetition returns the Repetition for a message that has arrived before.
func (q *leafQueue) classifyRepetition(op *Op) Repetition {
	t := q.session.table
	switch {
	case !t.has(rules.MQTTImportsCrossOn):
		return RepeatedInVain // importers of an older release could not recognize a repetition
	case q.isStillRetained(&op.Message, &op.Envelope):
		return RepeatedRetained
	case op.Envelope.Flags.Has(ResentRetained):
		return RepeatedInVain // it was sent only to be retained, and is outdated now
	}
	return RepeatedUnretained
}

// isStillRetained reports whether a message from the far end is the retained message of its topic here.
func (q *leafQueue) isStillRetained(m *Message, envelope *LinkEnvelope) bool {
	if !m.Retain || envelope.Flags.Has(ReplacedRetained) {
		return false
	}
	t := q.session.table
	local := t.retained.Latest(m.Subject)
	return local != nil && local.Version == envelope.Version
}
