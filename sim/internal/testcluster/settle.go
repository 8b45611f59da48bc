package testcluster

import (
	"cmp"
	"time"
)

// settleMax is how long a cluster may take to do what a test waits for.
const settleMax = 30 * time.Second

// settle waits until everything is served, unless a fault is in force.
func (c *Cluster) settle() {
	c.t.Helper()
	c.until(func() string {
		for _, site := range c.withSites() {
			if !site.undisturbed() {
				continue
			}
			if missing := site.unserved(); missing != "" {
				return site.locate(missing)
			}
			hubAnswers := site.upstream.undisturbed() && !site.upstream.rules.Load().settings.Isolated
			if missing := site.unlinked(); missing != "" && hubAnswers {
				return site.locate(missing)
			}
		}
		return ""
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
			for _, site := range c.withSites() {
				refused = cmp.Or(refused, site.refused)
			}
			if refused == nil {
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
