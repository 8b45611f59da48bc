package weirtest

import "time"

// settleMax is how long a cluster may take to do what a test waits for.
const settleMax = 30 * time.Second

// settle waits until everything is served, unless a fault is in force.
func (c *Cluster) settle() {
	c.t.Helper()
	c.until(func() string {
		if len(c.faults) > 0 {
			return ""
		}
		return c.unserved()
	})
}

// until waits until what says that there is nothing to wait for.
func (c *Cluster) until(what func() string) {
	c.t.Helper()
	interval := time.Millisecond
	if c.virtual {
		interval = 20 * time.Millisecond // waiting is free, but asking is not
	}
	for end := time.Now().Add(settleMax); ; time.Sleep(interval) {
		missing, refused := "", error(nil)
		c.do(func() {
			if refused = c.refused; refused == nil {
				missing = what()
			}
		})
		switch {
		case refused != nil:
			c.t.Fatalf("weirtest: %v", refused)
		case missing == "":
			return
		case time.Now().After(end):
			c.t.Fatalf("weirtest: for %v %s", settleMax, missing)
		}
	}
}
