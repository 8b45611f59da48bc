package index

import (
	"math/bits"

	"weir/model/stream/internal/digest"
)

// A search of the tree of subjects takes about ten comparisons, and most of them miss the processor's cache. So a stream with a moderate
// number of subjects also has a table from the hash of a subject to the ID that was found for that hash last. Nothing updates the table when
// subjects come and go, so the caller has to verify each hint.

const (
	// Below hintedFrom subjects a search is short. Beyond hintedUpTo, the table would miss the cache too, and would take too much memory.
	hintedFrom = 8
	hintedUpTo = 4096
	// slotsPerSubject keeps about four in five subjects from sharing their slot.
	slotsPerSubject = 4
)

// subjectHints is a table whose length is a power of two, or nil.
type subjectHints []hint

// hint is an ID plus 1, or 0 for none. The methods accept nil, which never has an ID.
type hint uint16

// slot returns the hint for a subject in a stream whose IDs are below next, or nil if such a stream has no hints.
func (h *subjectHints) slot(text []byte, next uint32) *hint {
	if next < hintedFrom || next > hintedUpTo {
		*h = nil
		return nil
	}
	if size := slotsPerSubject << bits.Len32(next-1); len(*h) != size {
		*h = make(subjectHints, size)
	}
	return &(*h)[digest.Text(text)&uint64(len(*h)-1)]
}

func (h *hint) get() (id uint32, ok bool) {
	if h == nil || *h == 0 {
		return 0, false
	}
	return uint32(*h) - 1, true
}

func (h *hint) set(id uint32) {
	if h != nil {
		*h = hint(id + 1)
	}
}
