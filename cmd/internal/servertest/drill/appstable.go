//go:build unix

package drill

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// column is the result of one kind of server in one outage.
type column struct {
	name         string
	apps         []application
	rounds       int
	observations []observation
	// failovers has an entry for each round of a kill or a silence.
	failovers []failover
	// unrecovered names an instance for each round that began before the instance had recovered.
	unrecovered []string
	wrong, gaps []string // as in Report
}

// observation is what one instance has noticed in one round.
type observation struct {
	cell
	app      string
	round    int // from 1
	survives bool
	// oldPulls says that the instance's own server shut down in the previous round, so that a pull request from before may still be open.
	oldPulls bool
}

// unexcused counts the failed operations that a client of a surviving server must not see. The copy of an old pull request was lost with
// the server that forwarded it. No server can continue that request, so its leader has to end it with the status "Leadership Change".
func (o *observation) unexcused() int {
	if o.oldPulls {
		return o.failed - o.errors[jetstream.ErrConsumerLeadershipChanged.Error()]
	}
	return o.failed
}

// clients selects observations by the fate of their server.
type clients struct {
	name     string
	survives bool
}

var (
	ofSurvivors = clients{name: "clients of surviving servers", survives: true}
	ofFailed    = clients{name: "clients of the failed server", survives: false}
)

// sum returns what some clients of an application have noticed in all rounds.
func (c *column) sum(app string, whose ...clients) (sum cell) {
	for _, o := range c.observations {
		selected := slices.ContainsFunc(whose, func(w clients) bool { return w.survives == o.survives })
		if o.app == app && selected {
			sum.add(o.cell)
		}
	}
	return sum
}

func (c cell) String() string {
	if len(c.stalls) == 0 {
		return "-"
	}

	text := fmt.Sprintf("%d/%d %.2fs %.2fs", c.failed, c.tried, percentile(c.stalls, 50).Seconds(), c.longestStall().Seconds())
	if c.duplicates > 0 {
		text += fmt.Sprintf(", %d twice", c.duplicates)
	}
	if c.late > 0 {
		text += fmt.Sprintf(", %d late", c.late)
	}
	return text
}

// formatColumns returns the tables of an outage, followed by remarks about the first column and the violations of the others.
func formatColumns(outage string, columns []column) string {
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	row := func(title string, text func(*column) string) {
		for i := range columns {
			title += "\t" + text(&columns[i])
		}
		_, _ = fmt.Fprintln(table, title)
	}
	heading := func(title string) { row(title, func(c *column) string { return c.name }) }
	times := func(title string, of func(failover) time.Duration) {
		row(title, func(c *column) string { return formatFailovers(c.failovers, of) })
	}

	own := &columns[0]
	groups := []clients{ofSurvivors, ofFailed}
	if outage == stepDownOutage {
		groups = groups[:1] // No server fails.
	}

	fmt.Fprintf(&b, "%s: failed/tried, median stall, longest stall, duplicates, messages that came only after ack_wait\n", outage)
	for _, whose := range groups {
		heading(whose.name)
		for _, a := range own.apps {
			row("  "+a.name, func(c *column) string { return c.sum(a.name, whose).String() })
		}
	}
	if len(groups) > 1 {
		row("  duplicates per round", (*column).formatDuplicatesOfFailed)
	}
	if len(own.failovers) > 0 {
		heading("from the " + outage + ", median (range)")
		if outage == silenceOutage {
			times("  to the last election", func(f failover) time.Duration { return f.election })
		}
		times("  to the next PubAck", func(f failover) time.Duration { return f.PubAck })
		times("  to the next delivery", func(f failover) time.Duration { return f.Delivery })
	}
	_ = table.Flush() // a Builder does not fail

	b.WriteString(own.remarks())
	for _, c := range columns[1:] {
		for _, wrong := range c.wrong {
			headline, _, _ := strings.Cut(wrong, "\n")
			fmt.Fprintf(&b, "%s: %s\n", c.name, headline)
		}
	}
	return b.String()
}

func (c *column) formatDuplicatesOfFailed() string {
	total := 0
	for _, a := range c.apps {
		total += c.duplicatesOfFailed(a.name).total()
	}
	return fmt.Sprintf("%.1f", float64(total)/float64(c.rounds))
}

func formatFailovers(failovers []failover, of func(failover) time.Duration) string {
	if len(failovers) == 0 {
		return "-"
	}

	var times []time.Duration
	for _, f := range failovers {
		times = append(times, of(f).Round(time.Millisecond))
	}
	return fmt.Sprintf("%v (%v to %v)", percentile(times, 50), slices.Min(times), slices.Max(times))
}

// remarks returns the errors that the applications have seen, and what limits the meaning of the column.
func (c *column) remarks() string {
	var b strings.Builder
	for _, whose := range []clients{ofSurvivors, ofFailed} {
		for _, a := range c.apps {
			counts := c.sum(a.name, whose).errors
			for _, text := range slices.Sorted(maps.Keys(counts)) {
				fmt.Fprintf(&b, "%s, %s, %s, %d times: %s\n", c.name, a.name, whose.name, counts[text], text)
			}
		}
	}
	if len(c.unrecovered) > 0 {
		fmt.Fprintf(&b, "%s: these clients had not recovered when a round began: %s\n", c.name, strings.Join(c.unrecovered, ", "))
	}
	return b.String()
}

