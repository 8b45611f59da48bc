package forward

import (
	"slices"

	"weir/spec/ident"
)

// A partition can delay a message, or the response to it, until this server has answered the client by other means. The queue of the group
// knows which late responses must be dropped, but it goes when the stream is deleted. So these numbers are kept beyond that.

// deletedGroup says which messages for a deleted group have been repeated or answered from here.
type deletedGroup struct {
	group ident.Group
	// commands, reads and pulls are the numbers up to which that holds for each kind.
	commands, reads, pulls uint64
}

// deletedGroupsMax bounds the deletedGroups. Beyond it, a client of the oldest one may get a second answer, which libraries ignore.
const deletedGroupsMax = 1024

// noteDeleted remembers a deleted group, if it has ever had a failover. leaderLost says that its outstanding requests are answered now.
func (r *Relay) noteDeleted(group ident.Group, o *outstanding, leaderLost bool) {
	// A catalog that was restored from old volumes can give the ID of a deleted stream to a new one, whose numbers begin again.
	r.deleted = slices.DeleteFunc(r.deleted, func(d deletedGroup) bool { return d.group == group })

	d := deletedGroup{group: group, commands: o.superseded, reads: o.superseded, pulls: o.endedPulls}
	if leaderLost {
		d.reads = o.newest
		d.pulls = o.newest
	}
	if d.pulls == 0 {
		return // the other numbers are no higher
	}

	if len(r.deleted) == deletedGroupsMax {
		r.deleted = slices.Delete(r.deleted, 0, 1)
	}
	r.deleted = append(r.deleted, d)
}

// handledBeforeDeletion reports whether a message for a deleted group has been repeated or answered from here.
func (r *Relay) handledBeforeDeletion(at *address) bool {
	if r.queues[at.group] != nil {
		return false
	}
	i := slices.IndexFunc(r.deleted, func(d deletedGroup) bool { return d.group == at.group })
	if i < 0 {
		return false
	}

	switch d := &r.deleted[i]; at.kind {
	case kindPull:
		return at.number <= d.pulls
	case kindRead:
		return at.number <= d.reads
	default:
		return at.number <= d.commands
	}
}
