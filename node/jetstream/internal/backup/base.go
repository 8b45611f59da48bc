package backup

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"

	"weir/model/archive"
	"weir/model/fields"
	"weir/model/seqset"
	"weir/model/stream"
)

// A base lets the server confirm, without remembering anything, which messages a client has. It is the identity of the stream, followed by
// marks: the sequence and a hash of the newest message, of those 1, 3, 7, ... places before it, and of the oldest.
//
// The identity changes when the stream is recreated, restored or rescued. It does not when a power cut or an old copy of the disk takes
// back the end of the log. But if a marked message is still there, with its timestamp, then the log is the same up to it. The growing
// distances keep what is sent again in proportion to what was removed.

// marks is the most that a base has: one for each bit of seqset.MaxLen, and the oldest.
const marks = 33

// Messages is the part of a stream that a backup looks at.
type Messages interface {
	// Get describes a message, and reports whether it exists.
	Get(seq uint64) (stream.Meta, bool)
	// Live returns a copy of the sequences that hold a message.
	Live() seqset.Set
	// Epoch returns the time in which the stream has used no sequence twice.
	Epoch() stream.Epoch
}

// Describe gives the backup an increment that leaves out nothing. The stream must not have moved on yet. created is when it was created.
func (b *Backup) Describe(created int64) {
	b.identity = binary.AppendUvarint(nil, uint64(b.Group))
	b.identity = binary.AppendVarint(b.identity, created)
	b.identity = binary.AppendUvarint(b.identity, b.Messages.Epoch().ID)

	live := new(b.Messages.Live())
	b.State.Increment = &archive.Increment{Account: b.Account, LiveSet: live, Base: appendMarks(bytes.Clone(b.identity), b.Messages, live)}
}

// Continue makes the increment of Describe leave out the messages that the client provably has. A base that is malformed, or of another
// stream, confirms nothing.
func (b *Backup) Continue(since *archive.Since) {
	increment := b.State.Increment
	if old, same := bytes.CutPrefix(since.Base, b.identity); same {
		// The stream may have moved on since Describe, and the client's base may be of that later state.
		increment.After = min(confirm(b.Messages, old), b.State.LastSeq)
	}
	if since.Below > 0 {
		increment.After = min(increment.After, since.Below-1)
	}
}

func appendMarks(dst []byte, s Messages, live *seqset.Set) []byte {
	for rank, step := live.Len(), uint64(1); rank > 0; step *= 2 {
		m, _ := s.Get(live.Select(rank))
		dst = binary.AppendUvarint(dst, m.Seq)
		dst = binary.AppendUvarint(dst, hashOf(&m))
		if rank == 1 {
			break
		}
		rank -= min(step, rank-1)
	}
	return dst
}

// confirm returns the sequence of the newest mark whose message is still there, or 0.
func confirm(s Messages, encoded []byte) uint64 {
	r := fields.NewReader(encoded)
	for range marks {
		seq, hash := r.Uvarint(), r.Uvarint()
		if r.Failed() {
			break
		}
		if m, ok := s.Get(seq); ok && hashOf(&m) == hash {
			return seq
		}
	}
	return 0
}

func hashOf(m *stream.Meta) uint64 {
	row := binary.AppendVarint(nil, m.Time)
	row = binary.AppendUvarint(row, uint64(m.Size))

	h := fnv.New64a()
	h.Write(append(row, m.Subject...))
	return h.Sum64()
}