// resumesWithin is the time within which a client has to go on once its stream can have a leader again.
const resumesWithin = time.Second

// checkApps reports the promises that a server has broken in an outage.
func (r *Report) checkApps(outage string, own column, previous []column) {
	for _, wrong := range own.wrong {
		r.Wrong = append(r.Wrong, outage+": "+wrong)
	}
	for _, gap := range own.gaps {
		r.Gaps = append(r.Gaps, outage+": "+gap)
	}

	keepsConnections := outage == stepDownOutage || outage == pauseOutage
	for _, a := range own.apps {
		c, where := own.sum(a.name, ofSurvivors, ofFailed), outage+", "+a.name
		if keepsConnections && a.stores && c.failed > 0 {
			r.Wrong = append(r.Wrong, fmt.Sprintf("%s: %d of %d failed", where, c.failed, c.tried))
		}

		if !a.core {
			r.checkSurvivors(outage, &own, a.name)
		}

		for _, p := range previous {
			if before := p.sum(a.name, ofSurvivors, ofFailed); c.clearlyWorse(before) {
				r.Late = append(r.Late, fmt.Sprintf("%s: %v, but %v on %s", where, c, before, p.name))
			}
			if now, before := own.duplicatesOfFailed(a.name), p.duplicatesOfFailed(a.name); now.clearlyMore(before) {
				r.Wrong = append(r.Wrong, fmt.Sprintf("%s: %s saw %v, but %v on %s", where, ofFailed.name, now, before, p.name))
			}
		}
	}
}

// checkSurvivors reports each round in which an instance of an application has noticed the outage of another server than its own.
func (r *Report) checkSurvivors(outage string, own *column, app string) {
	for _, o := range own.observations {
		if o.app != app || !o.survives {
			continue
		}

		who := fmt.Sprintf("%s, %s, round %d: a client of a surviving server", outage, app, o.round)
		if failed := o.unexcused(); failed > 0 || o.duplicates > 0 {
			r.Wrong = append(r.Wrong, fmt.Sprintf("%s saw %d failed operations and %d duplicates", who, failed, o.duplicates))
		}
		// Each consumer has one worker, so all its workers were on one surviving server.
		if outage == killOutage && o.late > 0 {
			r.Late = append(r.Late, fmt.Sprintf("%s got %d messages only after ack_wait", who, o.late))
		}
		if stall, limit := o.longestStall(), own.stallLimit(outage, o.round); stall > limit {
			r.Late = append(r.Late, fmt.Sprintf("%s stalled for %v, more than %v", who, stall.Round(time.Millisecond), limit.Round(time.Millisecond)))
		}
	}
}

// stallLimit is how long a client of a surviving server may stall in a round.
func (c *column) stallLimit(outage string, round int) time.Duration {
	switch {
	case outage == pauseOutage:
		return pauseTime + resumesWithin // The leader may be back before an election has succeeded.
	case outage == silenceOutage && round <= len(c.failovers):
		return c.failovers[round-1].election + resumesWithin
	}
	return resumesWithin
}

// clearlyWorse allows for chance, which decides whether a request is under way when its server ends, and so costs a timeout.
func (c cell) clearlyWorse(before cell) bool {
	// Each instance has one stall in each round, and the columns may differ in their rounds.
	failedBefore := before.failed * max(1, len(c.stalls)) / max(1, len(before.stalls))
	failsMore := c.failed > 2*failedBefore+c.tried/10
	stallsLonger := c.longestStall() > 2*before.longestStall()+requestMax+time.Second
	return failsMore || stallsLonger
}

// duplicates has a count for each time that a client has lost its server.
type duplicates []int

func (c *column) duplicatesOfFailed(app string) (counts duplicates) {
	for _, o := range c.observations {
		if o.app == app && !o.survives {
			counts = append(counts, o.duplicates)
		}
	}
	return counts
}

func (d duplicates) total() (sum int) {
	for _, n := range d {
		sum += n
	}
	return sum
}

func (d duplicates) String() string {
	return fmt.Sprintf("%d duplicates in %d lost connections", d.total(), len(d))
}

// mean returns the mean count, and an upper estimate of that mean's variance. The estimate takes the counts for deviations from 0, so that
// a few counts which happen to be equal do not pass for a certainty.
func (d duplicates) mean() (mean, variance float64) {
	for _, count := range d {
		share := float64(count) / float64(len(d))
		mean += share
		variance += share * share
	}
	return mean, variance
}

// clearlyMore allows for chance, which decides how many acks die with a server. Of two runs of one binary, one nearly always has more
// duplicates, so the means have to differ by three standard errors.
func (d duplicates) clearlyMore(before duplicates) bool {
	mean, variance := d.mean()
	meanBefore, varianceBefore := before.mean()
	return len(before) > 0 && mean-meanBefore > 3*math.Sqrt(variance+varianceBefore)
}
