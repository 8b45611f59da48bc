package replica

import (
	"maps"
	"math"
	"slices"

	"weir/disk/checkpoint"
	"weir/spec/assert"
)

const (
	// stagingPassesMax bounds the passes over the dirty sections before a checkpoint is taken, as a busy machine is never clean.
	stagingPassesMax = 3
	// sectionCost is the fixed cost of encoding a section, in bytes.
	sectionCost = 256
	// copiedSectionBytes is the size above which a section keeps the buffer that it was encoded in.
	copiedSectionBytes = 256 << 10
)

// staging encodes the sections of a checkpoint in slices, while the machine keeps applying entries. A section that changes after it was
// encoded is dirty again, so a later pass replaces it. If the owner holds entries back during the last pass, nothing is left for finish.
type staging struct {
	left    []uint64          // sections of the current pass that have yet to be encoded
	encoded map[uint64][]byte // nil for a deleted section
	passes  int
}

// step encodes about that many bytes and reports whether it is time to finish.
func (s *staging) step(machine Sections, bytes int) (done bool) {
	for s.encode(machine, &bytes); len(s.left) == 0; s.encode(machine, &bytes) {
		if s.passes >= stagingPassesMax || !s.beginPass(machine) {
			return true
		}
	}
	return false
}

// inLastPass reports whether the last pass has begun and is not complete.
func (s *staging) inLastPass() bool { return s.passes >= stagingPassesMax && len(s.left) > 0 }

// beginPass takes over the machine's dirty sections and reports whether any section has to be encoded.
func (s *staging) beginPass(machine Sections) bool {
	s.left = append(s.left, machine.DirtySections(nil)...)
	machine.MarkClean()
	s.passes++
	if s.encoded == nil {
		s.encoded = make(map[uint64][]byte, len(s.left))
	}
	return len(s.left) > 0
}

func (s *staging) encode(machine Sections, bytes *int) {
	var data []byte
	for ; len(s.left) > 0 && *bytes > 0; s.left = s.left[1:] {
		id, exists := s.left[0], false
		data, exists = machine.AppendSection(data[:0], id)
		*bytes -= sectionCost + len(data)
		switch {
		case len(data) > copiedSectionBytes && 2*len(data) > cap(data):
			s.encoded[id], data = data, nil
		case exists:
			s.encoded[id] = append([]byte{}, data...)
		default:
			assert.True(len(data) == 0, "a deleted section has no bytes", id)
			s.encoded[id] = nil
		}
	}
}

// finish encodes the remaining changes and adds all sections to u, in ascending order.
func (s *staging) finish(machine Sections, u *checkpoint.Update) {
	s.beginPass(machine)
	s.encode(machine, new(math.MaxInt))
	for _, id := range slices.Sorted(maps.Keys(s.encoded)) {
		if data := s.encoded[id]; data != nil {
			u.Put = append(u.Put, checkpoint.Section{ID: id, Data: data})
		} else {
			u.Delete = append(u.Delete, id)
		}
	}
}
