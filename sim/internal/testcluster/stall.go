package testcluster

import (
	"slices"

	"weir/sim/internal/sched"
	"weir/spec/ident"
)

// stall is a fault of the kind Stall that has met its message. The loop owns it.
//
// A stall is what TCP does while packets are lost: nothing arrives in either direction, and then everything arrives in order. So a write can
// reach its server long after its client has given up on it:
//
//	1.0  worker-0 puts "nearby", and its connection stalls
//	3.0  the ack wait ends, and worker-1 puts "nearby" and then "delivered"
//	3.1  the stall ends, and the old write replaces the new one
type stall struct {
	fault   *aimedFault
	conn    *conn
	subject string // that of the message's operation
	// overtakers is the number of further writes by others that ends the stall. It is 0 if none does.
	overtakers int
	// backlog is what was on its way when the stall began, and what the server has sent since. max_pending bounds it.
	backlog []func()
}

func (c *Cluster) beginStall(f *aimedFault, l *conn, m message, overtaken int) {
	c.begun.addCertain()
	l.stalled = &stall{fault: f, conn: l, subject: m.operation.Subject, overtakers: overtaken}
	c.stalls = append(c.stalls, l.stalled)
}

// whenFlowing calls f now, or when the stall of the connection ends.
func (l *conn) whenFlowing(f func()) {
	if l.stalled == nil {
		f()
		return
	}
	l.stalled.backlog = append(l.stalled.backlog, f)
}

func (l *conn) handleLater(e sched.Event) { l.whenFlowing(func() { l.c.handle(&e) }) }

// holdsBack reports whether an event belongs to a stalled connection, and then keeps it until the stall ends.
func (c *Cluster) holdsBack(e *sched.Event) bool {
	l := c.servers[e.Node].conns[ident.Conn(e.Conn)]
	if l == nil || l.stalled == nil {
		return false
	}
	switch e.Kind {
	case evFeed, evHangup, evToClient:
		l.handleLater(*e)
		return true
	case evDropped:
		// The server has closed the connection, and is about to forget it. Its client still has to learn of that.
		for l.stalled != nil {
			c.endStalls(func(s *stall) bool { return s.conn == l })
		}
	}
	return false
}

// overtake counts a message for the stalls that wait for the writes of others. A write counts with its answer, if it is to get one.
func (c *Cluster) overtake(l *conn, m message) {
	if !m.operation.Writes() || m.awaited {
		return
	}
	for _, s := range c.stalls {
		if s.conn == l || s.subject != m.operation.Subject || s.overtakers == 0 {
			continue
		}
		if s.overtakers--; s.overtakers == 0 {
			c.recording.Overtaken = append(c.recording.Overtaken, int(s.fault.number))
			c.queue.Push(sched.Event{At: c.now, Kind: evFaultEnd, N: s.fault.number})
		}
	}
}

// endStalls lets some connections flow again.
func (c *Cluster) endStalls(ends func(*stall) bool) {
	for _, s := range slices.Clone(c.stalls) {
		if !ends(s) {
			continue
		}
		l := s.conn
		c.stalls, l.stalled = slices.DeleteFunc(c.stalls, func(other *stall) bool { return other == s }), nil
		c.add(&c.timeline, &note{text: l.name + ": the stall ends", relevance: likelyCause, victim: c.secrets.hide(l.label)})

		// Any part of the backlog may meet another fault.
		for _, f := range s.backlog {
			if l.isOpen() && !l.broken {
				l.whenFlowing(f)
			}
		}
		c.collect(l) // also a hangup that a broken connection has dropped from the backlog
	}
}
