package check

import (
	"cmp"
	"fmt"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/internal/search"
	"weir/linearizability/models"
)

// Verdict says whether a history is linearizable.
type Verdict string

// The closed set of verdicts.
const (
	// Linearizable: Porcupine has found an order, and no rule is broken.
	Linearizable Verdict = "linearizable"
	// Violated: there is no order, or a rule is broken.
	Violated Verdict = "not linearizable"
	// Undecided: no rule is broken, but the search ran out of its budget, or the model does not cover the history.
	Undecided Verdict = "undecided"
)

// The default budget of a search. The steps take a few seconds.
const (
	DefaultSteps = 300_000_000
	DefaultBytes = 384 << 20
)

// stepsPerOperation is what each operation adds to DefaultSteps. An operation that overlaps no other needs less than half of that.
const stepsPerOperation = 1000

// Options say how to search. The zero value is the default budget.
type Options struct {
	// Steps and Bytes bound the work and the memory of the search. Both are counted and not measured, so that a verdict is the same on
	// every machine. Bytes is for what the search keeps in order to backtrack, and not for the history itself.
	Steps, Bytes int
	// Picture asks for Result.HTML even if the history has no violation. The picture of a NoOrder violation then does not repeat
	// Result.HTML, but shows only the operation in question and the last writes before it.
	Picture bool
}

// Result is the decision on one history.
type Result struct {
	// Stream is the name of the stream.
	Stream  string
	Verdict Verdict
	// Violations are the reasons for the verdict Violated, and Reason is the one for Undecided.
	Violations []Violation
	Reason     string
	// NotSearched says that the model does not cover the history.
	NotSearched bool
	// Unchecked has a clause for each thing that a verdict other than Violated should cover and does not. It ends with what to change.
	// A history has passed only if it is Linearizable and this list is empty.
	Unchecked []string
	// Remarks has a clause for each further question that the history does not ask, because it leaves out optional fields.
	Remarks []string
	// HTML is Porcupine's picture, or nil. Of a long history it shows the part where the search got stuck, or else the end.
	HTML []byte
}

// String returns the verdict with the reason why it is open, if it is.
func (r Result) String() string {
	switch {
	case r.Verdict != Undecided:
		return string(r.Verdict)
	case r.NotSearched:
		return "not searched, because " + r.Reason
	default:
		return "undecided, because " + r.Reason
	}
}

// Decide decides whether the history of one stream is linearizable. records are in any order and are not changed; final is the complete
// read-back after the last of them, or nil if there is none.
func Decide(records []history.Record, final *history.Final, rules *Rules, options Options) Result {
	return DecideShared(history.Pointers(records), final, rules, options)
}

// DecideShared is Decide for records that are part of other data, and saves the caller a copy of them.
func DecideShared(records []*history.Record, final *history.Final, rules *Rules, options Options) Result {
	records = ofStream(records, rules.Name)
	operations := len(records)
	if final != nil {
		operations += len(final.Messages)
	}
	options.Steps, options.Bytes = cmp.Or(options.Steps, DefaultSteps+stepsPerOperation*operations), cmp.Or(options.Bytes, DefaultBytes)

	beginningOpen := len(mayBeginWithUpdates(records)) > 0
	result := decideWithCounters(records, final, rules, options)
	if beginningOpen {
		result.leaveOpen(beginningUnchecked)
	}
	return result
}

// decideWithCounters leaves out what the additions without a total add, if that lets the search get further. To find the unanswered
// additions that make up a total is the subset sum problem.
func decideWithCounters(records []*history.Record, final *history.Final, rules *Rules, options Options) Result {
	if !slices.ContainsFunc(records, func(r *history.Record) bool { return r.Adds }) {
		return decideForEitherPolicy(records, final, rules, options)
	}
	withTotals := decideForEitherPolicy(records, final, rules, options)
	if !withTotals.exhausted() {
		return withTotals
	}

	records = slices.Clone(records)
	for i, r := range records {
		if r.Adds {
			records[i] = new(*r)
			records[i].Adds, records[i].Incr = false, 0
		}
	}
	withoutTotals := decideForEitherPolicy(records, final, rules, options)
	if withTotals.Verdict == Linearizable && withoutTotals.exhausted() {
		return withTotals // The deliveries were too much, and the totals were not.
	}
	withoutTotals.leaveOpen(totalsUnchecked)
	return withoutTotals
}

// exhausted reports whether the budget has not sufficed for the whole history.
func (r *Result) exhausted() bool {
	return r.Verdict == Undecided && !r.NotSearched || slices.Contains(r.Unchecked, DeliveriesUnchecked)
}

func (r *Result) leaveOpen(clause string) {
	if r.Verdict == Linearizable {
		r.Unchecked = append(r.Unchecked, clause)
	}
}

