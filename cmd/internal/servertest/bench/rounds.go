//go:build unix

package bench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// sampler measures a work once on a server, and gives up after limit.
type sampler func(w work, server *contender, round int, limit time.Duration) (sample, error)

// turn is one measurement of the server of a column.
type turn struct {
	column, round int
	discarded     bool
}

// schedule returns the turns of all columns for so many rounds. Weir has the very first turn, whose length limits the others.
func schedule(rounds int) []turn {
	var turns []turn
	for column := range columnCount {
		turns = append(turns, turn{column: column, discarded: rounds > 1})
	}
	if rounds == 1 {
		return turns
	}

	var order []int
	for round := range rounds {
		if round%2 == 0 {
			order = rand.Perm(columnCount)
		} else {
			// In so few rounds, chance alone would often let one server go first nearly every time.
			slices.Reverse(order)
		}
		for _, column := range order {
			turns = append(turns, turn{column: column, round: round})
		}
	}
	return turns
}

func (t turn) text(rounds int) string {
	if t.discarded {
		return "discarded round"
	}
	return fmt.Sprintf("round %d of %d", t.round+1, rounds)
}

// serversFor returns the servers that a work is measured on, and nil in the other columns.
func (r *run) serversFor(w work) [columnCount]*contender {
	servers := r.servers
	if !w.always || r.DefaultsOnly {
		servers[alwaysColumn] = nil
	}
	if w.unsynced || w.load != nil || r.DefaultsOnly {
		servers[lazyColumn] = nil
	}
	if w.weirOnly {
		servers[defaultColumn] = nil
	}
	if !w.mqtt || r.Replicas > 1 { // Mosquitto has no clusters
		servers[mosquittoColumn] = nil
	}
	return servers
}

// measure runs all rounds of a work and returns its rows.
func (r *run) measure(w work, take sampler) ([]Row, error) {
	rounds := r.Rounds
	if w.once && !r.RepeatLong {
		rounds = 1
	}
	if w.load != nil {
		rounds *= turnsPerRound
	}
	servers := r.serversFor(w)

	var samples [columnCount][]sample
	limit := sampleMax
	for i, next := range schedule(rounds) {
		column := next.column
		server := servers[column]
		if server == nil {
			continue
		}
		fmt.Fprintf(r.Progress, "%-24s %s, %s: ", w.name, next.text(rounds), server.name)
		began, ticks := time.Now(), readProcessorTicks()
		s, err := take(w, server, next.round, limit)
		switch {
		case err == nil:
			fmt.Fprintln(r.Progress, s.text()+stealNote(ticks, readProcessorTicks()))
			if !next.discarded {
				samples[column] = append(samples[column], s)
			}
		case column == weirColumn || column == lazyColumn || r.ctx.Err() != nil:
			fmt.Fprintln(r.Progress, "failed")
			return nil, fmt.Errorf("%s: %w", server.name, err)
		default:
			fmt.Fprintf(r.Progress, "failed, and is left out of this work: %v\n", err)
			servers[column] = nil
			samples[column] = nil
			if column == defaultColumn {
				servers[alwaysColumn] = nil // it would hang as well
			}
		}
		if i == 0 && !w.slowPeer {
			limit = max(patienceMin, patienceFactor*time.Since(began))
		}
	}
	return rowsOf(w, samples), nil
}

// Paired summarizes the ratios of two servers within each round, from which a drift in the speed of the machine mostly cancels out.
type Paired struct {
	Median float64 `json:"median"`
	Spread
	// Rounds is the number of rounds that have a ratio.
	Rounds int `json:"rounds"`
}

// paired compares figure i of two servers round by round, in the way of ratio. It returns nil if no round has a ratio.
func paired(a, b []sample, i int, more bool) *Paired {
	var ratios []float64
	for round := range min(len(a), len(b)) {
		if i >= len(a[round]) || i >= len(b[round]) {
			continue
		}
		if q := ratio(&a[round][i].value, &b[round][i].value, more); q != nil {
			ratios = append(ratios, *q)
		}
	}
	n := len(ratios)
	if n == 0 {
		return nil
	}

	slices.Sort(ratios)
	// Of two middle ratios, the geometric mean favours neither server.
	middle := math.Sqrt(ratios[(n-1)/2] * ratios[n/2])
	return &Paired{Median: middle, Spread: Spread{Min: ratios[0], Max: ratios[n-1]}, Rounds: n}
}
