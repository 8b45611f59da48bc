// Package verdict judges what the clients of a simulation saw.
//
// The packages below linearizability check streams, consumers and watches. This package adds the rules that need more than a history. Every
// rule is sound: it reports only behaviour that no correct server could show. Equal observations give equal verdicts, in a fixed order.
package verdict

import (
	"fmt"
	"slices"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

var sprintf = fmt.Sprintf

// Finding is an observed violation.
type Finding struct {
	// Class is the rule that is broken.
	Class string
	// Detail names the numbers.
	Detail string
	// At is the virtual time of the observation; 0 when there is none.
	At int64
	// HTML is Porcupine's picture of the history, when there is one.
	HTML []byte
}

// defaultWindowMillis is the duplicate window of streams that do not set one.
const defaultWindowMillis = 120_000

// restMillis is how long a run may go on after its faults have ended; ids may be forgotten within that time too.
const restMillis = 200_000

// Judge returns all violations but those that Scenarios finds. It notes the verdicts on histories in o.
func Judge(p *plan.Plan, o *workload.Observations) []Finding {
	if _, _, any := p.Forgiven(); any {
		return blackout(p, o)
	}
	var found, ofWatches []Finding
	for i := range p.Streams {
		h, final := plannedHistory(p, o, i), o.Finals[i]
		ofWatches = append(ofWatches, h.checkWatches(o, i)...)
		if !served(final) {
			broken, _, _ := h.CheckConsumers()
			found = append(found, findingsOf(broken)...)
			continue // The server says that it does not serve the stream; the caller decides whether it may.
		}
		found = append(found, h.decide(o)...)
		if f := counted(p, i, final); f != nil {
			found = append(found, *f)
		}
		found = append(found, limits(p, o, i)...)
	}
	for i := range p.Consumers {
		found = append(found, postponed(p, o, i)...)
	}
	found = append(found, descriptions(p, o)...)
	for i := range p.Mirrors {
		found = append(found, mirror(p, o, i)...)
	}
	for _, b := range o.Rebirths {
		found = append(found, recreated(b)...)
	}
	for _, w := range o.Wrong {
		found = append(found, Finding{Class: w.Class, At: w.At, Detail: w.Detail})
	}
	found = append(found, views(p, o)...)
	return searchesLast(append(found, ofWatches...))
}

// searchesLast moves Porcupine's findings to the end. The first finding names the failure, and any other says more about the cause.
func searchesLast(found []Finding) []Finding {
	ofSearch := func(f Finding) bool { return f.Class == string(check.NoOrder) || f.Class == string(check.NoVerdict) }
	searches := slices.DeleteFunc(slices.Clone(found), func(f Finding) bool { return !ofSearch(f) })
	return append(slices.DeleteFunc(found, ofSearch), searches...)
}

// served reports whether a stream could be read back.
func served(final *workload.Final) bool { return final != nil && final.Down == "" }

// readable reports whether every message of a stream could be read back.
func readable(final *workload.Final) bool { return served(final) && len(final.Unread) == 0 }

// lossesFirst moves the lost messages to the front. A loss also makes the history not linearizable, but says more about what has happened.
func lossesFirst(violations []check.Violation) []check.Violation {
	isLoss := func(v check.Violation) bool { return v.Class == check.Lost }
	losses := slices.DeleteFunc(slices.Clone(violations), func(v check.Violation) bool { return !isLoss(v) })
	return append(losses, slices.DeleteFunc(violations, isLoss)...)
}

// Rules returns the history checker's parameters for a stream of the plan.
func Rules(p *plan.Plan, stream int) *check.Rules {
	s := &p.Streams[stream]
	window := s.WindowMillis
	if window == 0 {
		window = defaultWindowMillis
		if s.MaxAgeMillis != 0 {
			window = min(window, s.MaxAgeMillis)
		}
	}
	// Clients repeat a message only while there are faults, and shortly after. The default window is ample for that.
	clocks, end := plan.ClocksOf(p), (p.HealMillis+restMillis)*1_000_000
	shortened := window != defaultWindowMillis && window < p.HealMillis+restMillis
	forgets := shortened || clocks.MayHavePassed(window*1_000_000, p.HealMillis*1_000_000)
	// The checker measures the window between timestamps.
	setback := clocks.Setback(end)
	discard := models.DiscardOld
	if s.KV {
		discard = models.DiscardNew
	}
	return &check.Rules{
		Name: s.Name, MaxMsgs: s.MaxMsgs, MaxMsgsPerSubject: s.MaxMsgsPerSubject,
		Vanishes: s.MaxBytes != 0 || s.MaxAgeMillis != 0, MaxAge: s.MaxAgeMillis * 1_000_000, MaxBytes: int64(s.MaxBytes),
		Window: window*1_000_000 - setback, Forgets: forgets, Complete: true, Discard: discard,

		// After a clock was set back, the newer message of a subject may expire first, so that a publish is stored although it expects the
		// older one. The server would have to keep the newer message until the older one has expired.
		ExpiresOutOfOrder: s.MaxAgeMillis != 0 && s.MaxMsgsPerSubject <= 1 && setback > 0,
	}
}

// counted compares the number of messages in the stream's state with a recount.
func counted(p *plan.Plan, stream int, final *workload.Final) *Finding {
	s := &p.Streams[stream]
	read := uint64(len(final.Messages) + len(final.Unread))
	if expiredMeanwhile := s.MaxAgeMillis != 0 && read < final.Count; read == final.Count || expiredMeanwhile {
		return nil
	}
	return &Finding{Class: "miscounted", Detail: sprintf("%s: the state counts %d messages, %d can be read",
		s.Name, final.Count, len(final.Messages))}
}

// writers maps the sequences of a stream to the IDs of the publishes that wrote them, where known.
func writers(p *plan.Plan, o *workload.Observations, stream int) map[uint64]uint64 {
	known := map[uint64]uint64{}
	name := p.Streams[stream].Name
	for i := range o.History.Records {
		r := &o.History.Records[i]
		if r.Stream != name || r.Outcome != history.OK {
			continue
		}
		if r.Kind == history.Publish && !r.Duplicate {
			known[r.Seq] = r.ID
		}
	}
	if f := o.Finals[stream]; f != nil {
		for i := range f.Messages {
			known[f.Messages[i].Seq] = f.Messages[i].Value
		}
	}
	return known
}
