package consumerset

import (
	"container/heap"
	"slices"

	"weir/model/deadline"
)

// deadlines indexes the consumers by their next timer. The leader asks for the earliest one after every log entry, which must not cost
// time for consumers that the entry did not touch. The index is derived state and is updated lazily.
type deadlines struct {
	// armed holds the members whose timer.at is not 0.
	armed timerHeap
	// stale holds the members with that flag.
	stale []*member
}

// timer is a member's entry in deadlines.
type timer struct {
	at    int64 // the consumer's deadline as of the last refresh; 0 if it had none
	pos   int   // index in deadlines.armed
	stale bool  // the consumer may have changed since
}

// invalidate records that m is new or about to change.
func (d *deadlines) invalidate(m *member) {
	if !m.timer.stale {
		m.timer.stale = true
		d.stale = append(d.stale, m)
	}
}

// earliest returns the earliest deadline, or 0 if there is none.
func (d *deadlines) earliest() int64 {
	d.refresh()
	if len(d.armed) == 0 {
		return 0
	}
	return d.armed[0].timer.at
}

// due returns the members whose deadlines have passed, sorted by ID.
func (d *deadlines) due(now int64) []*member {
	d.refresh()
	due := d.armed.appendDue(nil, 0, now)
	slices.SortFunc(due, (*member).compare)
	return due
}

// remove drops a deleted consumer.
func (d *deadlines) remove(m *member) {
	d.refresh()
	d.set(m, 0)
}

func (d *deadlines) refresh() {
	for _, m := range d.stale {
		at, ok := m.state.Deadline()
		if ok {
			at = max(at, 1) // a restored delivery can have any time, and 0 means no deadline
		}
		d.set(m, at)
		m.timer.stale = false
	}
	clear(d.stale)
	d.stale = d.stale[:0]
}

func (d *deadlines) set(m *member, at int64) {
	before := m.timer.at
	m.timer.at = at
	switch {
	case at == before:
	case before == 0:
		heap.Push(&d.armed, m)
	case at == 0:
		heap.Remove(&d.armed, m.timer.pos)
	default:
		heap.Fix(&d.armed, m.timer.pos)
	}
}

// StepClock corrects the timers of all consumers after a step of the stream's clock.
func (s *Set) StepClock(step deadline.Step) {
	for _, m := range s.byID {
		s.modify(m).StepClock(s.entry, step)
	}
}

// timerHeap is a min-heap of members by deadline.
type timerHeap []*member

// appendDue appends the members in the subtree at i whose deadlines have passed.
func (h *timerHeap) appendDue(dst []*member, i int, now int64) []*member {
	if i >= len(*h) || (*h)[i].timer.at > now {
		return dst
	}
	dst = h.appendDue(append(dst, (*h)[i]), 2*i+1, now)
	return h.appendDue(dst, 2*i+2, now)
}

// Len implements heap.Interface.
func (h *timerHeap) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *timerHeap) Less(i, j int) bool { return (*h)[i].timer.at < (*h)[j].timer.at }

// Swap implements heap.Interface.
func (h *timerHeap) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	s[i].timer.pos, s[j].timer.pos = i, j
}

// Push implements heap.Interface.
func (h *timerHeap) Push(x any) {
	m := x.(*member)
	m.timer.pos = len(*h)
	*h = append(*h, m)
}

// Pop implements heap.Interface.
func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	m := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return m
}
