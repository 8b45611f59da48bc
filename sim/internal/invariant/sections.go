package invariant

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/replica"
)

// sections is a checkpoint of a stream or of the catalog, by the IDs of its sections.
type sections map[uint64][]byte

// sectionIDs returns the IDs of all sections of a machine.
func sectionIDs(machine replica.Machine) []uint64 {
	if s, isStream := machine.(*stream.Machine); isStream {
		return s.Sections(nil)
	}
	return machine.(*meta.Machine).AllSections()
}

// encodeSections returns a full checkpoint of a machine, and its size.
func encodeSections(machine replica.Machine) (all sections, size int) {
	all = sections{}
	for _, id := range sectionIDs(machine) {
		if data, exists := machine.AppendSection(nil, id); exists {
			all[id] = data
			size += len(data)
		}
	}
	return all, size
}

// update takes an incremental checkpoint, as a server does. full is a full checkpoint of the machine.
func (s sections) update(machine replica.Machine, full sections) {
	for _, id := range machine.DirtySections(nil) {
		if data, exists := full[id]; exists {
			s[id] = data
		} else {
			delete(s, id)
		}
	}
	machine.MarkClean()
}

// differing returns the IDs of the sections in which two checkpoints differ, ascending.
func (s sections) differing(other sections) (ids []uint64) {
	for id, data := range s { // order-free: sorted below
		if !bytes.Equal(data, other[id]) {
			ids = append(ids, id)
		}
	}
	for id := range other { // order-free: sorted below
		if s[id] == nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// restore loads the checkpoint into a new machine. It fails unless that machine has the digest of the original.
func (s sections) restore(original replica.Machine) (replica.Machine, error) {
	restored := blankLike(original)
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if err := restored.RestoreSection(id, s[id]); err != nil {
			return nil, err
		}
	}
	if err := restored.Restored(); err != nil {
		return nil, err
	}
	if restored.Digest() != original.Digest() {
		return nil, errors.New("the restored state has another digest")
	}
	if s, isStream := original.(*stream.Machine); isStream && !s.SavesSameResults(restored.(*stream.Machine)) {
		return nil, errors.New("the restored state has other results of forwarded publishes")
	}
	return restored, nil
}

// blankLike returns a machine that can load the checkpoints of another.
func blankLike(machine replica.Machine) replica.Machine {
	s, isStream := machine.(*stream.Machine)
	if !isStream {
		return meta.New()
	}
	return stream.New(stream.Options{
		Account: s.Account(), Name: s.Name(), Config: s.Config(), ConfigVersion: s.ConfigVersion(), Created: s.Created(),
		Incarnation: s.Incarnation(), Scale: s.Scale(), Buggify: s.Buggify(),
	})
}
