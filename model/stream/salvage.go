package stream

import (
	"iter"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// Identify returns the stream that a section of a checkpoint describes, if it is the head.
func Identify(id uint64, data []byte) (o Options, ok bool) {
	if id != section.Head {
		return Options{}, false
	}
	r := fields.NewReader(data)
	if r.Byte() >= section.VersionRules {
		r.Byte()
	}
	r.Uvarint() // the applied index
	r.Varint()  // the clock

	o.Account, o.Name, o.Incarnation = string(r.Bytes()), string(r.Bytes()), r.Uvarint()
	o.Created, o.ConfigVersion = r.Varint(), r.Uvarint()
	config, err := jsapi.ParseStreamConfig(r.Bytes())
	o.Config = config
	return o, err == nil && !r.Failed()
}

// Salvage decodes those sections of an incomplete checkpoint that mean something without the index of messages. The machine has no
// messages and must apply nothing. It tells the first and last sequence, the positions in sources and the MQTT sessions, as far as their
// sections are there. The consumers can only be captured.
func Salvage(o Options, sections iter.Seq2[uint64, []byte]) (*Machine, []*consumer.State, error) {
	m := New(o)
	for id, data := range sections {
		switch section.Kind(id) {
		case section.Head, section.Sources, section.MQTT, section.Consumer:
			if err := m.RestoreSection(id, data); err != nil {
				return nil, nil, err
			}
		}
	}
	if m.loader == nil {
		return m, nil, nil
	}

	if m.sessions != nil && !m.sessions.Restored() {
		m.sessions = nil
	}
	return m, m.loader.consumers.Salvage(m.consumers), nil
}
