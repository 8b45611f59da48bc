package testcluster

import "time"

// Advance implements weirtest.Cluster.Advance.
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
