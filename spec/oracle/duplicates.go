package oracle

import (
	"slices"

	"weir/model/rules"
)

// Identity is what the duplicate window compares of a message.
type Identity struct {
	// ID is the Nats-Msg-Id, and Payload the payload with which the message has arrived.
	ID, Payload string
	// Copied is set if a source has fetched the message, or if another stream has sent it.
	Copied bool
}

// seenID is a message in the duplicate window.
type seenID struct {
	Identity
	// knowsPayload is false for the messages from before rules.CopiesComparePayloads, and for those that have been erased.
	knowsPayload bool
	seq          uint64
	time         int64
}

// forgets reports whether a message had left the duplicate window when the commands that are applied at now arrived.
func (s *Stream) forgets(now int64, seen seenID) bool {
	return now-s.Waited-seen.time >= int64(s.Config.DuplicateWindow)
}

// original returns the sequence of the message within the duplicate window that a new one repeats, or 0 if there is none.
func (s *Stream) original(now int64, m Identity) uint64 {
	copied := m.Copied && s.Version.Has(rules.CopiesComparePayloads)
	var direct, ofCopy uint64
	for _, seen := range s.seen {
		if m.ID == "" || seen.ID != m.ID || s.forgets(now, seen) {
			continue
		}
		samePayload := seen.knowsPayload && seen.Payload == m.Payload
		switch {
		case !seen.Copied && (!copied || samePayload):
			direct = seen.seq
		case seen.Copied && samePayload:
			ofCopy = seen.seq
		}
	}
	if direct != 0 {
		return direct
	}
	return ofCopy
}

// remember puts a stored message into the duplicate window.
func (s *Stream) remember(now int64, m Identity, seq uint64) {
	if m.ID == "" || s.Config.DuplicateWindow <= 0 {
		return
	}
	compares := s.Version.Has(rules.CopiesComparePayloads)
	m.Copied = m.Copied && compares
	s.seen = append(s.seen, seenID{Identity: m, knowsPayload: compares, seq: seq, time: now})
}

// erasePayload makes the duplicate window forget the payload of a message.
func (s *Stream) erasePayload(seq uint64) {
	for i := range s.seen {
		if s.seen[i].seq == seq {
			s.seen[i].knowsPayload = false
		}
	}
}

// NewestIDs returns the last n messages with an ID that were stored, or all if there are fewer. Each has the sequence with which the stream
// would answer a direct publish of its ID and payload now, or 0 if that would be no duplicate.
func (s *Stream) NewestIDs(n int) (messages []Identity, seqs []uint64) {
	for _, seen := range slices.Backward(s.seen[max(len(s.seen)-n, 0):]) {
		repeated := Identity{ID: seen.ID, Payload: seen.Payload}
		messages = append(messages, repeated)
		seqs = append(seqs, s.original(s.Clock, repeated))
	}
	return messages, seqs
}
