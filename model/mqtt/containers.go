package mqtt

import (
	"container/heap"
	"slices"
)

// slots gives each item a small number, by which checkpoints divide the items into sections. Replicas may differ in the numbers.
type slots[T any] struct {
	items []*T // nil in a free slot
	free  []int
}

func (s *slots[T]) add(item *T) (slot int) {
	if last := len(s.free) - 1; last >= 0 {
		slot = s.free[last]
		s.free = s.free[:last]
		s.items[slot] = item
		return slot
	}
	s.items = append(s.items, item)
	return len(s.items) - 1
}

func (s *slots[T]) remove(slot int) {
	s.items[slot] = nil
	s.free = append(s.free, slot)
}

// put restores an item, and reports whether its slot was free. findFree must follow the last one.
func (s *slots[T]) put(slot int, item *T) bool {
	if missing := slot + 1 - len(s.items); missing > 0 {
		s.items = append(s.items, make([]*T, missing)...)
	}
	vacant := s.items[slot] == nil
	s.items[slot] = item
	return vacant
}

func (s *slots[T]) findFree() {
	for slot, item := range slices.Backward(s.items) {
		if item == nil {
			s.free = append(s.free, slot)
		}
	}
}

// chunk returns the slots from number*size on, or nil if they are all free.
func (s *slots[T]) chunk(number, size int) []*T {
	first := min(number*size, len(s.items))
	items := s.items[first:min(first+size, len(s.items))]
	if !slices.ContainsFunc(items, func(item *T) bool { return item != nil }) {
		return nil
	}
	return items
}

// timer is the place of an item among timers.
type timer struct {
	// at is the deadline in Unix nanoseconds, 0 without one. order is unique, and decides between equal deadlines.
	at    int64
	order uint64
	index int
}

// timed is an item with a timer.
type timed interface{ timer() *timer }

// timers is a heap from which any item can be removed, so that its size does not depend on how often deadlines change.
type timers []timed

func (h timers) Len() int { return len(h) }

func (h timers) Less(i, j int) bool {
	a, b := h[i].timer(), h[j].timer()
	return a.at < b.at || a.at == b.at && a.order < b.order
}

func (h timers) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer().index = i
	h[j].timer().index = j
}

func (h *timers) Push(item any) {
	item.(timed).timer().index = len(*h)
	*h = append(*h, item.(timed))
}

func (h *timers) Pop() any {
	last := len(*h) - 1
	item := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return item
}

// set changes the deadline of an item; 0 removes it.
func (h *timers) set(item timed, at int64, order uint64) {
	t := item.timer()
	if t.at != 0 {
		heap.Remove(h, t.index)
	}
	*t = timer{at: at, order: order}
	if at != 0 {
		heap.Push(h, item)
	}
}

// next returns the earliest deadline, or 0.
func (h timers) next() int64 {
	if len(h) == 0 {
		return 0
	}
	return h[0].timer().at
}

func (h timers) due(now int64) bool { return len(h) > 0 && h.next() <= now }

func (h timers) first() timed { return h[0] }

// removeAt removes an element of a queue by moving those on its shorter side. An empty queue keeps only a small array.
func removeAt[T any](queue []T, i int) []T {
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
