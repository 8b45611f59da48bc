package stream

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/rules"
	"weir/model/stream/internal/digest"
	"weir/spec/assert"
)

// Epoch is a time in which a stream uses no sequence twice. A position in the stream, such as that of a copy, holds within one epoch.
type Epoch struct {
	// ID is 0 for the first epoch. Later ones differ from all that the stream has had, also in a part of its log that is lost.
	ID uint64
	// Rescued is set if the epoch began with a rescue. It then has the sequences up to Shared in common with the epoch Previous.
	// In the first epoch of a restored stream, Shared is the last sequence of its archive (rules.SourcesKeepHistory).
	Rescued          bool
	Previous, Shared uint64
}

// Epoch returns the present epoch.
func (m *Machine) Epoch() Epoch { return m.epoch }

// nextEpochID returns the ID of an epoch that begins now. The time tells it from one that began at the same index of a lost log.
func (m *Machine) nextEpochID() uint64 {
	return max(digest.Mix(digest.Mix(m.epoch.ID, m.applied), uint64(m.clock)), 1)
}

// beginEpoch applies a BeginEpoch command.
func (m *Machine) beginEpoch() {
	assert.True(m.entry.Rules.Has(rules.SequenceEpochs), "BeginEpoch follows the rise of the version", m.applied)
	m.epoch = Epoch{ID: m.nextEpochID(), Rescued: true, Previous: m.epoch.ID, Shared: m.index.Last()}
	m.entry.Result()
}

// digest folds the epoch into the hash h. The first one of a stream that began empty leaves h as it is.
func (e Epoch) digest(h uint64) uint64 {
	if e.ID == 0 && e.Shared == 0 {
		return h
	}
	h = digest.Mix(h, e.ID)
	if e.Rescued || e.Shared != 0 {
		h = digest.Mix(h, digest.Mix(e.Previous, e.Shared))
	}
	return h
}

func (e Epoch) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, e.ID)
	dst = fields.AppendBool(dst, e.Rescued)
	return binary.AppendUvarint(binary.AppendUvarint(dst, e.Previous), e.Shared)
}

func readEpoch(r *fields.Reader) Epoch {
	return Epoch{ID: r.Uvarint(), Rescued: r.Bool(), Previous: r.Uvarint(), Shared: r.Uvarint()}
}
