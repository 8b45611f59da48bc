package admit

import (
	"bytes"

	"weir/model/header"
	"weir/model/rules"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/dedup"
	"weir/model/stream/internal/index"
)

// Message is a message on its way into a stream. Checks may replace its header and payload, but never modify them in place.
type Message struct {
	Subject, Header, Payload []byte
	// Fields are parsed from Header.
	Fields Fields
	// Now is the log time at which the message arrives, in Unix nanoseconds.
	Now int64
	// Rules is the version by which the message is checked. It must be set before the header.
	Rules rules.Version
	// Identity is what the duplicate window keeps of the message. The checks set it, and Keyed, if the message has an ID and the stream
	// deduplicates.
	Identity dedup.Identity
	Keyed    bool
	// Copied is set if a source has fetched the message, or if it is the output of another stream.
	Copied bool
	// Era is that of the origin, if a source has fetched the message for a counter stream.
	Era counter.Era
	// Unwanted is set if the stream has interest retention and no consumer selects the message. It then uses up a sequence without
	// being stored, so it needs no room.
	Unwanted bool
	// Silent is set if the message gets no result of its own: it is part of a batch, or a delete marker.
	Silent bool
	// inheritedBytes is how much InheritTTL has added to Header.
	inheritedBytes uint8
}

// SetHeader sets Header and Fields.
func (p *Message) SetHeader(hdr []byte) {
	if p.Header = hdr; len(hdr) > 0 {
		p.Fields = parseFields(hdr, p.Rules)
	}
}

// Identify returns what the duplicate window compares of a message that has an ID.
func (p *Message) Identify() dedup.Identity {
	if !p.Rules.Has(rules.CopiesComparePayloads) {
		return dedup.ByID(p.Fields.MsgID)
	}
	return dedup.Identify(p.Fields.MsgID, p.Payload, p.Copied)
}

// RollsUpAll reports whether the message asks to replace all earlier messages of the stream.
func (p *Message) RollsUpAll() bool { return header.EqualFold(p.Fields.Rollup, header.RollupAll) }

// NarrowRollup makes a message that RollsUpAll replace only the messages of its subject. The header changes too, or a mirror of this stream
// would remove what this stream has spared.
func (p *Message) NarrowRollup() {
	p.Header = bytes.Clone(p.Header)
	p.Fields.Rollup = header.Get(p.Header, header.Rollup)
	copy(p.Fields.Rollup, header.RollupSubject) // both words have three letters
}

// Size returns the size of the message as the index records it.
func (p *Message) Size() index.Size {
	size := index.SizeOf(len(p.Header), len(p.Payload))
	if p.Fields.tombstone {
		size = size.AsTombstone()
	}
	return size
}

// Fields are the header fields that control how a message is stored. A missing field is empty, and the first of repeated fields
// counts. The values alias the header.
type Fields struct {
	MsgID, Rollup, StreamSource       []byte
	Schedule, ScheduleNext, Scheduler []byte
	// Once is set if the header has header.Once, and the rules give that a meaning.
	Once bool

	expectedStream, expectedLastMsgID                   []byte
	expectedLastSeq, expectedSubjectSeq, expectedFilter []byte
	ttl, incr, batchID, chunksSent                      []byte
	// requestInfo and scheduleZone are set if the field is present, even without a value.
	requestInfo, scheduleZone bool
	// tombstone is set for a delete marker and for a key-value purge. Any occurrence of their fields counts, not only the first; existing
	// logs replay by that rule.
	tombstone bool
	// hideLastID is set if the header has header.HideLastMsgID.
	hideLastID bool
}

// dropSenderFields removes the fields with which servers describe the sender of the message.
func (p *Message) dropSenderFields() {
	if p.Fields.requestInfo {
		p.Header = header.Delete(p.Header, header.RequestInfo)
	}
	if p.Fields.hideLastID {
		p.Header = header.Delete(p.Header, header.HideLastMsgID)
	}
}

// parseFields extracts the fields from a header in one pass.
func parseFields(hdr []byte, v rules.Version) (f Fields) {
	for name, value := range header.Fields(hdr) {
		if len(name) < len("Nats-") || string(name[:len("Nats-")]) != "Nats-" {
			f.tombstone = f.tombstone || string(name) == header.KVOperation && string(value) == header.KVPurge
			if f.chunksSent == nil && string(name) == header.ChunksSent && v.Has(rules.MetadataNeedsChunks) {
				f.chunksSent = value
			}
			f.hideLastID = f.hideLastID || string(name) == header.HideLastMsgID && v.Has(rules.LastIDHidden)
			f.Once = f.Once || string(name) == header.Once && v.Has(rules.InputsActOnce)
			continue
		}
		if field := f.slot(name); field != nil {
			if *field == nil || len(*field) == 0 && !v.Has(rules.BlankFieldCounts) {
				*field = value
			}
			continue
		}
		switch string(name) {
		case header.MarkerReason:
			f.tombstone = f.tombstone || len(value) > 0
		case header.RequestInfo:
			f.requestInfo = true
		case header.ScheduleTimeZone:
			f.scheduleZone = f.scheduleZone || len(value) == 0 || v.Has(rules.TimeZoneChecked)
		}
	}
	f.tombstone = f.tombstone && v.Has(rules.TombstonesMarked)
	return f
}

// slot returns where the value of a field is kept, or nil if it is not.
func (f *Fields) slot(name []byte) *[]byte {
	switch string(name) {
	case header.MsgID:
		return &f.MsgID
	case header.ExpectedStream:
		return &f.expectedStream
	case header.ExpectedLastMsgID:
		return &f.expectedLastMsgID
	case header.ExpectedLastSeq:
		return &f.expectedLastSeq
	case header.ExpectedLastSubjectSeq:
		return &f.expectedSubjectSeq
	case header.ExpectedLastSubjectSeqSubject:
		return &f.expectedFilter
	case header.Rollup:
		return &f.Rollup
	case header.TTL:
		return &f.ttl
	case header.Incr:
		return &f.incr
	case header.BatchID:
		return &f.batchID
	case header.StreamSource:
		return &f.StreamSource
	case header.Schedule:
		return &f.Schedule
	case header.ScheduleNext:
		return &f.ScheduleNext
	case header.Scheduler:
		return &f.Scheduler
	}
	return nil
}
