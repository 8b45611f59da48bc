package weirtest

import "time"

// Advance moves the clocks of all servers forward by d without waiting that long. Messages expire, ack waits end and duplicate windows
// close as if the time had passed. It returns when the servers serve again, unless a fault prevents it.
//
// In virtual time it sleeps, so the clocks of clients advance too. In real time only the servers' clocks jump, and they stay ahead of
// time.Now afterwards.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	if d < 0 {
		c.t.Fatalf("weirtest: Advance(%v): time cannot go back", d)
	}
	c.note("advance by %v", d)
	if c.virtual {
		time.Sleep(d)
	} else {
		c.do(func() { c.hub().skipped += d })
		c.do(func() {}) // The next turn of the loop fires the timers that are now due.
	}
	c.settle()
}
