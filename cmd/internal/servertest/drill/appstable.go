//go:build unix

package drill

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// cell is what all instances of one application have noticed on one kind of server.
type cell struct {
	tried, failed int
	errors        map[string]int
	// stall is the longest time for which an instance has waited without any success.
	stall time.Duration
}

func (c cell) String() string {
	return fmt.Sprintf("%d/%d %.2fs", c.failed, c.tried, c.stall.Seconds())
}

// column is the result of one kind of server in one outage.
type column struct {
	name  string
	cells map[string]cell // by application
	wrong []string        // as in Report
}

// meter observes one instance of an application. It is safe for concurrent use.
type meter struct {
	mu           sync.Mutex
	seen         cell
	waitingSince time.Time // zero if nothing was begun after lastSuccess
	lastSuccess  time.Time
}

// begin notes that the application waits for something. Only a success ends that wait.
func (m *meter) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitingSince.IsZero() {
		m.waitingSince = time.Now()
	}
}

// end counts an operation.
func (m *meter) end(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.seen.tried++
	if err != nil {
		m.seen.failed++
		m.seen.errors[err.Error()]++
		return
	}
	m.seen.stall = m.longestStall()
	m.waitingSince, m.lastSuccess = time.Time{}, time.Now()
}

// arrived counts a message of a subscriber, which at once waits for the next.
func (m *meter) arrived() {
	m.end(nil)
	m.begin()
}

// longestStall includes a wait that has not ended. The caller holds the lock.
func (m *meter) longestStall() time.Duration {
	if m.waitingSince.IsZero() {
		return m.seen.stall
	}
	return max(m.seen.stall, time.Since(m.waitingSince))
}

func (m *meter) succeededAfter(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastSuccess.After(t)
}

// reset forgets all operations so far. It must precede the first.
func (m *meter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen = cell{errors: map[string]int{}}
}

// addTo returns the sum of a cell and the meter's figures.
func (m *meter) addTo(c cell) cell {
	m.mu.Lock()
	defer m.mu.Unlock()

	sum := cell{c.tried + m.seen.tried, c.failed + m.seen.failed, maps.Clone(m.seen.errors), max(c.stall, m.longestStall())}
	for text, n := range c.errors {
		sum.errors[text] += n
	}
	return sum
}

// formatColumns returns the table of an outage, followed by the errors of the first column and the violations of the others.
func formatColumns(outage string, columns []column) string {
	rows := outage + ": failed/tried, longest stall"
	for _, c := range columns {
		rows += "\t" + c.name
	}
	for _, a := range applications {
		rows += "\n  " + a.name
		for _, c := range columns {
			rows += "\t" + c.cells[a.name].String()
		}
	}

	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(table, rows)
	_ = table.Flush() // a Builder does not fail

	for _, a := range applications {
		counts := columns[0].cells[a.name].errors
		for _, text := range slices.Sorted(maps.Keys(counts)) {
			fmt.Fprintf(&b, "%s, %s, %d times: %s\n", columns[0].name, a.name, counts[text], text)
		}
	}
	for _, c := range columns[1:] {
		for _, wrong := range c.wrong {
			headline, _, _ := strings.Cut(wrong, "\n")
			fmt.Fprintf(&b, "%s: %s\n", c.name, headline)
		}
	}
	return b.String()
}

// consumeResumes is the time within which Consume has to go on after a step-down.
const consumeResumes = time.Second

// checkApps reports the promises that a server has broken in an outage.
func (r *Report) checkApps(outage string, own column, previous []column) {
	for _, wrong := range own.wrong {
		r.Wrong = append(r.Wrong, outage+": "+wrong)
	}

	keepsConnections := outage == stepDownOutage || outage == pauseOutage
	for _, a := range applications {
		c, where := own.cells[a.name], outage+", "+a.name
		if keepsConnections && a.stores && c.failed > 0 {
			r.Wrong = append(r.Wrong, fmt.Sprintf("%s: %d of %d failed", where, c.failed, c.tried))
		}
		if outage == stepDownOutage && a.name == consumeApp && c.stall > consumeResumes {
			r.Late = append(r.Late, fmt.Sprintf("%s: no message for %v", where, c.stall.Round(time.Millisecond)))
		}

		for _, p := range previous {
			if before := p.cells[a.name]; c.clearlyWorse(before) {
				r.Late = append(r.Late, fmt.Sprintf("%s: %v, but %v on %s", where, c, before, p.name))
			}
		}
	}
}

// clearlyWorse allows for chance, which decides whether a request is under way when its server ends, and so costs a timeout.
func (c cell) clearlyWorse(before cell) bool {
	failsMore := c.failed > 2*before.failed+c.tried/10
	stallsLonger := c.stall > 2*before.stall+requestMax+time.Second
	return failsMore || stallsLonger
}
