package failover

import (
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// The strikes, which are what can happen to a leader.
const (
	stepDown = iota
	breakRoute
	breakRoutes
	// The strikes from here on take the server away for a time.
	kill
	stop
	pause
	cutOff
)

// strikeLeaders strikes the leader, and in half of the rounds the next one too. It returns once the stream has a leader again.
func (r *round) strikeLeaders() {
	// The servers keep an ack for only about a tenth of a second, so a strike at a random time seldom finds one from before a reset.
	if !r.cold && r.rand.Chance(500) {
		since := r.Now()
		r.await(time.Second, func() bool { return r.restartedAt > since })
	} else if !r.cold {
		// For the same reason, a strike would seldom find a NAK that is applied, and that its server repeats.
		r.postponeUntil = r.Now() + r.millis(100, 250)
		r.pass(r.postponeUntil - r.Now())
	}
	struck, leadsOn := r.strikeLeader()

	if r.rand.Chance(500) {
		if !leadsOn {
			r.await(3*time.Second, func() bool { return r.ofStream.leader >= 0 && r.ofStream.leader != struck })
		}
		r.pass(r.millis(0, keyed.Pick(r.rand, 10, 60, 800)))
		r.strikeLeader()
	}

	r.pass(4 * tick)
	r.await(patience, func() bool { return r.ofStream.leader >= 0 && r.isUp(r.ofStream.leader) })
}

// strikeLeader strikes the present leader, if there is one. It returns that server, and whether it is likely to stay the leader.
func (r *round) strikeLeader() (leader int, leadsOn bool) {
	leader = r.ofStream.leader
	if leader < 0 || !r.isUp(leader) {
		return leader, true
	}

	s := keyed.Pick(r.rand, kill, kill, kill, stop, pause, cutOff, breakRoute, breakRoutes, stepDown, stepDown)
	if s >= kill && !r.canSpareServer() {
		s = keyed.Pick(r.rand, breakRoute, stepDown)
	}

	lasts := r.millis(200, 3000)
	fault := plan.Fault{Nodes: 1 << leader, DurMillis: lasts.Milliseconds()}
	switch s {
	case stepDown:
		r.clients[leader].conn.RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN."+r.stream, nil, ignore)
	case breakRoute:
		r.Hub.BreakRoute(leader, (leader+r.rand.Between(1, r.Hub.Machines()-1))%r.Hub.Machines())
	case breakRoutes:
		r.Hub.BreakRoutes(leader)
	case kill:
		fault.Kind = plan.FaultCrash
		fault.Disk = keyed.Pick(r.rand, memfs.KeepAll, memfs.LoseAll).String()
	case stop:
		fault.Kind = plan.FaultStop
	case pause:
		fault.Kind = plan.FaultPause
	case cutOff:
		fault.Kind = plan.FaultPartition
		fault.On = keyed.Pick(r.rand, plan.ShapeBoth, plan.ShapeBoth, plan.ShapeOut)
		fault.Hold = r.rand.Chance(500)
	}

	if s >= kill {
		r.Hub.Inject(fault)
		r.isolatedUntil[leader] = r.Now() + lasts
	}
	return leader, s == breakRoute || s == breakRoutes
}

// canSpareServer reports whether the stream and the catalog keep their majorities without one more server.
func (r *round) canSpareServer() bool {
	away := 1
	for server := range r.Hub.Machines() {
		if !r.isUp(server) {
			away++
		}
	}
	return away <= (r.replicas-1)/2
}
