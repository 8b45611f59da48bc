package invariant

import (
	"bytes"

	"weir/spec/ident"
)

// Leadership must not bounce. Faults and restarts give a server a few reasons to hand a group over, but not handoversEach within
// handoverElections election units.
const (
	handoversEach     = 8
	handoverElections = 20
)

// handovers counts how often the leaders of a group have made way.
type handovers struct {
	asked   int   // those that a request for a step-down can explain
	unasked int   // the others, from since on
	since   int64 // virtual time
}

// ClientSent notes the requests for a step-down among the bytes of a client. Each excuses one handover of every group.
func (ch *Checker) ClientSent(data []byte) {
	ch.elections.stepDowns += bytes.Count(data, []byte(".LEADER.STEPDOWN"))
}

// handedOver checks that the leaders of a group do not keep making way.
func (ch *Checker) handedOver(group ident.Group) {
	h, now := ch.elections.handovers[group], ch.world.Now()
	switch {
	case h.asked < ch.elections.stepDowns:
		h.asked++
	case now-h.since > handoverElections*ch.electionUnit():
		h.unasked, h.since = 1, now
	default:
		h.unasked++
	}
	ch.elections.handovers[group] = h

	if h.unasked > handoversEach*len(ch.machines) {
		ch.Violate("leader-bounces", "the leadership of group %d was handed over %d times in %d ms, though nobody asked for that",
			group, h.unasked, (now-h.since)/1_000_000)
	}
}
