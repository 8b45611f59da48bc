package api

import (
	"bytes"
	"hash/crc32"
	"iter"
	"slices"

	"weir/model/header"
	"weir/model/readrules"
)

// The header of a request has the subscribe rules of its user, which can have any size. Nearly all requests of a user have the same
// header, so those that wait share one copy of it, and the bounds of their queues do not count that copy.

const (
	// SharedHeadersBytes bounds the headers of one SharedHeaders. A request whose header finds no room gets a copy of its own.
	SharedHeadersBytes = 16 << 20
	// longHeaderBytes is the size from which a header is worth sharing.
	longHeaderBytes = 1 << 10
	// forgetHeadersNanos is the shortest time between two clearings of a SharedHeaders. A forgotten header stays in memory, uncounted, while
	// requests wait with it, so this bounds the memory that a client can take by sending ever new headers.
	forgetHeadersNanos = int64(10e9)
)

// SharedHeader is an immutable header. It stays valid after its SharedHeaders has forgotten it.
type SharedHeader struct{ Bytes []byte }

// SharedHeaders has one copy of each long header with subscribe rules. The zero value is empty.
type SharedHeaders struct {
	// Held, if not nil, yields the headers that must not be forgotten, because their requests can wait for long. It may yield nil.
	Held iter.Seq[*SharedHeader]

	// bytes is the size of the headers in byChecksum, and at most SharedHeadersBytes.
	byChecksum map[uint32]*SharedHeader
	bytes      int
	// forgetAt is the earliest monotonic time for the next clearing.
	forgetAt int64
}

// Share returns the shared copy of a header, or nil if the header is short, has no subscribe rules, or finds no room.
func (s *SharedHeaders) Share(now int64, hdr []byte) *SharedHeader {
	if len(hdr) < longHeaderBytes || !header.Has(hdr, readrules.SubscriberField) {
		return nil
	}

	checksum := crc32.ChecksumIEEE(hdr)
	if known := s.byChecksum[checksum]; known != nil {
		if !bytes.Equal(known.Bytes, hdr) {
			return nil
		}
		return known
	}

	if s.bytes+len(hdr) > SharedHeadersBytes && now >= s.forgetAt {
		s.forget()
		s.forgetAt = now + forgetHeadersNanos
	}
	if s.bytes+len(hdr) > SharedHeadersBytes {
		return nil
	}

	if s.byChecksum == nil {
		s.byChecksum = map[uint32]*SharedHeader{}
	}
	shared := &SharedHeader{Bytes: slices.Clip(bytes.Clone(hdr))}
	s.byChecksum[checksum] = shared
	s.bytes += len(hdr)
	return shared
}

// forget removes the headers that are not held.
func (s *SharedHeaders) forget() {
	held := map[*SharedHeader]bool{}
	if s.Held != nil {
		for shared := range s.Held {
			held[shared] = true
		}
	}
	for checksum, shared := range s.byChecksum { // order-free: each header is decided by itself
		if !held[shared] {
			delete(s.byChecksum, checksum)
			s.bytes -= len(shared.Bytes)
		}
	}
}
