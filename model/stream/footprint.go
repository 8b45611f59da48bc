package stream

// Typical sizes in memory. Those of a message vary from under 1 to 7 bytes; see docs/sizing.md.
const (
	indexedMessageBytes = 4
	listedMessageBytes  = 16 // in the list of its subject, with max_msgs_per_subject
	indexedSubjectBytes = 100
	messageIDBytes      = 90
	consumerStateBytes  = 3 << 10
	ackPendingBytes     = 64
)

// EstimateMemory returns about how many bytes the index, with the duplicate window, and the consumers take. It goes by their counts.
func (m *Machine) EstimateMemory() (index, consumers int64) {
	state := m.State()
	perMessage := int64(indexedMessageBytes)
	if m.config.MaxMsgsPerSubject > 1 {
		perMessage += listedMessageBytes
	}

	index = int64(state.Msgs)*perMessage + int64(state.NumSubjects)*indexedSubjectBytes + int64(m.window.Len())*messageIDBytes
	consumers = int64(state.Consumers)*consumerStateBytes + int64(m.consumers.AckPending())*ackPendingBytes
	return index, consumers
}
