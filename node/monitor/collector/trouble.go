package collector

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// Health messages for operators. Each says what happened and what to do, or that no action is needed.

// trouble explains why the disk rejects writes, or returns "".
func (j *JetStream) trouble() string {
	switch {
	case j.Failed != nil:
		return j.Failed.Error() + "; writes are rejected until the server is restarted on a healthy disk"
	case errors.Is(cmp.Or(j.Full, j.Short), vfs.ErrExhausted):
		return cmp.Or(j.Full, j.Short).Error() + "; " + monitor.ExhaustedAdvice
	case j.Full != nil:
		return j.Full.Error() + "; writes are rejected until disk space is freed, and then resume automatically"
	case j.Short != nil:
		return j.Short.Error()
	}
	return ""
}

// salvage is the way out for a damaged stream of which no server has an intact replica.
const salvage = "stop the server and save what is readable with `weir salvage DIR --to BACKUP`, and only then delete the stream and restore it"

// notServed is why the stream is not served here.
func (v *Collector) notServed(g *Group) string {
	var fault *replica.Fault
	switch {
	case errors.As(g.Damaged, &fault):
		// All replicas apply the same entry, so a replacement would help only if this server's memory were at fault.
		return g.Damaged.Error() + "; its data is left untouched: report this, and start a version without the defect, or " + salvage
	case errors.Is(g.Damaged, multiraft.ErrNotRebuilt):
		return g.Damaged.Error()
	case g.Orphan:
		return g.Damaged.Error() + "; its data is left untouched: add the account or wait for its JWT, or, if the account is gone for " +
			"good, delete its streams with $JS.API.ACCOUNT.PURGE." + g.Entry.Account
	case v.env.Self().Cluster != "" && g.Entry != nil && len(g.Entry.Replicas) > 1:
		return g.Damaged.Error() + "; the replica will be rebuilt once a majority of the others is reachable"
	}
	return g.Damaged.Error() + "; its data is left untouched and no other server has it: " + restartFirst(g.Damaged) +
		"restore the data directory from a copy, or " + salvage
}

// restartFirst precedes advice that gives up data. After an error of the disk, as opposed to wrong bytes, the data may well be intact.
func restartFirst(err error) string {
	if errors.Is(err, vfs.ErrIO) {
		return "fix the disk and restart the server, and only if that does not help, "
	}
	return ""
}

// failedWithoutDamage reports whether ReadFailed is due to a failed write or open, which is no proof of damage.
func (g *Group) failedWithoutDamage() bool {
	err := g.ReadFailed
	failedWrite := errors.Is(err, vfs.ErrIO) && !errors.Is(err, msgstore.ErrCorrupt) // a failed read has both
	return !g.Repairing && (failedWrite || errors.Is(err, msgstore.ErrUnwritten) || errors.Is(err, vfs.ErrExhausted))
}

// damage describes the stream's local damage, or returns "".
func (g *Group) damage() string {
	switch {
	case g.Contradicted != nil:
		return g.Contradicted.Error() + "; choose the right replica, and have the others rebuilt"
	case g.ReadFailed == nil || g.failedWithoutDamage():
		return ""
	case g.Repairing:
		return g.ReadFailed.Error() + "; it is being fetched from the other servers"
	}
	return g.ReadFailed.Error() + "; no other server has it, what can be read is served: " + restartFirst(g.ReadFailed) +
		"delete or purge the damaged messages, or " + salvage
}

// unsaved is why the group's newest checkpoint could not be written, "" when it could.
func (g *Group) unsaved() string {
	switch {
	case g.failedWithoutDamage() && errors.Is(g.ReadFailed, vfs.ErrExhausted):
		return g.ReadFailed.Error() + "; " + monitor.ExhaustedAdvice
	case g.failedWithoutDamage():
		return g.ReadFailed.Error() + "; fix the disk, and restart the server if this error stays"
	case g.SaveFailed == nil:
		return ""
	case g.lacksSpace():
		return fmt.Sprintf("there is no space for a checkpoint (%v); the data is safe in the log: free some disk space, "+
			"the checkpoint will be retried", g.SaveFailed)
	}
	return fmt.Sprintf("a checkpoint could not be written (%v); the data is safe in the log, and the checkpoint will be retried", g.SaveFailed)
}

// lacksSpace reports whether the group's newest checkpoint failed on a full disk.
func (g *Group) lacksSpace() bool { return errors.Is(g.SaveFailed, vfs.ErrNoSpace) }

// leaderUnknown is all that can be said of a group without a leader while a majority of its servers is reachable.
const leaderUnknown = "group leader unknown"

// leaderless says why a group that has no known leader may have none.
func (v *Collector) leaderless(g *Group) string {
	if g.Entry == nil {
		return leaderUnknown
	}
	holders := v.holders(g)
	var away []string
	givenUp := true
	for _, server := range holders {
		if !v.env.Contact(server).Online {
			away = append(away, v.nameOfLost(server))
			givenUp = givenUp && v.env.Catalog().Lost(server)
		}
	}
	if len(away) <= (len(holders)-1)/2 {
		return leaderUnknown
	}
	return leaderUnknown + ", " + unreachableHolders(away, len(holders), givenUp)
}

// unreachableHolders says which of the servers with a stream's data are away and, after a semicolon, what to do. A server that is away may
// be running behind a broken route, so only a rescue that has given up all of them justifies the advice to delete the stream.
func unreachableHolders(away []string, holders int, givenUp bool) string {
	const (
		rescue  = "continue from the remaining copy with `weir rescue`"
		noCopy  = "no copy is left: delete the stream"
		restart = "check the routes to those that are running, and start the others again with their data directories"
	)
	several := fmt.Sprintf("%d of the %d servers that hold its data are unreachable (%s); ", len(away), holders, strings.Join(away, ", "))
	switch survives := len(away) < holders; {
	case holders == 1 && givenUp:
		return fmt.Sprintf("the only server that held its data is unreachable (%s); a rescue has removed it permanently, so %s", away[0], noCopy)
	case holders == 1:
		return fmt.Sprintf("the only server that holds its data is unreachable (%s); "+
			"check the routes to that server if it is running, or else start it again with its data directory", away[0])
	case givenUp && survives:
		return several + "a rescue has removed them permanently, so " + rescue
	case givenUp:
		return several + "a rescue has removed them permanently, so " + noCopy
	case survives:
		return several + restart + ", or if those are lost, " + rescue
	}
	return several + restart
}

// holders returns the servers of a stream's voters. Without a replica that has heard from its group, it uses the catalog's former and
// current placements.
func (v *Collector) holders(g *Group) []ident.Server {
	var servers []ident.Server
	if g.Replica != nil && replica.HasMember(g.Replica.Members(), g.Replica.ID()) {
		for _, m := range g.Replica.Members() {
			if !m.Learner {
				servers = append(servers, m.Server)
			}
		}
		return servers
	}
	for _, r := range slices.Concat(g.Entry.Former, g.Entry.Replicas) {
		// A server that has taken the name of a former holder is as empty as this one.
		if r.Server != v.env.Self().ID && !slices.ContainsFunc(servers, func(s ident.Server) bool { return v.serverName(s) == v.serverName(r.Server) }) {
			servers = append(servers, r.Server)
		}
	}
	return servers
}

// nameOfLost returns a display name for an absent server, whose name may have been reused.
func (v *Collector) nameOfLost(server ident.Server) string {
	name := v.serverName(server)
	if s := v.env.Catalog().Server(server); s != nil && s.Removed {
		return fmt.Sprintf("%s with the id %s, which was removed or replaced", name, server.Short())
	}
	return name
}
