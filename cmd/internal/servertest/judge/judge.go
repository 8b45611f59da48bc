// Package judge decides whether what the clients of real servers have recorded, and what was read back afterwards, could have come from
// correct servers. It is the judge of weir check, weir drill and weir torture.
//
// The checkers are those of the simulator. This package applies each where it is sound: linearizability/witness to any history,
// linearizability/check to a complete one, and sim/verdict to durable consumers. It adds rules for buckets, watches, subscribers and copies.
package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/linearizability/narrate"
	"weir/linearizability/witness"
)

// Evidence is all that is known after a run. The clients must have stopped.
type Evidence struct {
	Log *record.Log
	// Finals are the read-backs by stream. A stream without one is not checked for lost messages; the caller reports why it has none.
	Finals map[string]*record.Final
	// Drained names the work queues whose consumer has reported that nothing is left.
	Drained []string
	// Subscribers names, by stream, the consumers that must have got every acknowledged message.
	Subscribers map[string][]string
	// Durables are consumers to be judged by the rules of the simulator, or nil.
	Durables *Durables
	// Search asks for every opinion, however long it takes: Porcupine searches each stream too, and draws what it cannot order.
	Search bool
}

// Violation is one broken promise.
type Violation struct {
	// Class is the rule that is broken.
	Class string
	// At is the time of the log at which it showed; 0 if there is no such time.
	At int64
	// HTML is Porcupine's picture of the history, if there is one.
	HTML []byte

	// A violation has either a proof or a detail.
	proof  []*witness.Op
	detail string
}

// Detail says what is wrong, without a full stop.
func (v *Violation) Detail() string {
	if v.proof == nil {
		return v.detail
	}
	return narrate.Sentence(v.finding())
}

func (v *Violation) finding() witness.Finding {
	return witness.Finding{Class: witness.Class(v.Class), Proof: v.proof}
}

// Verdict is the result of Decide.
type Verdict struct {
	// Violations is empty if nothing is wrong.
	Violations []Violation
	// Intact counts the acknowledged messages that were read back with their payload.
	Intact int
	// Undecided counts the searches that were too long for Porcupine. The exact checker has judged those histories as well.
	Undecided int

	base time.Time
}

// Decide judges all streams of the log.
func Decide(e Evidence) *Verdict {
	v := &Verdict{base: e.Log.Base}
	byStream := e.Log.ByStream()

	for _, name := range slices.Sorted(maps.Keys(byStream)) {
		s := &stream{verdict: v, name: name, ops: byStream[name], rules: e.Log.Rules(name), final: e.Finals[name]}
		s.judge(&e)
	}
	return v
}

// stream is one stream while it is judged.
type stream struct {
	verdict *Verdict
	name    string
	ops     []*record.Op
	rules   record.Rules
	final   *record.Final // nil if it was not read back
}

func (s *stream) judge(e *Evidence) {
	proven := s.findProofs(slices.Contains(e.Drained, s.name))
	if e.Log.Partial {
		return
	}

	if s.final != nil && s.rules.Retention != witness.DropsAny {
		s.countMessages()
		// After a proof, the other checkers would mostly say the same less clearly.
		if s.complete() && (!proven || e.Search) {
			s.checkWhole(e)
		}
	}

	s.checkCreates()
	s.checkWatches(e.Log.Watches())
	for _, name := range e.Subscribers[s.name] {
		s.checkSubscriber(name)
	}
	if e.Durables != nil && e.Durables.Stream.Name == s.name {
		s.checkDurables(e.Durables)
	}
}

func (s *stream) fail(class string, at int64, format string, args ...any) {
	s.add(Violation{Class: class, At: at, detail: s.name + ": " + fmt.Sprintf(format, args...)})
}

func (s *stream) add(v Violation) {
	if v.At == history.Never {
		v.At = 0
	}
	s.verdict.Violations = append(s.verdict.Violations, v)
}
