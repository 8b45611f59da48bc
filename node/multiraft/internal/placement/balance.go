package placement

import "weir/spec/ident"

// Leading costs more than following, and after an outage the other servers keep the leaderships that they took over. These move back to the
// catalog's preferred servers gradually, and only while that improves the balance.

// The pace of balancing: the check interval, the minimum tenure of a leader, and the difference that counts as unbalanced.
const (
	balanceTicks       = 64
	balanceTenureNanos = int64(60e9)
	balanceGap         = 2
)

// balance hands one group over to the server that the catalog prefers, if that leads less.
func (c *Controller) balance() {
	if c.ticks%balanceTicks != 0 {
		return
	}
	streams := c.env.Catalog().All()
	led := make(map[ident.Server]int, len(c.peers.All())+1)
	for _, entry := range streams {
		if len(entry.Replicas) > 1 {
			led[c.env.Leader(entry.Group)]++
		}
	}
	for _, entry := range streams {
		group := entry.Group
		if len(entry.Replicas) < 2 || !c.env.Leads(group) || !entry.IsConverged() || c.env.LedNanos(group) < balanceTenureNanos {
			continue
		}
		preferred := entry.Replicas[0]
		server := preferred.Server
		if server == c.config.Server || led[c.config.Server]-led[server] < balanceGap || c.compareUplinks(entry.Account, server) < 0 {
			continue
		}
		if c.lagsInGroup(group, server) {
			continue
		}
		own := c.env.Replica(group)
		p, ok := own.Progress(preferred.ID)
		if to := c.Successor(group, server); ok && to != 0 && p.Match == own.LastIndex() {
			c.env.Transfer(group, to)
			return
		}
	}
}

// missingTicks is how many ticks pass between two looks for streams that lack replicas.
const missingTicks = 50

// placeMissing places the replicas that could not be replaced earlier for lack of servers or space. The catalog leader polls, because no
// event announces free space.
func (c *Controller) placeMissing() {
	if c.ticks%missingTicks != 0 || !c.env.CanChange(catalog) || !c.Bootstrapped() {
		return
	}
	known := c.env.Catalog()
	own := known.Server(c.config.Server)
	if own == nil || own.Removed {
		return
	}
	view := c.View()
	var missing bool
	if missing, c.missingFrom = known.Repairable(&view, c.missingFrom); missing {
		register := view.Register(own)
		c.env.Propose(&register)
	}
}
