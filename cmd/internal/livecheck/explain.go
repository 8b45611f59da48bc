package livecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// clockLayout is the layout of times of day.
const clockLayout = "15:04:05.000"

// examplesMax bounds the violations of one class that are explained.
const examplesMax = 3

// Explanation is all violations of one class.
type Explanation struct {
	// Class names the kind of violation, and Count is how often it occurred.
	Class string
	Count int
	// Examples are the clearest of them.
	Examples []Example
}

// Example is one violation.
type Example struct {
	// Sentence says what is wrong.
	Sentence string
	// Steps are the operations that prove it. The offending one is the last.
	Steps []Step
}

// Step is one operation of a proof.
type Step struct {
	// Call and Return are when it began and ended.
	Call, Return time.Time
	// Who names the client and its server, What the request and its result.
	Who, What string
}

// explain explains findings, grouped by class. base is time 0 of their history.
func explain(findings []witness.Finding, base time.Time) []Explanation {
	// The clearest proof is short, and has a wide gap between its operations.
	clearest := slices.SortedStableFunc(slices.Values(findings), func(a, b witness.Finding) int {
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(len(a.Proof), len(b.Proof)), cmp.Compare(gap(b), gap(a)))
	})
	var groups []Explanation
	for _, f := range clearest {
		if len(groups) == 0 || groups[len(groups)-1].Class != string(f.Class) {
			groups = append(groups, Explanation{Class: string(f.Class)})
		}
		g := &groups[len(groups)-1]
		if g.Count++; g.Count > examplesMax {
			continue
		}
		var e Example
		for _, op := range f.Proof {
			e.Steps = append(e.Steps, Step{base.Add(time.Duration(op.Call)), base.Add(time.Duration(op.Return)), who(op), what(op)})
		}
		e.Sentence = fmt.Sprintf("At %s %s.", e.Steps[len(e.Steps)-1].Return.Format(clockLayout), sentence(f))
		g.Examples = append(g.Examples, e)
	}
	return groups
}

// String formats the group for a terminal.
func (g Explanation) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s (%d):\n", g.Class, g.Count)
	for _, e := range g.Examples {
		fmt.Fprintf(&text, "  %s\n", e.Sentence)
		for _, s := range e.Steps {
			fmt.Fprintf(&text, "      %s  %s: %s\n", s.Interval(), s.Who, s.What)
		}
	}
	return text.String()
}

// Interval formats the times of the step to the microsecond.
func (s Step) Interval() string {
	return s.Call.Format(clockLayout+"000") + " to " + s.Return.Format(clockLayout+"000")
}

// gap returns the time between the last two operations of a proof.
func gap(f witness.Finding) time.Duration {
	n := len(f.Proof)
	if n < 2 {
		return 0
	}
	d := time.Duration(f.Proof[n-1].Call - f.Proof[n-2].Return)
	if d > 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Microsecond)
}

func sentence(f witness.Finding) string {
	first, last := f.Proof[0], f.Proof[len(f.Proof)-1]
	did := who(last) + " " + what(last)
	switch f.Class {
	case witness.Lost:
		return did + ". The message was acknowledged, and it is gone"
	case witness.Dropped:
		return did + ". The queue has no work left, but no worker ever acknowledged this message"
	case witness.FloorAhead:
		return fmt.Sprintf("%s, but no worker had acknowledged message %d", did, first.Seq)
	case witness.Conflict:
		return fmt.Sprintf("%s, but a different %s", did, shown(first))
	case witness.Overwritten:
		return fmt.Sprintf("%s. It should have been refused: %s, and comes in between", did, shown(first))
	case witness.Duplicated:
		return fmt.Sprintf("%s, although %s with the same id within the duplicate window", did, shown(first))
	case witness.Redelivered:
		return fmt.Sprintf("%s. It asked %v after the ack of that message had been confirmed to client %d", did, gap(f), f.Proof[1].Client)
	case witness.Recounted:
		return fmt.Sprintf("%s, although %s with the same delivery count", did, shown(first))
	}
	text := fmt.Sprintf("%s, %v after %s", did, gap(f), shown(f.Proof[len(f.Proof)-2]))
	if len(f.Proof) == 3 {
		text += fmt.Sprintf(". So message %d of %s was stored by then", first.Seq, place(first))
	}
	return text
}

// shown says how an operation showed that its sequence exists.
func shown(op *witness.Op) string {
	how := "read by"
	switch op.Kind {
	case history.Publish:
		how = "acknowledged to"
	case history.Deliver:
		how = "delivered to"
	case history.Info:
		how = "reported to"
	}
	return fmt.Sprintf("message %d had been %s client %d", op.Seq, how, op.Client)
}

func who(op *witness.Op) string { return fmt.Sprintf("client %d (through %s)", op.Client, op.Server) }

func what(op *witness.Op) string {
	result := "nothing"
	if op.Seq != 0 {
		result = fmt.Sprint("message ", op.Seq)
	}
	switch op.Kind {
	case history.GetLast:
		return fmt.Sprintf("read %s and saw %s", place(op), result)
	case history.GetSeq:
		return fmt.Sprintf("read sequence %d of stream %s and saw %s", op.At, op.Stream, result)
	case history.Info:
		return fmt.Sprintf("was told that stream %s ends at sequence %d", op.Stream, op.Seq)
	case history.Deliver:
		return fmt.Sprintf("got %s from consumer %s as delivery %d", result, op.Consumer, op.Attempt)
	case history.ConsumerInfo:
		return fmt.Sprintf("was told that consumer %s has acks for all messages up to %d", op.Consumer, op.At)
	case history.Ack:
		return fmt.Sprintf("acknowledged message %d and got a confirmation", op.At)
	}
	request := place(op)
	if op.MsgID != "" {
		request += fmt.Sprintf(" with id %q", op.MsgID)
	}
	if expected := cmp.Or(op.ExpectSubject, op.ExpectLast); expected.Set {
		request += fmt.Sprintf(" expecting sequence %d", expected.Seq)
	}
	if op.Outcome == history.Rejected {
		return fmt.Sprintf("tried to write %s and was told that the last sequence is %d", request, op.Seq)
	}
	return fmt.Sprintf("wrote %s as %s", request, result)
}

// place names the key or subject of an operation.
func place(op *witness.Op) string {
	bucket := strings.TrimPrefix(op.Stream, "KV_")
	if key, ok := strings.CutPrefix(op.Subject, "$KV."+bucket+"."); ok {
		return fmt.Sprintf("key %s of bucket %s", key, bucket)
	}
	return cmp.Or(op.Subject, "to stream "+op.Stream)
}
