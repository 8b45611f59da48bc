package multiraft

import (
	"cmp"
	"slices"
	"time"

	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/placement"
	"weir/node/multiraft/internal/succession"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const (
	// sweepTicks is the interval at which quiescent groups are reviewed, while there is a reason that concerns them all.
	sweepTicks = 8
	// migrateMax bounds the transfers of a round that only follows links to hubs, or pins.
	migrateMax = 64

	// Leading costs more than following, and after an outage the other servers keep what they took over. Every balanceTicks one stream that
	// was led here for balanceAfter goes back to the server that the catalog prefers, if that leads at least balanceGap fewer.
	balanceTicks = 64
	balanceAfter = time.Minute
	balanceGap   = 2

	// pinnedLagEntries is how far a pinned server may be behind when a leadership returns to it. A distant one never has the last entry of a
	// busy stream.
	pinnedLagEntries = 256
)

// Uplinks describes the leaf connections that the servers of the cluster have to hubs.
type Uplinks interface {
	// MigrateAfterNanos returns the delay for each account whose streams migrate. The map must not be modified.
	MigrateAfterNanos() map[string]int64
	// Hubs returns the number of hubs that a server is linked to in an account.
	Hubs(account string, server ident.Server) int
}

// handovers is the only part that gives a leadership away unasked. It collects what is known of the members (handicaps.go), and package
// succession decides.
type handovers struct {
	step      *step.Context
	config    *Config
	groups    *registry
	peers     *peers.Table
	leaders   *leaderTable
	journal   *journal.Journal
	disk      *diskState
	usage     *usage
	accounts  *Accounts
	placement *placement.Controller
	uplinks   Uplinks // may be nil
	transfer  func(g *Group, to uint64) bool

	watched   []*Group // groups that may have a handicap which the server's other groups lack
	announced peerwire.Troubles
}

// handoverState is the state of handovers for one group. Times are monotonic.
type handoverState struct {
	tenure        succession.Tenure
	watched       bool          // in handovers.watched
	unusableUntil time.Duration // see noteUnusable
	unlinkedAt    time.Duration // since when another member is linked to more hubs than this leader; 0: none is
}

func (h *handovers) now() time.Duration { return time.Duration(h.step.Mono) }

// elected is called when the local replica becomes the leader.
func (h *handovers) elected(g *Group) {
	g.handover.tenure.Elected(h.now())
	g.handover.unlinkedAt = 0
}

// watch has a group reviewed at each tick, even if it is quiescent, for as long as it has a handicap of its own.
func (h *handovers) watch(g *Group) {
	if g != nil && !g.handover.watched && h.config.clustered() {
		g.handover.watched = true
		h.watched = append(h.watched, g)
	}
}

// tick reviews the groups that are due. It costs an idle, healthy server nothing but the balancing.
func (h *handovers) tick(ticks uint64, awake []*Group) {
	h.announce()
	for _, groups := range [...][]*Group{h.watched, awake} {
		for _, g := range groups {
			if h.groups.has(g) && g.canHandOver() && h.ownHandicaps(g) != 0 {
				h.review(g, 0, 0)
			}
		}
	}

	if h.step.Phase.Leaving() || ticks%sweepTicks == 0 {
		h.sweep()
	}
	if ticks%balanceTicks == 0 && h.groups.catalog != nil {
		h.balance()
	}
}

// sweep reviews all groups, if the server has a reason to.
func (h *handovers) sweep() {
	h.announce()
	urgent := h.step.Phase.Leaving() || h.announced.DiskFull || len(h.disk.slowerThan) > 0
	if !urgent && (h.uplinks == nil || len(h.uplinks.MigrateAfterNanos()) == 0) {
		return
	}

	moved := 0
	for g := range h.groups.All() {
		if (urgent || moved < migrateMax) && h.review(g, 0, 0) {
			moved++
		}
	}
}

// balance returns streams to the servers that they are pinned to, and offers the others to their preferred servers until one has moved.
func (h *handovers) balance() {
	led := map[ident.Server]int{}
	for _, entry := range h.groups.catalog.All() {
		if len(entry.Replicas) > 1 {
			led[h.leaders.leader(entry.Group, roleIn(h.groups.Get(entry.Group)))]++
		}
	}

	returned, balanced := 0, false
	for g := range h.groups.All() {
		if !g.settled() || !g.Leads() || g.handover.tenure.Held(h.now()) < balanceAfter {
			continue
		}
		if pinned := h.groups.catalog.PinnedLeader(g.Entry); pinned != 0 {
			if pinned != h.config.Server && returned < migrateMax && h.review(g, 0, pinned) {
				returned++
			}
			continue
		}
		preferred := g.Entry.Replicas[0].Server
		if !balanced && led[h.config.Server]-led[preferred] >= balanceGap {
			balanced = h.review(g, 0, preferred)
		}
	}
}

// settled reports whether g is a replicated stream that is not being moved.
func (g *Group) settled() bool {
	return g.Entry != nil && len(g.Entry.Replicas) > 1 && g.Entry.IsConverged()
}

func (g *Group) canHandOver() bool { return g.Replica != nil && g.Replica.IsLeader() && g.replicated() }

// review starts a transfer if this server leads the group and another member is better, and reports whether it did. known are handicaps of
// the leader that only the caller knows, and preferred is the server that balance would like; both may be 0.
func (h *handovers) review(g *Group, known succession.Handicaps, preferred ident.Server) bool {
	if !g.canHandOver() || g.Replica.Transferring() {
		return false
	}

	self := succession.Member{Handicaps: known | h.ownHandicaps(g), Hubs: h.hubs(g, h.config.Server)}
	others, migrates := h.candidates(g), h.migrationDue(g)
	for i := range others {
		m := &others[i]
		m.Preferred = m.Server == preferred && h.keepsUp(g, m)
		if !migrates && self.Handicaps == 0 {
			m.Hubs = min(m.Hubs, self.Hubs)
		}
	}

	tenure := &g.handover.tenure
	next, better := succession.Better(self, others, uint64(g.ID)+tenure.Attempts()) // the id spreads the groups over equal servers
	if !better || !tenure.Try(self.Handicaps, h.now(), time.Duration(h.config.electionNanos())) || !h.transfer(g, next.ID) {
		return false
	}
	if self.Handicaps&succession.Slow != 0 {
		g.Replica.HurryTransfer()
	}
	return true
}

// keepsUp reports whether a member of a stream is close enough to this leader to be worth a transfer that nothing forces.
func (h *handovers) keepsUp(g *Group, m *succession.Member) bool {
	if h.groups.catalog.PinnedLeader(g.Entry) == m.Server {
		return m.Match+pinnedLagEntries >= g.Replica.LastIndex()
	}
	return m.Match == g.Replica.LastIndex()
}

// successor returns the Raft id of the best other member, even if it is worse than this leader, or 0. Unless on is 0, only that server counts.
func (h *handovers) successor(g *Group, on ident.Server) uint64 {
	others := slices.DeleteFunc(h.candidates(g), func(m succession.Member) bool { return on != 0 && m.Server != on })

	// Equal members take turns in a ring, so that repeated step-downs reach each of them.
	slices.SortFunc(others, func(a, b succession.Member) int { return cmp.Compare(a.ID, b.ID) })
	next := slices.IndexFunc(others, func(m succession.Member) bool { return m.ID > g.Replica.ID() })
	best, _ := succession.Best(others, uint64(max(next, 0)))
	return best.ID
}

// hubs returns succession.Member.Hubs. With jetstream_cluster_migrate a stream follows the links, so that its mirrors and sources continue.
func (h *handovers) hubs(g *Group, server ident.Server) int {
	if h.uplinks == nil || !g.settled() {
		return 0
	}
	if _, migrates := h.uplinks.MigrateAfterNanos()[g.Entry.Account]; !migrates {
		return 0
	}
	return h.uplinks.Hubs(g.Entry.Account, server)
}

// migrationDue notes whether another member is linked to more hubs, and reports whether that has lasted for the account's delay.
func (h *handovers) migrationDue(g *Group) bool {
	s, own := &g.handover, h.hubs(g, h.config.Server)
	if !slices.ContainsFunc(g.Replica.Members(), func(m replica.Member) bool { return h.hubs(g, m.Server) > own }) {
		s.unlinkedAt = 0
		return false
	}

	s.unlinkedAt = cmp.Or(s.unlinkedAt, h.now())
	return h.now()-s.unlinkedAt >= time.Duration(h.uplinks.MigrateAfterNanos()[g.Entry.Account])
}
