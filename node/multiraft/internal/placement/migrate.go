package placement

import (
	"weir/model/meta"
	"weir/spec/ident"
)

// With jetstream_cluster_migrate, a server that has lost its hub hands its streams to one that has not, so that their mirrors and sources
// continue. Leadership only moves to a server with more links. It therefore stays where it is when the hub itself is down.

// migrateTicks is the interval between checks, migrateMax bounds the transfers of one, and migrateTenureNanos is the minimum tenure
// of a leader.
const (
	migrateTicks       = 10
	migrateMax         = 64
	migrateTenureNanos = int64(2e9)
)

// Uplinks describes the leaf connections that the servers of the cluster have to hubs.
type Uplinks interface {
	// MigrateAfterNanos returns the delay for each account whose streams migrate. The map must not be modified.
	MigrateAfterNanos() map[string]int64
	// Hubs returns the number of hubs that a server is linked to in an account.
	Hubs(account string, server ident.Server) int
}

// migrate transfers the streams that have had a better linked replica for their account's delay.
func (c *Controller) migrate() {
	if c.ticks%migrateTicks != 0 || c.uplinks == nil || len(c.uplinks.MigrateAfterNanos()) == 0 {
		return
	}
	before, now, left := c.unlinked, c.step.Mono, migrateMax
	c.unlinked = map[ident.Group]int64{}
	for _, entry := range c.env.Catalog().All() {
		to := c.linkedSuccessor(entry)
		if to == 0 {
			continue
		}
		since, known := before[entry.Group]
		if !known {
			since = now
		}
		c.unlinked[entry.Group] = since
		// A transfer blocks writes, so a failed one is not repeated at once.
		due := now-since >= c.uplinks.MigrateAfterNanos()[entry.Account] && c.env.LedNanos(entry.Group) >= migrateTenureNanos
		if due && left > 0 && c.env.Transfer(entry.Group, to) {
			left--
		}
	}
}

// linkedSuccessor returns the Raft ID of a better linked voter of a stream that is led here, or 0.
func (c *Controller) linkedSuccessor(entry *meta.Stream) uint64 {
	if len(entry.Replicas) < 2 || !entry.IsConverged() || !c.env.Leads(entry.Group) {
		return 0
	}
	for _, r := range entry.Replicas {
		if c.compareUplinks(entry.Account, r.Server) <= 0 || c.lagsInGroup(entry.Group, r.Server) {
			continue
		}
		if to := c.Successor(entry.Group, r.Server); to != 0 {
			return to
		}
	}
	return 0
}

// compareUplinks returns how many more hubs a server is linked to than this one, or 0 if the account's streams do not migrate.
func (c *Controller) compareUplinks(account string, server ident.Server) int {
	if c.uplinks == nil {
		return 0
	}
	if _, migrates := c.uplinks.MigrateAfterNanos()[account]; !migrates {
		return 0
	}
	return c.uplinks.Hubs(account, server) - c.uplinks.Hubs(account, c.config.Server)
}
