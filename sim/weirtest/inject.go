package weirtest

import (
	"time"
)

// PowerCut cuts the power of servers, of all at the same moment, and turns it on again. What they had not synced is lost, and their clients
// are disconnected. It returns when the servers run again, and serve again unless other faults prevent it.
func (c *Cluster) PowerCut(servers ...int) {
	c.core().T().Helper()
	c.PowerOff(servers...)
	c.PowerOn(servers...)
}

// PowerOff cuts the power of servers until PowerOn or Heal. What they had not synced is lost. Their clients are disconnected at once,
// which a real machine does not do; see SilentPowerOff.
func (c *Cluster) PowerOff(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: PowerOff, Servers: servers})
}

// SilentPowerOff is like PowerOff, but closes no connection, as when a real machine loses power. The other servers wait for an election
// timeout. A client notices when its pings go unanswered, or when the server starts again. That takes seconds with Options, and four to six
// minutes with the default pings of nats.go. New connections are refused at once.
func (c *Cluster) SilentPowerOff(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: SilentPowerOff, Servers: servers})
}

// Shutdown stops servers gracefully until PowerOn or Heal, as the signal SIGTERM does: they hand over their streams, close their clients and
// links, and finish their writes. It returns when they have stopped.
func (c *Cluster) Shutdown(servers ...int) {
	c.core().T().Helper()
	c.core().Shutdown(servers...)
}

// PowerOn starts servers that are off on what their disks hold. It returns when they serve, unless other faults prevent it.
func (c *Cluster) PowerOn(servers ...int) {
	c.core().T().Helper()
	c.core().EndFaults(servers, PowerOff, SilentPowerOff, Shutdown)
}

// KillLeader cuts the power of the server that leads a stream until PowerOn or Heal, and returns its number.
func (c *Cluster) KillLeader(stream string) int {
	c.core().T().Helper()
	leader := c.Leader(stream)
	c.PowerOff(leader)
	return leader
}

// Pause stops servers until Heal, as a long pause of a virtual machine does: they keep their connections and answer nothing.
func (c *Cluster) Pause(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: Pause, Servers: servers})
}

// Partition cuts all links between the servers and the others until Heal; without servers, all links of the cluster. Clients still reach
// each server.
func (c *Cluster) Partition(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: Partition, Servers: servers})
}

// PartitionOneWay is like Partition, but blocks only the traffic from the servers to the others.
func (c *Cluster) PartitionOneWay(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: PartitionOneWay, Servers: servers})
}

// SlowDisk lets each use of the disks of servers take longer, until Heal.
func (c *Cluster) SlowDisk(by time.Duration, servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: SlowDisk, Servers: servers, By: by})
}

// HungDisk makes the disks of servers answer nothing until Heal, when the calls that have waited succeed. The servers keep running, and
// other replicas take over their streams.
func (c *Cluster) HungDisk(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: HungDisk, Servers: servers})
}

// DiskFull fills the disks of servers until Heal. Writes in progress may stay unanswered until then; later ones are refused.
func (c *Cluster) DiskFull(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: DiskFull, Servers: servers})
}

// Disconnect closes the connections of all clients of servers, once. They may connect again at once.
func (c *Cluster) Disconnect(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: Disconnect, Servers: servers})
}

// ThinLink limits the network of servers until Heal. Each of their routes and client connections carries bitsPerSecond, or any amount if
// that is 0, and takes longer by delay, in each direction. What a client has sent or was sent before Heal still takes its time.
func (c *Cluster) ThinLink(bitsPerSecond int64, delay time.Duration, servers ...int) {
	c.core().T().Helper()
	if bitsPerSecond < 0 || delay < 0 {
		c.core().T().Fatalf("weirtest: a link cannot have %d bit/s and a delay of %v; use 0 for no limit", bitsPerSecond, delay)
	}
	c.core().Inject(Fault{Kind: ThinLink, Servers: servers, By: delay, BitsPerSecond: bitsPerSecond})
}

// CutLink closes the links that servers of a site have to the hub, and refuses new links until HealLink or Heal. Both ends notice at once.
func (c *Cluster) CutLink(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: CutLink, Servers: servers})
}

// StallLink holds back all that servers of a site and the hub send to each other, until HealLink or Heal. The ends notice that only by
// their pings. If the link is still open when the stall ends, everything arrives.
func (c *Cluster) StallLink(servers ...int) {
	c.core().T().Helper()
	c.core().Inject(Fault{Kind: StallLink, Servers: servers})
}

// HealLink ends CutLink and StallLink for servers of a site. It returns when their links are up, unless other faults prevent it.
func (c *Cluster) HealLink(servers ...int) {
	c.core().T().Helper()
	c.core().HealLink(servers...)
}

// Heal ends all faults, and drops those of schedules that have not begun. For a hub, that includes the faults of its sites. It returns when
// everything is served again.
func (c *Cluster) Heal() {
	c.core().T().Helper()
	c.core().Heal()
}
