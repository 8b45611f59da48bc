// Package heap implements a generic min-heap.
//
// With a total order, the order of removal is independent of the order of insertion. Push and Pop allocate only for growth, and pushing in
// ascending order, as is usual for deadlines, takes constant time. Only the top can be removed; callers discard stale items when they
// surface.
package heap

import "weir/spec/assert"

// Item is an element of a heap.
type Item[T any] interface {
	// Before reports whether the item sorts before another. It must be a strict total order.
	Before(T) bool
}

// Heap is a binary heap. The zero value is empty.
type Heap[T Item[T]] struct {
	items []T
}

// Len is the number of items.
func (h *Heap[T]) Len() int { return len(h.items) }

// Top returns the first item. The heap must not be empty.
func (h *Heap[T]) Top() T { return h.items[0] }

// Push adds an item in O(log n).
func (h *Heap[T]) Push(e T) {
	h.items = append(h.items, e)
	h.up(len(h.items)-1, e)
}

// Pop removes and returns the first item in O(log n). The heap must not be empty.
//
// The last item replaces the first. It nearly always belongs near the bottom, so the hole is sifted all the way down and the item up from
// there, which halves the comparisons.
func (h *Heap[T]) Pop() T {
	assert.True(len(h.items) > 0, "a heap that is popped has items")
	top := h.items[0]
	last := len(h.items) - 1
	e := h.items[last]
	var none T
	h.items[last] = none // for the garbage collector
	h.items = h.items[:last]
	if last == 0 {
		return top
	}
	items, hole := h.items, 0
	for child := 1; child < last; child = 2*hole + 1 {
		if right := child + 1; right < last && items[right].Before(items[child]) {
			child = right
		}
		items[hole] = items[child]
		hole = child
	}
	h.up(hole, e)
	return top
}

// up sifts an item up from the hole at i.
func (h *Heap[T]) up(i int, e T) {
	for i > 0 {
		parent := (i - 1) / 2
		if !e.Before(h.items[parent]) {
			break
		}
		h.items[i] = h.items[parent]
		i = parent
	}
	h.items[i] = e
}
