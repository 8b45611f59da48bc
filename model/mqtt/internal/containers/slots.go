// Package containers has the collections that the parts of an MQTT table share.
package containers

import (
	"slices"

	"weir/model/fields"
)

// Slots gives each item a small number, by which checkpoints divide the items into sections. Replicas may differ in the numbers.
type Slots[T any] struct {
	items []*T // nil in a free slot
	free  []int
}

// Items returns the items by their slots, with nil in each free slot. The caller must not modify the slice.
func (s *Slots[T]) Items() []*T { return s.items }

// Len returns the number of slots that are in use.
func (s *Slots[T]) Len() int { return len(s.items) - len(s.free) }

// Add puts an item into a free slot, and returns that slot.
func (s *Slots[T]) Add(item *T) (slot int) {
	if last := len(s.free) - 1; last >= 0 {
		slot = s.free[last]
		s.free = s.free[:last]
		s.items[slot] = item
		return slot
	}
	s.items = append(s.items, item)
	return len(s.items) - 1
}

// Remove frees a slot.
func (s *Slots[T]) Remove(slot int) {
	s.items[slot] = nil
	s.free = append(s.free, slot)
}

// put restores an item, and reports whether its slot was free. FindFree must follow the last one.
func (s *Slots[T]) put(slot int, item *T) bool {
	if missing := slot + 1 - len(s.items); missing > 0 {
		s.items = append(s.items, make([]*T, missing)...)
	}
	vacant := s.items[slot] == nil
	s.items[slot] = item
	return vacant
}

// FindFree finds the free slots, after the last ReadChunk.
func (s *Slots[T]) FindFree() {
	for slot, item := range slices.Backward(s.items) {
		if item == nil {
			s.free = append(s.free, slot)
		}
	}
}

// chunk returns the slots from number*size on, or nil if they are all free.
func (s *Slots[T]) chunk(number, size int) []*T {
	first := min(number*size, len(s.items))
	items := s.items[first:min(first+size, len(s.items))]
	if !slices.ContainsFunc(items, func(item *T) bool { return item != nil }) {
		return nil
	}
	return items
}

// AppendSections appends first+n for each chunk n of size slots that has an item.
func (s *Slots[T]) AppendSections(dst []uint64, first uint64, size int) []uint64 {
	for number := 0; number*size < len(s.items); number++ {
		if s.chunk(number, size) != nil {
			dst = append(dst, first+uint64(number))
		}
	}
	return dst
}

// AppendChunk appends the encoding of a chunk of size slots, and reports whether the chunk has an item.
func (s *Slots[T]) AppendChunk(dst []byte, number, size int, encode func(*T, []byte) []byte) (_ []byte, exists bool) {
	items := s.chunk(number, size)
	for _, item := range items {
		dst = fields.AppendBool(dst, item != nil)
		if item != nil {
			dst = encode(item, dst)
		}
	}
	return dst, items != nil
}

// ReadChunk decodes the output of AppendChunk, and fails r if one of its slots is in use already.
func (s *Slots[T]) ReadChunk(r *fields.Reader, number, size int, decode func(r *fields.Reader, slot int) *T) {
	for slot := number * size; slot < (number+1)*size && r.Len() > 0; slot++ {
		if r.Bool() && !s.put(slot, decode(r, slot)) {
			r.Fail()
		}
	}
}

// RemoveAt removes an element of a queue by moving those on its shorter side. An empty queue keeps only a small array.
func RemoveAt[T any](queue []T, i int) []T {
	const keptCapacity = 4
	switch {
	case len(queue) == 1 && cap(queue) > keptCapacity:
		return nil
	case i >= len(queue)/2:
		return slices.Delete(queue, i, i+1)
	}
	copy(queue[1:], queue[:i])
	clear(queue[:1])
	return queue[1:]
}
