package application

import (
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/question"
)

// A client that publishes once a second has a request under way for a few thousandths of the time. So a fault would hardly ever meet a
// request, and an unsafe retry would look safe. Odd seeds therefore send a request early, so that it is under way when the next fault
// strikes. The faults keep their times, and the other requests keep their pace unless the early one fails.

// extraBytesShare is a connection's share of the payloads that a run may add in order to meet its faults.
const extraBytesShare = question.PayloadBytesMax / question.ConnectionsMax

// aims reports whether the run times requests to meet its faults.
func (r *run) aims() bool { return r.Plan.Seed%2 == 1 && len(r.q.Faults) > 0 }

// firstServer draws the server of a client that may connect to any. Servers hide most faults of other servers from their clients, so every
// second run that aims chooses a likely target of one of its faults.
func (r *run) firstServer(draws *keyed.Rand) int {
	anywhere := draws.Below(r.q.Servers)
	if !r.aims() || r.Plan.Seed%4 != 1 {
		return anywhere
	}

	f := keyed.Pick(draws, r.q.Faults...)
	if f.Kind == question.KillWorkers {
		return anywhere
	}
	targets := r.resolve(r.streams[r.q.StreamOf(&f)], keyed.Pick(draws, f.Targets...), nil, r.targetDraws(&f))
	if len(targets) != 1 {
		return anywhere
	}
	return targets[0]
}

// aim returns when to send the request that is due next.
func (s *sender) aim() time.Duration {
	f := s.nextFault()
	if !s.r.aims() || f == nil || s.extraBytes >= extraBytesShare {
		return s.due
	}
	early := max(f.At-s.headStart(f), s.r.now(), s.g.Start)
	if early > s.due {
		return s.due
	}
	s.aimedAt = f.At
	return early
}

// nextFault returns the first fault that a request of the sender has yet to meet, or nil.
func (s *sender) nextFault() (next *question.Fault) {
	for i := range s.r.q.Faults {
		f := &s.r.q.Faults[i]
		ahead := f.At > max(s.r.now(), s.g.Start, s.aimedAt)
		concerns := f.Kind != question.KillWorkers || f.Stream == s.g.Stream
		if ahead && concerns && (next == nil || f.At < next.At) {
			next = f
		}
	}
	return next
}

// headStart draws how long before a fault the request is sent, and so at which stage the fault meets it.
func (s *sender) headStart(f *question.Fault) time.Duration {
	draws := s.r.World.Key().Rand("stage "+s.name, uint64(f.At))
	// One slow request is no guide, because it may have waited for an election.
	lasts := min(s.latencies[0], s.latencies[1])

	// A message also has later stages: its delivery, which takes about as long as its publish, and the work on it.
	consumers := s.g.stream.consumers
	if len(consumers) > 0 && (f.Kind == question.KillWorkers || draws.Chance(333)) {
		work := consumers[draws.Below(len(consumers))].Work
		return lasts + (lasts+work)*time.Duration(draws.Below(1000))/1000
	}
	return lasts * time.Duration(draws.Between(1, 1000)) / 1000
}

// underWay reports whether a client waits for the answer to a request, or works on a message.
func (r *run) underWay() bool {
	busy := func(g *group) bool { return g.consumer != nil && g.consumer.busy > 0 }
	return r.calling > 0 || slices.ContainsFunc(r.groups, busy)
}
