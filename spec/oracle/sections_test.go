package oracle_test

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// checkpointed is the state machine of a stream or of the catalog.
type checkpointed interface {
	DirtySections(dst []uint64) []uint64
	AppendSection(dst []byte, id uint64) ([]byte, bool)
	MarkClean()
	MarkDirty(ids []uint64)
	RestoreSection(id uint64, data []byte) error
	Restored() error
}

// saveSections updates a checkpoint with the sections that changed. If retried is set, a first attempt fails.
func saveSections(m checkpointed, sections map[uint64][]byte, retried bool) {
	if retried {
		ids := m.DirtySections(nil)
		m.MarkClean()
		m.MarkDirty(ids)
	}
	for _, id := range m.DirtySections(nil) {
		if data, exists := m.AppendSection(nil, id); exists {
			sections[id] = data
		} else {
			delete(sections, id)
		}
	}
	m.MarkClean()
}

func loadSections(m checkpointed, sections map[uint64][]byte) error {
	for _, id := range slices.Sorted(maps.Keys(sections)) {
		if err := m.RestoreSection(id, sections[id]); err != nil {
			return err
		}
	}
	return m.Restored()
}

// damageSections returns a copy of a checkpoint in which one section is damaged, missing, or repeated under the next ID.
func damageSections(r *rand.Rand, sections map[uint64][]byte) map[uint64][]byte {
	sections = maps.Clone(sections)
	switch id := pick(r, slices.Sorted(maps.Keys(sections))...); r.IntN(12) {
	case 0:
		delete(sections, id)
	case 1:
		sections[id+1] = sections[id]
	default:
		sections[id] = damage(r, sections[id])
	}
	return sections
}
