package simulate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"weir/linearizability/history"
	"weir/sim"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/verdict"
)

// faultGroups give the name under which a summary counts each kind of fault.
var faultGroups = map[string]string{
	plan.FaultCrash:     "power failure",
	trace.Kill:          "kill -9",
	plan.FaultStop:      "restart",
	plan.FaultPause:     "pause",
	plan.FaultSuspend:   "pause",
	plan.FaultPartition: "partition",
	plan.FaultGray:      "slow network",
	plan.FaultLoss:      "packet loss",
	plan.FaultReset:     "broken connection",
	plan.FaultSessions:  "broken connection",
	plan.FaultError:     "disk error",
	plan.FaultNoSpace:   "full disk",
	plan.FaultSlow:      "slow disk",
	plan.FaultRot:       "corrupt file",
	plan.FaultBlind:     "corrupt file",
	plan.FaultStray:     "lost write",
	plan.FaultLie:       "ignored fsync",
	plan.FaultWipe:      "wiped disk",
	plan.FaultRestore:   "rolled-back disk",
	plan.FaultMemory:    "corrupt memory",
	plan.FaultClock:     "clock jump",
	plan.FaultLeave:     "server lost",
	plan.FaultJoin:      "server added",
	plan.FaultInstall:   "version change",
	plan.FaultRelease:   "version change",
}

// summaryWidth is the column at which a summary wraps its list of faults.
const summaryWidth = 100

// summary adds up what runs have simulated and checked.
type summary struct {
	runs    int
	virtual time.Duration
	// operations are those in the histories, of which unanswered have no known outcome.
	operations, unanswered int
	deliveries             int
	elections              int
	triggered              int
	faults                 map[string]int // by the names of faultGroups
	scenarios              map[string]bool
	// linearizable counts the histories of runs that passed. Porcupine has searched porcupine of them as well.
	linearizable, porcupine int
}

func newSummary() *summary {
	return &summary{faults: map[string]int{}, scenarios: map[string]bool{}}
}

// summarize returns the summary of one run.
func summarize(r *sim.Result) *summary {
	s := newSummary()
	s.runs = 1
	s.virtual = time.Duration(r.VirtualNanos)
	s.elections = r.Trace.Tally.Elections
	for kind, count := range r.Trace.Tally.Faults {
		s.faults[cmp.Or(faultGroups[kind], kind)] += count
	}
	for _, count := range r.Trace.Tally.Triggered {
		s.triggered += count
	}
	for _, name := range plan.ScenariosOf(r.Plan) {
		s.scenarios[name] = true
	}

	s.deliveries = len(r.Seen.Deliveries)
	s.operations = len(r.Seen.History.Records)
	for i := range r.Seen.History.Records {
		if r.Seen.History.Records[i].Outcome == history.Unknown {
			s.unanswered++
		}
	}

	// A run that fails may end before its histories are checked.
	if r.Class() == "" {
		s.linearizable, s.porcupine = verdict.Histories(r.Plan, r.Seen)
	}
	return s
}

func (s *summary) add(other *summary) {
	s.runs += other.runs
	s.virtual += other.virtual
	s.operations += other.operations
	s.unanswered += other.unanswered
	s.deliveries += other.deliveries
	s.elections += other.elections
	s.triggered += other.triggered
	s.linearizable += other.linearizable
	s.porcupine += other.porcupine
	maps.Copy(s.scenarios, other.scenarios)
	for name, count := range other.faults {
		s.faults[name] += count
	}
}

func (s *summary) print(w io.Writer) {
	row := func(name, format string, args ...any) {
		fmt.Fprintf(w, "  %-20s %s\n", name, fmt.Sprintf(format, args...))
	}
	injected := 0
	for _, count := range s.faults {
		injected += count
	}

	fmt.Fprintf(w, "Simulated %s of virtual time in %s:\n", s.virtual.Round(time.Second), counted(s.runs, "run"))
	if s.triggered == 0 {
		row("injected faults", "%d", injected)
	} else {
		row("injected faults", "%d, of which %d followed a trigger", injected, s.triggered)
	}
	for _, line := range s.faultLines() {
		fmt.Fprintln(w, line)
	}
	row("leader elections", "%d", s.elections)
	row("client operations", "%d, of which %d got no answer", s.operations, s.unanswered)
	row("consumer deliveries", "%d", s.deliveries)
	row("scenarios", "%d of %d", len(s.scenarios), len(plan.Scenarios()))
	if s.porcupine == 0 {
		row("stream histories", "%d linearizable", s.linearizable)
	} else {
		row("stream histories", "%d linearizable, %d of them also accepted by Porcupine", s.linearizable, s.porcupine)
	}
}

// faultLines lists the faults, the most frequent first.
func (s *summary) faultLines() (lines []string) {
	const indent = "    "
	byCount := func(a, b string) int { return cmp.Or(s.faults[b]-s.faults[a], strings.Compare(a, b)) }

	for _, name := range slices.SortedFunc(maps.Keys(s.faults), byCount) {
		item := fmt.Sprintf("%s %d", name, s.faults[name])
		last := len(lines) - 1
		switch {
		case last < 0:
			lines = append(lines, indent+item)
		case len(lines[last])+len(", ")+len(item) < summaryWidth:
			lines[last] += ", " + item
		default:
			lines[last] += ","
			lines = append(lines, indent+item)
		}
	}
	return lines
}

// counted returns a number with its noun, such as "1 run" or "2 runs".
func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// progressLine says how far a sweep is, and how long the remaining seeds will take at its pace so far. done is not 0.
func progressLine(done, failed, seeds uint64, elapsed time.Duration) string {
	perMinute := float64(done) / elapsed.Minutes()
	remaining := time.Duration(float64(elapsed) / float64(done) * float64(seeds-done))
	return fmt.Sprintf("%d of %d seeds, %d failed, %.0f seeds/min, about %s left", done, seeds, failed, perMinute, remaining.Round(time.Second))
}
