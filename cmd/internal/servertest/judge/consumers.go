package judge

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/narrate"
	"weir/sim/plan"
	"weir/sim/verdict"
	"weir/sim/workload"
	"weir/sim/world"
)

// Durables describes the pull consumers of one stream as a plan of the simulator does.
type Durables struct {
	Stream    plan.Stream
	Consumers []plan.Consumer
	// Drained names those that have reported, after the last publish, that nothing is left.
	Drained []string
	// SameClock says that the servers use this machine's clock. The times of redeliveries are then compared with the timestamps of
	// messages. Otherwise the Consumers must have no ack wait.
	SameClock bool
	// AckWait is a time for which, by the clients' clock, no consumer may deliver a message again. It must be 0 if clients send NAKs.
	AckWait time.Duration
}

// checkDurables applies the simulator's judge of consumers.
func (s *stream) checkDurables(d *Durables) {
	seen := Observations(s.ops, d.Consumers)
	for i := range seen.Deliveries {
		storedAt := int64(0)
		if d.SameClock {
			storedAt = seen.Deliveries[i].Time - s.verdict.base.UnixNano()
		}
		seen.Deliveries[i].Time = world.Epoch + storedAt // That judge takes time 0 for the epoch.
	}

	seen.Finals = []*workload.Final{nil}
	if s.final != nil {
		seen.Finals[0] = &workload.Final{Final: s.final.Final, First: s.final.First, Count: s.final.Count}
	}

	seen.Consumers = make([]*workload.ConsumerState, len(d.Consumers))
	for _, state := range seen.States {
		if slices.Contains(d.Drained, d.Consumers[state.Consumer].Name) {
			seen.Consumers[state.Consumer] = &state
		}
	}

	for _, f := range verdict.Consumers(&plan.Plan{Streams: []plan.Stream{d.Stream}, Consumers: d.Consumers}, seen) {
		s.fail(f.Class, f.At, "%s", f.Detail)
	}
}

// publishes returns the publishes that were not refused, by ID.
func (s *stream) publishes() map[uint64]*record.Op {
	byID := map[uint64]*record.Op{}
	for _, op := range s.ops {
		if op.Kind == history.Publish && op.Outcome != history.Rejected {
			byID[op.ID] = op
		}
	}
	return byID
}

// checkSubscriber checks that a consumer got every acknowledged message at least once, and nothing that was not published. It goes by
// payloads, so it also serves for MQTT, which shows no sequences.
func (s *stream) checkSubscriber(name string) {
	publishes := s.publishes()
	received := map[uint64]bool{}
	for _, op := range s.ops {
		if op.Kind != history.Deliver || op.Consumer != name {
			continue
		}
		if writer := publishes[op.Value]; writer != nil && writer.Subject == op.Subject {
			received[op.Value] = true
		} else {
			s.fail(string(check.Invented), op.Return, "%s got a message that was never published on %s", name, op.Subject)
		}
	}

	for _, op := range s.ops {
		if acknowledged(op) && !received[op.ID] {
			s.fail("lost delivery", op.Return, "publish #%d on %s was acknowledged to %s, and never reached %s",
				op.ID, op.Subject, narrate.Who(&op.Op), name)
		}
	}
}

// checkWatches checks those of the watches that read this stream.
func (s *stream) checkWatches(watches []*record.Watch) {
	writers := sync.OnceValue(s.writers)
	for _, w := range watches {
		if w.Stream == s.name {
			s.checkWatch(w, writers())
		}
	}
}

// writers maps sequences to the publishes that are known to have written them.
func (s *stream) writers() map[uint64]*record.Op {
	bySeq := map[uint64]*record.Op{}
	for _, op := range s.ops {
		if acknowledged(op) {
			bySeq[op.Seq] = op
		}
	}

	if s.final != nil {
		publishes := s.publishes()
		for _, m := range s.final.Messages {
			bySeq[m.Seq] = cmp.Or(publishes[m.Value], bySeq[m.Seq])
		}
	}
	return bySeq
}

// checkWatch checks that the updates of a watch ascend, match the writes, and skip no message that is still stored at the end.
func (s *stream) checkWatch(w *record.Watch, writers map[uint64]*record.Op) {
	const class = "watch"
	seen := map[uint64]bool{}
	var last uint64
	for _, u := range w.Updates() {
		if u.Seq <= last || u.Seq < w.From {
			s.fail(class, u.At, "%s got sequence %d after %d; it was to begin at %d", w.Name, u.Seq, last, w.From)
		}
		last = max(last, u.Seq)
		seen[u.Seq] = true

		writer := writers[u.Seq]
		if writer == nil {
			continue
		}
		want := writer.ID
		if writer.DeletesKey {
			want = 0
		}
		if u.Subject != writer.Subject || u.Value != want {
			s.fail(class, u.At, "%s got sequence %d on %s with the value #%d; #%d wrote it on %s",
				w.Name, u.Seq, u.Subject, u.Value, writer.ID, writer.Subject)
		}
	}

	if s.final == nil {
		return
	}
	for _, m := range s.final.Messages {
		if m.Seq >= w.From && m.Seq < last && !seen[m.Seq] {
			s.fail(class, 0, "%s skipped sequence %d on %s, which is there; the last one seen is %d", w.Name, m.Seq, m.Subject, last)
			return
		}
	}
}
