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
//
// Suppose that 7 had the retain flag, and that a newer message has since been retained on its topic. ANALYTICS must
// then keep the newer message, so 7 is offered without the flag.

// Repetition tells the receiving server how to offer a repeated message to importing accounts. The values are stored in
// checkpoints, so they must not be renumbered.
type Repetition uint64

// The kinds of repetitions.
const (
	// RepeatedInVain says that the message is not offered.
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
		// The log entry is from an older cluster version, whose importers could not recognize a repetition.
		return RepeatedInVain
	case q.isStillRetained(&op.Message, &op.Envelope):
		return RepeatedRetained
	case op.Envelope.Flags.Has(ResentRetained):
		// Nobody has just published the message. The far end has sent it only to be retained here, and it is outdated
		// now.
		return RepeatedInVain
	}
	return RepeatedUnretained
}

// isStillRetained reports whether a message from the far end is the retained message of its topic here.
// The envelope is what the far end has sent along with the message.
func (q *leafQueue) isStillRetained(m *Message, envelope *LinkEnvelope) bool {
	if !m.Retain {
		return false
	}
	if envelope.Flags.Has(ReplacedRetained) {
		return false // the far end already had a newer retained message when it sent this one
	}
	t := q.session.table
	local := t.retained.Latest(m.Subject)
	// A version is the time and the checksum of a retained message, and is the same in all systems.
	return local != nil && local.Version == envelope.Version
}
