package mqtt

// The table publishes messages from its own clients, from other accounts, and from other systems over leaf connections
// (links). Who gets a message depends on where it comes from. For example, a message must not go back over the link
// that has brought it, and a clean session gets no message that has waited out an outage. A source carries those facts
// through one publish.

// source says where a message comes from that the table publishes.
type source struct {
	// from is the session of the publisher, or the leaf queue for the system that has sent the message. It is nil for
	// an Import or a Post.
	from *Session
	// origin says how the message has entered this system.
	origin Origin
	// isWill is set for the last will of a client. Nobody could repeat a will, so it is stored even beyond the storage
	// limits.
	isWill bool

	// isImport is set for an Import, which brings a message from another account or system.
	isImport bool
	// skipsLeafQueues is set for an Import without Op.EntersLeafQueues, which is only for the clients of this table.
	skipsLeafQueues bool
	// sendingHub is the LeafLogin.FarSystemID of the hub from which the exporting account has got the message of an
	// Import, or 0.
	sendingHub uint64

	// envelope is nil unless the message has just come over a link.
	envelope *LinkEnvelope
	// relayedFlags has those flags of the message's last crossing that it keeps on further links, even if another account has
	// imported it since.
	relayedFlags EnvelopeFlags
	// retainDecision says whether a retained message becomes the value of its topic. It always does (newestValue), unless it
	// has come over a link and has lost against another value; see leafversions.go.
	retainDecision retainDecision
}

// becomesRetained reports whether a message from this source becomes the retained value of its topic.
func (src *source) becomesRetained(m *Message) bool {
	return m.Retain && (src.retainDecision == newestValue || src.retainDecision == samePayloadNewerVersion)
}

// envelopeFlags returns the flags with which the message has just crossed a link. There are none if it has not come over a
// link.
func (src *source) envelopeFlags() EnvelopeFlags {
	if src.envelope == nil {
		return 0
	}
	return src.envelope.Flags
}

// reaches reports whether a subscription of a client gets the message. A message that has waited out an outage is only
// for persistent sessions, because a clean session may not even have existed when the message was published.
func (src *source) reaches(sub *Subscription) bool {
	return sub.gets(src.from) && (!src.envelopeFlags().Has(DelayedByOutage) || sub.session.isPersistent())
}
