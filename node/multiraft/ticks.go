package multiraft

import (
	"slices"

	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// quiesceAfterTicks is the idle time after which a group quiesces. It then costs neither ticks nor messages.
const quiesceAfterTicks = 20

// ticker drives elections and heartbeats of the replicated groups that are not quiescent.
type ticker struct {
	groups     *Groups
	ticks      uint64   // since the start of the process
	awake      []*Group // groups that are ticked
	awakeSpare []*Group // reused as the next awake
	clockWrong bool     // the clock warning has been logged
}

// leaseNanos returns the duration of a read lease, counted from the start of a heartbeat round, or 0 if leases are off. A follower grants
// no vote for an election timeout less one tick; a fifth of that is left as margin for clock drift.
func (t *ticker) leaseNanos() int64 {
	if !t.groups.config.ReadLease || !t.groups.clustered() {
		return 0
	}
	return int64(t.groups.config.ElectionTicks-1) * t.groups.config.TickNanos / 5 * 4
}

// leasesAgreed reports whether all connected JetStream servers have leases enabled.
func (t *ticker) leasesAgreed() bool {
	return !slices.ContainsFunc(t.groups.peers.All(), func(p *peers.Peer) bool { return p.Hello.JetStream && !p.Hello.ReadLease })
}

// armTicks sets the timer of the next tick.
func (t *ticker) armTicks() {
	if t.groups.clustered() {
		t.groups.timers.Set(t.groups.now.Mono+t.groups.config.TickNanos, step.TimerTick, 0)
	}
}

// awaken resumes ticking a group. It also wakes a replica that quiesced after the last tick and is still in the list.
func (t *ticker) awaken(g *Group) {
	if g.Replica == nil || !t.groups.clustered() {
		return
	}
	if !g.awake {
		g.awake = true
		t.awake = append(t.awake, g)
	}
	g.Replica.Wake(t.groups)
}

// tick drives elections, heartbeats, membership changes and failure detection.
func (t *ticker) tick() {
	t.ticks++
	t.pingPeers()
	t.groups.checkClock()
	// Swap the lists: ticking one group can wake others.
	awake := t.awake
	t.awake = t.awakeSpare[:0]
	for _, g := range awake {
		g.awake = false
		if t.groups.byID[g.ID] != g || g.Replica == nil {
			continue
		}
		g.Replica.Tick(t.groups)
		if (t.ticks+uint64(g.ID))%uint64(t.groups.config.ElectionTicks) == 0 {
			t.askLeader(g)
		}
		t.campaign(g)
		if g.Replica == nil {
			continue
		}
		t.groups.placement.Reconcile(g.ID)
		if !t.tryQuiesce(g) && !g.awake {
			g.awake = true
			t.awake = append(t.awake, g)
		}
	}
	clear(awake)
	t.awakeSpare = awake[:0]
	t.groups.placement.Tick()
	t.handOverAll()
	t.groups.lifecycle.rejoinCatalog()
	t.groups.repairs.Tick()
	t.groups.lifecycle.becomeCurrent()
	t.groups.transfers.Tick()
	t.groups.usage.broadcastUsage()
	t.armTicks()
}

// tryQuiesce reports whether the group needs no more ticks. The leader quiesces a group once it has been idle for a while and all followers have
// caught up.
func (t *ticker) tryQuiesce(g *Group) bool {
	if g.Replica.Quiesced() {
		return true
	}
	if !g.Leads() || !t.groups.placement.Settled(g.ID) {
		return false
	}
	if len(g.Replica.Members()) == 1 {
		return true // no followers, so no heartbeats
	}
	if t.groups.now.Mono-g.lastActive < quiesceAfterTicks*t.groups.config.TickNanos || !g.Replica.CanQuiesce() || !t.hasQuorum(g) {
		return false
	}
	g.Replica.Quiesce(t.groups)
	return g.Replica.Quiesced()
}

// pingPeers pings the other servers and detects unresponsive ones.
func (t *ticker) pingPeers() {
	patience := t.groups.config.electionNanos()
	for _, p := range t.groups.peers.All() {
		t.groups.peers.Ping(p, t.groups.now.Mono, patience, len(t.awake) > 0)
		if p.FallsSilent(t.groups.now.Mono, patience) {
			t.wakeGroupsOn(p.ID)
		}
	}
}

// wakeGroupsOn wakes the groups with a member on an unresponsive server, since they may need a new leader.
func (t *ticker) wakeGroupsOn(id ident.Server) {
	for _, g := range t.groups.order {
		if slices.ContainsFunc(g.Replica.Members(), func(m replica.Member) bool { return m.Server == id }) {
			t.awaken(g)
		}
	}
}

// addBeat queues a heartbeat or heartbeat response for a server.
func (t *ticker) addBeat(to ident.Server, b *raftwire.Beat) {
	beats := t.groups.peers.Beats(to)
	*beats = raftwire.AppendBeat(*beats, b)
}

// beatsFrom handles a frame of coalesced heartbeats.
func (t *ticker) beatsFrom(p *peers.Peer, payload []byte) error {
	payload = append([]byte(nil), payload...) // Raft retains heartbeat contexts
	var b raftwire.Beat
	for len(payload) > 0 {
		var err error
		if payload, err = raftwire.NextBeat(payload, &b); err != nil {
			return err
		}
		g := t.groups.byID[b.Group]
		if g == nil || g.Replica == nil || t.groups.transfers.Holds(g.ID) || b.To != g.Replica.ID() {
			continue
		}
		g.Replica.ReceiveBeat(p.ID, &b, t.groups)
		t.groups.lifecycle.noteForgotten(g)
		if !g.Replica.Quiesced() {
			t.awaken(g)
		}
	}
	return nil
}