func decideForEitherPolicy(records []*history.Record, final *history.Final, rules *Rules, options Options) Result {
	mayExceedLimit := func(r *history.Record) bool { return r.Limits != nil && r.Limits.MaxMsgs > 0 || r.Overdraft }
	if rules.Discard != "" || !slices.ContainsFunc(records, mayExceedLimit) {
		return decideWithinBudget(records, final, rules, options)
	}

	// With DiscardNew, an update or the overdraft can leave too many messages. The policy is not known, so either may explain the history.
	result := decideWithinBudget(records, final, rules, options)
	if result.Verdict == Violated {
		refusing := *rules
		refusing.Discard = models.DiscardNew
		if other := decideWithinBudget(records, final, &refusing, options); other.Verdict != Violated {
			return other
		}
	}
	return result
}

// decideWithinBudget leaves out the deliveries of a history that is too hard with them, because the rest may still be decided.
func decideWithinBudget(records []*history.Record, final *history.Final, rules *Rules, options Options) Result {
	dispensable := func(r *history.Record) bool { return ofConsumer(r) && (r.Kind != history.Ack || !rules.AcksRemove) }
	if !rules.Complete || !slices.ContainsFunc(records, dispensable) {
		return decide(records, final, rules, options)
	}
	result := decide(records, final, rules, options)
	if result.Verdict == Undecided && !result.NotSearched {
		result = decide(slices.DeleteFunc(slices.Clone(records), dispensable), final, rules, options)
		if result.Verdict == Linearizable {
			result.Unchecked = append(result.Unchecked, DeliveriesUnchecked)
		}
	}
	return result
}

func decide(records []*history.Record, final *history.Final, rules *Rules, options Options) Result {
	result := Result{Stream: rules.Name, Verdict: Undecided, Unchecked: uncheckedLosses(records, final, rules)}
	result.Violations = applyRules(records, final, rules)
	result.search(records, final, rules, options)

	if len(result.Violations) > 0 {
		result.Verdict, result.Reason, result.Unchecked = Violated, "", nil
	}
	return result
}

// search adds Porcupine's opinion to the violations of the rules.
func (r *Result) search(records []*history.Record, final *history.Final, rules *Rules, options Options) {
	if len(r.Violations) > 0 {
		// The search can only add a picture now, which needs no proof that every other order fails too.
		options.Steps = min(options.Steps, 1_000_000+1000*len(records))
	}

	problem, err := newProblem(records, final, rules)
	if err != nil && rules.Complete && err != errReset && err != errSkip {
		r.reject(0, err.Error())
		return
	}
	if err != nil {
		r.NotSearched, r.Reason = true, err.Error()
		return
	}

	problem.Steps, problem.Bytes = options.Steps, options.Bytes
	s := search.Run(problem)
	switch {
	case s.Found:
		r.Verdict = Linearizable
		r.Unchecked = append(r.Unchecked, uncheckedBeyond(s.BoundsReached())...)
	case s.Exhausted != "":
		op, _ := s.Stuck()
		r.Reason = fmt.Sprintf("the search used up its budget of %s before it could explain (%s)", s.Exhausted, models.Describe(op))
	default:
		if !rules.Complete && len(r.Violations) == 0 {
			if r.Reason, s = omission(problem, final, slices.ContainsFunc(records, ofConsumer), s); r.Reason != "" {
				break
			}
		}
		op, state := s.Stuck()
		if op.ID == 0 && op.Kind == history.Info && final != nil && state.Last() == final.Last {
			op = cmp.Or(firstDifference(state, final), op)
		}
		at := op.Return
		if op.ID == 0 || at == history.Never {
			at = 0
		}
		r.reject(at, fmt.Sprintf("no order of the operations explains (%s). In the order that gets furthest, the stream then has %s",
			models.Describe(op), state.DescribeFor(op)))
		if options.Picture && r.Violations[0].Class == NoOrder {
			r.Violations[0].HTML = s.CloseUp(op, state)
		}
	}

	showsViolation := len(r.Violations) > 0 && !s.Found
	if showsViolation || options.Picture {
		r.HTML = s.Picture()
	}
	if showsViolation && r.Violations[0].HTML == nil {
		r.Violations[0].HTML = r.HTML
	}
}

// firstDifference returns the first get of a read-back that does not fit a state, or nil. It says more than a wrong count does.
func firstDifference(state *models.State, final *history.Final) *history.Record {
	oneByOne := &Rules{ReadBackAt: 1}
	for _, read := range oneByOne.readsOf(final, 0, models.Limits{}) {
		if state = state.Step(read); state == nil {
			return read
		}
	}
	return nil
}

// reject records that there is no order, unless a rule has already said why.
func (r *Result) reject(at int64, detail string) {
	if len(r.Violations) == 0 {
		r.Violations = []Violation{{Class: NoOrder, At: at, Detail: r.Stream + ": " + detail}}
	}
}
