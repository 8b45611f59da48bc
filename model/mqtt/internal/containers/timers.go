package containers

import (
	"container/heap"
	"slices"
)

// DuePerTick bounds the timers of one heap that one Tick runs.
const DuePerTick = 1024

// Timer is the place of an item among Timers. An item embeds it. The zero value has no deadline.
type Timer struct {
	// at is the deadline in Unix nanoseconds, 0 without one. order is unique, and decides between equal deadlines.
	at    int64
	order uint64
	index int
}

// Deadline returns the deadline in Unix nanoseconds, or 0.
func (t *Timer) Deadline() int64 { return t.at }

func (t *Timer) timer() *Timer { return t }

// Timed is an item that embeds a Timer.
type Timed interface{ timer() *Timer }

// Timers is a heap from which any item can be removed, so that its size does not depend on how often deadlines change.
type Timers []Timed

// Len implements heap.Interface.
func (h Timers) Len() int { return len(h) }

// Less implements heap.Interface.
func (h Timers) Less(i, j int) bool {
	a, b := h[i].timer(), h[j].timer()
	return a.at < b.at || a.at == b.at && a.order < b.order
}

// Swap implements heap.Interface.
func (h Timers) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer().index = i
	h[j].timer().index = j
}

// Push implements heap.Interface.
func (h *Timers) Push(item any) {
	item.(Timed).timer().index = len(*h)
	*h = append(*h, item.(Timed))
}

// Pop implements heap.Interface.
func (h *Timers) Pop() any {
	last := len(*h) - 1
	item := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return item
}

// Set changes the deadline of an item; 0 removes it.
func (h *Timers) Set(item Timed, at int64, order uint64) {
	t := item.timer()
	if t.at != 0 {
		heap.Remove(h, t.index)
	}
	*t = Timer{at: at, order: order}
	if at != 0 {
		heap.Push(h, item)
	}
}

// Next returns the earliest deadline, or 0.
func (h Timers) Next() int64 {
	if len(h) == 0 {
		return 0
	}
	return h[0].timer().at
}

// Due reports whether the earliest deadline has come.
func (h Timers) Due(now int64) bool { return len(h) > 0 && h.Next() <= now }

// First returns the item with the earliest deadline.
func (h Timers) First() Timed { return h[0] }
