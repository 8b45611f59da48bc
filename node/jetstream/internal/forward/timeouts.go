package forward

import (
	"weir/node/internal/peers"
	"weir/spec/ident"
)

// A publish that is known not to be stored can be sent again. But its client may have timed out meanwhile, and written a newer value through
// another server. The second attempt would then overwrite that value. So a publish is refused instead if it has waited for longer than
// clients do.
//
// The time that a publish spends behind others at a slow leader, or on a slow route, does not count. A client that sends faster than the
// stream stores, as in an upload, waits for as long as that takes. Each queue therefore has a clock that runs only while its leader is slow.

// clientTimeoutNanos is how long client libraries wait for a PubAck by default.
const clientTimeoutNanos = int64(5e9)

// standstillNanos is the time between two Ticks from which this server is taken to have been paused.
const standstillNanos = int64(1e9)

// slowClock measures for how long the leaders of a group have been slow. The zero value is ready to use.
type slowClock struct {
	// nanos is the sum of those times, up to measuredUntil.
	nanos, measuredUntil int64
	tickedAt             int64
}

// receivedAt returns when the message came from its client.
func (m *Message) receivedAt() int64 { return m.Until - RelayWaitNanos }

// tickSlowClock advances the slow clock of a queue. It may be called more than once in a Tick.
func (r *Relay) tickSlowClock(now int64, l *queue) {
	c := &l.slow
	// A server that wakes up finds old frames in its sockets. They do not show that the leader was within reach all the time.
	stoodStill := now-c.tickedAt > standstillNanos
	c.tickedAt = now

	server := r.slowServer(l)
	if server == 0 || stoodStill {
		c.measuredUntil = now
		return
	}

	// A server counts as alive for a while after its last frame. That time may be the beginning of an outage.
	if heard := r.env.Heard(server); heard > c.measuredUntil {
		c.nanos += heard - c.measuredUntil
		c.measuredUntil = heard
	}
}

// slowServer returns the server that the messages of a queue wait for, if that server is alive and has a backlog. Otherwise it returns 0.
func (r *Relay) slowServer(l *queue) ident.Server {
	switch {
	case l.asked != 0 && r.env.Alive(l.asked):
		return l.asked // its report may have to wait for its backlog
	case l.last == 0 || !r.env.Alive(l.last):
		return 0
	case l.phase == paced || l.window.probing() || r.env.Backlogged(l.last):
		return l.last
	}
	return 0
}

// estimateSlowTime sets slowBefore for a message that has come back without a copy, such as one that this server has accepted as leader. The
// slow clock has not followed that message. So its wait so far is put down to a backlog, unless this server has been paused or cut off
// meanwhile.
func (r *Relay) estimateSlowTime(now int64, group ident.Group, l *queue, m *Message) {
	m.slowBefore = l.slow.nanos
	if r.env.ConnectedSince(group) <= m.receivedAt() {
		m.slowBefore -= now - m.receivedAt()
	}
}

// timedOut reports whether m is the second attempt of a publish whose client has given up by now.
func (r *Relay) timedOut(group ident.Group, l *queue, m *Message) bool {
	// A publisher that gets no PubAck does not time out. It would not learn of a refusal either.
	if !m.cameBack || !m.awaitsPubAck() {
		return false
	}
	slowNanos := l.slow.nanos - m.slowBefore
	waitedNanos := r.env.Now() - m.receivedAt() - slowNanos
	return waitedNanos > clientTimeoutNanos && r.env.SendsPubAcks(group)
}

// ConnectedSince implements relayEnv. A partition that outlasts a client's timeout also ends the sessions between the servers.
func (fw *Forwarder) ConnectedSince(id ident.Group) int64 {
	sessions := fw.Peers.All()
	if leader := fw.Peers.Get(fw.Leader(id)); leader != nil {
		sessions = []*peers.Peer{leader}
	}

	oldest := fw.Step.Mono
	for _, p := range sessions {
		oldest = min(oldest, p.BeganNanos)
	}
	return max(oldest, fw.Step.ResumedAt)
}

// SendsPubAcks implements relayEnv. A server without JetStream does not know the stream's configuration, and assumes the default.
func (fw *Forwarder) SendsPubAcks(id ident.Group) bool {
	g := fw.Groups.Get(id)
	return g == nil || g.Entry == nil || !g.Entry.Config.NoAck
}
