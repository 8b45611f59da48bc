package verdict

import (
	"math/big"

	"weir/sim/internal/scenario"
	"weir/sim/plan"
	"weir/sim/workload"
)

// counters checks a counter stream: acknowledged additions are applied once, refused ones never, and an atomic batch adds to both counters
// or neither.
func counters(p *plan.Plan, o *workload.Observations) []Finding {
	if o.Counters == nil || o.Counters.Final == nil {
		return nil
	}
	final := o.Counters.Final
	var found []Finding
	add := func(class, format string, args ...any) {
		found = append(found, Finding{Class: class, Detail: p.Counters.Name + ": " + sprintf(format, args...)})
	}
	// digit is how often an addition was made to a counter.
	digit := func(counter, i int) int64 {
		rest := new(big.Int).Rsh(final.Totals[counter], uint(2*i))
		return rest.And(rest, big.NewInt(3)).Int64()
	}
	for i, seen := range final.Seen {
		first, second := digit(0, i), digit(1, i)
		switch {
		case first > 1 || second > 1:
			add("counted-twice", "addition %d was made %d and %d times", i, first, second)
		case seen == scenario.AdditionMade && first == 0:
			add("count-lost", "addition %d was acknowledged, and is not in the total", i)
		case seen == scenario.AdditionRefused && first+second > 0, p.Counters.Adds[i].Spoiled && first+second > 0:
			add("count-refused", "addition %d was refused, and is in the total", i)
		case p.Counters.Adds[i].Batch && first != second, !p.Counters.Adds[i].Batch && second > 0:
			add("count-halved", "addition %d is in one of the totals alone", i)
		}
	}
	return found
}
