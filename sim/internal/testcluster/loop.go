package testcluster

import (
	"cmp"
	"math"
	"slices"
	"time"

	"weir/node/event"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/spec/ident"
)

// The kinds of events; those of the mesh have higher numbers.
const (
	evOpened     uint8 = iota + 1 // a client has connected
	evFeed                        // bytes of a client
	evHangup                      // a client is gone
	evDropped                     // the server has closed a connection
	evToClient                    // bytes for a client, or the end
	evWake                        // the timer of a server
	evDisk                        // a lane of a disk is done
	evSync                        // time for a lazy sync
	evFault                       // a fault of a schedule begins
	evAimedFault                  // the delay of an aimed fault is over
	evFaultEnd
	evDial     // a remote may be dialed
	evShutdown // time to look how far a shutdown is
	evReload   // the configuration has changed
)

// order is a call that a test queues for the loop.
type order struct {
	do   func()
	done chan struct{}
}

// do runs f on the loop between two events and waits for it.
func (c *Cluster) do(f func()) {
	done := make(chan struct{})
	c.mu.Lock()
	c.orders = append(c.orders, order{f, done})
	c.mu.Unlock()
	c.poke()
	<-done
}

// poke wakes the loop.
func (c *Cluster) poke() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// run is the loop: the only goroutine that touches servers, disks and the network between them. A hub runs it for its sites too.
//
// In virtual time clients run at even nanoseconds and servers at odd ones. A bubble's time advances only when all goroutines are blocked,
// so neither side sees the other's partial work, however goroutines are scheduled.
func (c *Cluster) run() {
	defer c.running.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-c.ended:
			return
		case <-c.wake:
		case <-timer.C:
		}
		if c.virtual && c.elapsed()&1 == 0 {
			time.Sleep(time.Nanosecond)
		}
		now := c.elapsed()
		for _, site := range c.sites {
			site.now = now
		}
		var orders []order
		for _, site := range c.sites {
			orders = append(orders, site.turn()...)
		}
		if c.options.Progress != nil {
			c.options.Progress()
		}
		delivers := slices.ContainsFunc(c.sites, func(site *Cluster) bool { return len(site.delivered) > 0 })
		if c.virtual && (delivers || len(orders) > 0) {
			time.Sleep(time.Nanosecond)
		}

		next := int64(math.MaxInt64)
		for _, site := range c.sites {
			site.handOver()
			if site.queue.Len() > 0 {
				next = min(next, site.queue.Next())
			}
		}
		for _, o := range orders {
			close(o.done)
		}
		if c.virtual {
			next |= 1
		}
		if next < math.MaxInt64 {
			timer.Reset(time.Duration(max(next-c.elapsed(), 0)))
		}
	}
}

// elapsed returns the time of the servers in nanoseconds since the start.
func (c *Cluster) elapsed() int64 { return int64(time.Since(c.started) + c.hub().skipped) }

// turn does everything that is due.
func (c *Cluster) turn() []order {
	c.mu.Lock()
	orders, dialed, ready := c.orders, c.dialed, c.ready
	c.orders, c.dialed, c.ready = nil, nil, nil
	c.mu.Unlock()
	for _, o := range orders {
		o.do()
		c.watch()
	}
	slices.SortStableFunc(dialed, func(a, b *conn) int { return cmp.Compare(a.client, b.client) })
	for _, l := range dialed {
		c.opened(l)
	}
	slices.SortFunc(ready, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	for _, l := range ready {
		c.collect(l)
	}
	for c.queue.Len() > 0 && c.queue.Next() <= c.now {
		e, _ := c.queue.Pop()
		c.handle(&e)
	}
	c.watch()
	return orders
}

// watch updates the record of leaders.
func (c *Cluster) watch() {
	for _, s := range c.servers {
		s.watch()
	}
}

// handle dispatches an event.
func (c *Cluster) handle(e *sched.Event) {
	s := c.servers[e.Node]
	if len(c.stalls) > 0 && c.holdsBack(e) {
		return
	}
	switch e.Kind {
	case network.Connect, network.Transmit:
		c.mesh.Handle(e)
		return
	case evFault, evAimedFault, evFaultEnd:
		c.play(e)
		return
	case evToClient:
		c.toClient(s, e)
		return
	case network.Opened, network.Broken, network.Deliver, network.Suspect:
	default:
		if s.node == nil || e.Gen != s.life {
			return
		}
	}
	if s.paused {
		s.held = append(s.held, *e)
		return
	}
	switch e.Kind {
	case network.Opened, network.Broken, network.Deliver, network.Suspect:
		c.mesh.Handle(e)
	case evOpened:
		s.open(s.conns[ident.Conn(e.Conn)])
	case evFeed:
		s.feed(s.conns[ident.Conn(e.Conn)], e.Bytes)
	case evHangup, evDropped:
		s.close(s.conns[ident.Conn(e.Conn)], e)
	case evWake:
		if e.N == s.wakes {
			s.wakeAt = 0
			s.step(event.Input{Kind: event.Woke})
		}
	case evDisk:
		s.endWork(int(e.Conn))
	case evSync:
		s.syncLazily()
	case evDial:
		s.dial()
	case evShutdown:
		s.continueShutdown()
	case evReload:
		s.reload()
	}
}

// play begins or ends a fault of a schedule, unless it was dropped.
func (c *Cluster) play(e *sched.Event) {
	switch f := c.played[e.N]; {
	case f == nil:
	case e.Kind == evFault:
		c.begun.addScheduled(c.now)
		c.noteUnanswered(f)
		c.begin(f)
	case e.Kind == evAimedFault:
		c.beginAt(f, c.servers[e.Node].conns[ident.Conn(e.Conn)])
	default:
		c.finish(f)
	}
}
