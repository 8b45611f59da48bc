package msgstore

import (
	"bytes"
	"slices"
)

// A large payload is compressed by itself when it is appended, which takes far longer than all else that the owner of an Index does for
// the message. So the owner can have it compressed earlier and elsewhere, while its log entry is being written. The block gets the same bytes
// either way, and a payload that was not prepared is compressed when it is appended.

// Precompressed is a payload that a log entry is expected to store.
type Precompressed struct {
	// Entry is the index of the entry.
	Entry uint64
	// Payload is part of the entry's data, and immutable.
	Payload []byte

	done    bool
	smaller []byte // nil if compression does not help
}

// Precompress compresses payloads. It uses no Index, so it may run on any goroutine, and nothing else may use the payloads' results
// until it returns. The encoder must be that of their indexes.
func Precompress(payloads []*Precompressed, encoder Encoder) {
	var scratch []byte
	for _, p := range payloads {
		scratch = encoder.encode(scratch[:cap(scratch)], p.Payload)
		if len(scratch) < len(p.Payload) {
			p.smaller = bytes.Clone(scratch)
		}
		p.done = true
	}
}

// WantsPrecompressed reports whether a payload of that size is worth passing through Precompress.
func (x *Index) WantsPrecompressed(payloadBytes int) bool {
	return x.options.Compress && payloadBytes >= runBytesMax
}

// AddPrecompressed offers a payload of an entry that has yet to be applied. It is ignored unless it has passed through Precompress. Payloads
// are added in the order of the log, so one with an earlier entry shows that the later entries have been replaced.
func (x *Index) AddPrecompressed(p *Precompressed) {
	for n := len(x.precompressed); n > 0 && x.precompressed[n-1].Entry > p.Entry; n-- {
		x.precompressed = slices.Delete(x.precompressed, n-1, n)
	}
	if p.done {
		x.precompressed = append(x.precompressed, p)
	}
}

// EndEntry announces that the entry of StartEntry stores no more messages.
func (x *Index) EndEntry() {
	for len(x.precompressed) > 0 && x.precompressed[0].Entry <= x.drafts.entry {
		x.precompressed[0] = nil
		x.precompressed = x.precompressed[1:]
	}
}

// findPrecompressed returns the result for a payload of the current entry, or nil.
func (x *Index) findPrecompressed(payload []byte) *Precompressed {
	for _, p := range x.precompressed {
		if p.Entry > x.drafts.entry {
			break
		}
		// Only the same memory counts: the entry may have been replaced, and a stream may store other bytes than were published.
		if len(p.Payload) == len(payload) && &p.Payload[0] == &payload[0] {
			return p
		}
	}
	return nil
}

// appendTo is appendMessage for the message with this payload.
func (p *Precompressed) appendTo(dst []byte, l layout, m *Msg) []byte {
	if p.smaller == nil {
		return l.appendFrame(dst, m, m.Payload, 0)
	}
	return l.appendFrame(dst, m, p.smaller, flagCompressed)
}
