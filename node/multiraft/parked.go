package multiraft

import "weir/node/replica"

// While the log is being synced, most busy streams hold a batch that has to wait for that sync. A sync lasts for many steps, and flush would
// ask the replica of each of these groups again in each step. So such a group is parked: it keeps its place among the dirty groups, but flush
// passes over it until it is marked again, as by another command, or until the state of the disk changes.
//
// For example, a stream gets a publish while its previous entry is being synced, and is parked. Ten steps for other streams pass. The step
// that learns of the completed sync asks the replica again, and proposes the publish.
//
// A group is parked only while a sync is under way, so none stays parked for longer than one append takes.

// parking says whether a dirty group is parked. In the zero value it is not.
type parking struct {
	parked bool
	disk   replica.DiskState // when it was parked
}

// holds reports whether flush passes over the group, given the present state of the disk.
func (p parking) holds(disk replica.DiskState) bool { return p.parked && p.disk == disk }

// overlooks reports whether the next flush would pass over a group although it could propose.
func (p *proposer) overlooks(g *Group) bool {
	return g.proposer.parking.holds(p.journal.Load().DiskState()) && g.Replica.Dirty() && !g.Replica.AwaitsDisk()
}
