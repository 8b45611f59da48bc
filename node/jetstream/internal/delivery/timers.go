package delivery

import "weir/model/heap"

// timer is one deadline of one consumer.
type timer struct {
	at  int64
	key key
}

// Before orders timers by time and breaks ties deterministically.
func (t timer) Before(o timer) bool {
	switch {
	case t.at != o.at:
		return t.at < o.at
	case t.key.group != o.key.group:
		return t.key.group < o.key.group
	}
	return t.key.id < o.key.id
}

// timers holds deadlines. A consumer that gets an earlier deadline adds another; one that fires and is not the one
// that its consumer has armed is ignored.
type timers struct {
	heap heap.Heap[timer]
}

// next is the earliest deadline; 0 when there is none.
func (t *timers) next() int64 {
	if t.heap.Len() == 0 {
		return 0
	}
	return t.heap.Top().at
}

func (t *timers) push(e timer) { t.heap.Push(e) }

// pop removes and returns the earliest deadline when now has reached it.
func (t *timers) pop(now int64) (timer, bool) {
	if t.heap.Len() == 0 || t.heap.Top().at > now {
		return timer{}, false
	}
	return t.heap.Pop(), true
}

// compact drops superseded deadlines once they outnumber the others. One that is far ahead would otherwise stay for as long.
func (t *timers) compact(consumers map[key]*activeConsumer) {
	if t.heap.Len() <= 2*len(consumers)+64 {
		return
	}
	*t = timers{}
	for _, c := range consumers { // order-free: timers are totally ordered
		if c.armed != 0 {
			t.push(timer{c.armed, c.key})
		}
	}
}

// arm makes sure that the consumer is ticked at the given time, or a little later when very many requests wait.
func (c *activeConsumer) arm(at int64) {
	if at == 0 || c.armed != 0 && c.armed <= at {
		return
	}
	if n := c.pull.waiting.len(); n > WaitingDefaultMax && c.ticked != 0 {
		at = max(at, c.ticked+int64(n)*scanPauseNanos)
		if c.armed != 0 && c.armed <= at {
			return
		}
	}
	c.armed = at
	c.timers.push(timer{at, c.key})
}

// rearm arms the consumer for the earliest of all its deadlines.
func (c *activeConsumer) rearm() { c.arm(c.deadline()) }
