package stream

// Typical sizes in memory. Those of a message vary from under 1 to 7 bytes; see docs/sizing.md.
const (
	indexedMessageBytes = 4
	listedMessageBytes  = 16  // in the list of its subject, with max_msgs_per_subject
	indexedSubjectBytes = 100 // for a subject of typicalSubjectBytes
	typicalSubjectBytes = 16
	messageIDBytes      = 90
	consumerStateBytes  = 3 << 10
	ackPendingBytes     = 64
	uploadBytes         = 80
)

// EstimateMemory returns about how many bytes the index, with the duplicate window and the remembered inputs, and the consumers take. It
// goes by their counts.
func (m *Machine) EstimateMemory() (index, consumers int64) {
	state := m.State()
	perMessage := int64(indexedMessageBytes)
	if m.config.MaxMsgsPerSubject > 1 {
		perMessage += listedMessageBytes
	}

	// The oldest message stands for all, since the keys of one bucket tend to have the same form. The index holds a subject about twice.
	perSubject := int64(indexedSubjectBytes)
	if oldest, ok := m.index.Live().Next(1); ok {
		perSubject += 2 * int64(max(len(m.index.Subject(oldest))-typicalSubjectBytes, 0))
	}

	index = int64(state.Msgs)*perMessage + int64(state.NumSubjects)*perSubject + int64(m.uploads.Len())*uploadBytes + m.EstimateMessageIDs()
	index += m.EstimateInputs()
	consumers = int64(state.Consumers)*consumerStateBytes + int64(m.consumers.AckPending())*ackPendingBytes
	return index, consumers
}

// EstimateMessageIDs returns about how many bytes the duplicate window takes.
func (m *Machine) EstimateMessageIDs() int64 { return int64(m.window.Len()) * messageIDBytes }

// EstimateInputs returns about how many bytes the inputs take that writes have named in header.Once.
func (m *Machine) EstimateInputs() int64 { return m.once.EstimateMemory() }
