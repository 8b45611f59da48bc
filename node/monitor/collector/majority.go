package collector

import "weir/model/meta"

// Majority describes the catalog's leader and quorum.
type Majority struct {
	// Leader is the name of the server that leads, "" when none is known.
	Leader string
	// Voters is how many servers vote; 0 while this server has no replica of the catalog.
	Voters int
	// Away lists the names of unreachable voters.
	Away []string
	// There counts the servers that can be reached, this one included.
	There int
	// Awaited says what this server is waiting for while it has no replica of the catalog.
	Awaited string
	// Bootstrapping is set if this server leads the catalog of a new cluster, which cannot create streams yet.
	Bootstrapping bool
}

// UnfinishedBootstrap says why a new cluster that has a leader creates no streams and, after a semicolon, what to do.
const UnfinishedBootstrap = "the bootstrap has not finished, so no stream can be created; " +
	"start every server of the new cluster, and check their routes and disks"

// bootstrapping reports whether the local replica of the catalog still waits for the first servers, and has no stream. A single server that
// grows into a cluster waits too, but it serves its streams meanwhile, and a rollout may start the other servers only once it is healthy.
func (v *Collector) bootstrapping() bool {
	catalog := v.env.Catalog()
	return !catalog.Formed() && len(catalog.All()) == 0
}

// Majority returns the quorum state of the catalog. It is cheap.
func (v *Collector) Majority() (m Majority) {
	c, g := v.env.Cluster(), v.env.Group(meta.Group)
	if c == nil || g == nil {
		return m
	}
	m.There = c.Known.ActiveServers
	leader, _ := v.env.Leader(meta.Group)
	m.Leader = v.serverName(leader)
	if g.Replica == nil {
		m.Awaited = c.Awaited
		return m
	}
	m.Bootstrapping = g.Leads && v.bootstrapping() // a follower may only be catching up
	for _, member := range g.Replica.Members() {
		if member.Learner {
			continue
		}
		m.Voters++
		if server := member.Server; !v.env.Contact(server).Online {
			m.Away = append(m.Away, v.serverName(server))
		}
	}
	return m
}
