package simulate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/linearizability/history"
	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/schema"
	"weir/sim/verdict"
)

// summaryWidth is the column at which a summary wraps its lists.
const summaryWidth = 100

// summary adds up what runs have simulated and checked.
type summary struct {
	runs, failed int
	virtual      time.Duration
	// operations are those in the histories, of which unanswered have no known outcome.
	operations, unanswered int
	deliveries             int
	elections              int
	triggered              int
	trialCuts              int
	faults                 map[string]int // by the names of recording.TallyNames
	scenarios              map[string]bool
	histories              verdict.Coverage
	// requests are those of all clients, of which judged had to be served in time. entries are those of streams, of which the oracle has
	// followed some.
	requests, judged  int
	entries, followed int
	// excuses counts the anomalies that checkers have accepted, and switchedOff the runs in which a check was left out, both by name.
	excuses, switchedOff map[string]int
}

func newSummary() *summary {
	return &summary{faults: map[string]int{}, scenarios: map[string]bool{}, excuses: map[string]int{}, switchedOff: map[string]int{}}
}

// summarize returns the summary of one run.
func summarize(r *sim.Result) *summary {
	s := newSummary()
	s.runs = 1
	if r.Class() != "" {
		s.failed = 1
	}
	s.virtual = time.Duration(r.VirtualNanos + r.Trace.Tally.SiteNanos)
	s.elections = r.Trace.Tally.Elections
	s.trialCuts = r.Trace.Tally.TrialCuts
	for kind, count := range r.Trace.Tally.Faults {
		s.faults[cmp.Or(recording.TallyNames[kind], kind)] += count
	}
	for _, count := range r.Trace.Tally.Triggered {
		s.triggered += count
	}
	for _, name := range schema.ScenariosOf(r.Plan) {
		s.scenarios[name] = true
	}

	tally := &r.Trace.Tally
	s.requests, s.judged = tally.Requests, tally.RequestsJudged
	s.entries, s.followed = tally.Entries, tally.EntriesFollowed
	maps.Copy(s.excuses, tally.Excuses)
	for name := range tally.SwitchedOff {
		s.switchedOff[name] = 1
	}

	s.deliveries = len(r.Seen.Deliveries)
	s.operations = len(r.Seen.History.Records)
	for i := range r.Seen.History.Records {
		if r.Seen.History.Records[i].Outcome == history.Unknown {
			s.unanswered++
		}
	}

	s.histories = verdict.CoverageOf(r.Plan, r.Seen, r.Class() != "")
	return s
}

func (s *summary) add(other *summary) {
	s.runs += other.runs
	s.failed += other.failed
	s.virtual += other.virtual
	s.operations += other.operations
	s.unanswered += other.unanswered
	s.deliveries += other.deliveries
	s.elections += other.elections
	s.trialCuts += other.trialCuts
	s.triggered += other.triggered
	s.histories.Add(other.histories)
	maps.Copy(s.scenarios, other.scenarios)
	s.requests += other.requests
	s.judged += other.judged
	s.entries += other.entries
	s.followed += other.followed
	addCounts(s.faults, other.faults)
	addCounts(s.excuses, other.excuses)
	addCounts(s.switchedOff, other.switchedOff)
}

func addCounts(sums, counts map[string]int) {
	for name, count := range counts {
		sums[name] += count
	}
}

func sumOf(counts map[string]int) (sum int) {
	for _, count := range counts {
		sum += count
	}
	return sum
}

// percent returns a share in whole per cent. It rounds down, so that 100 means all.
func percent(part, whole int) int { return 100 * part / max(whole, 1) }

// printVerdict says whether the runs have passed, and which of the main checks had something to examine.
func (s *summary) printVerdict(w io.Writer) {
	if s.failed == 0 {
		fmt.Fprintf(w, "No violation was found in %s with %s.\n",
			english.Plural(s.runs, "run", ""), english.Plural(sumOf(s.faults), "fault", ""))
	} else {
		fmt.Fprintf(w, "Violations were found in %d of %s.\n", s.failed, english.Plural(s.runs, "run", ""))
	}

	var checked []string
	for _, check := range []struct {
		name  string
		cases int
	}{
		{name: "linearizability", cases: s.histories.Searched},
		{name: "durability", cases: s.trialCuts},
		{name: "deliveries", cases: s.deliveries},
		{name: "the safety of Raft", cases: s.elections},
		{name: fmt.Sprintf("timely answers to %d%% of the requests", percent(s.judged, s.requests)), cases: s.judged},
	} {
		if check.cases > 0 {
			checked = append(checked, check.name)
		}
	}
	if len(checked) > 0 {
		fmt.Fprintf(w, "Checked: %s.\n", strings.Join(checked, ", "))
	}
}

// print writes the summary in the form that the options ask for. servers is the size of the cluster.
func (s *summary) print(w io.Writer, o *Options, servers int) {
	if o.Details {
		s.printDetails(w)
		return
	}

	fmt.Fprintf(w, "Simulated %s for %s of virtual time, with %s and %s.\n",
		english.Plural(servers, "server", ""), s.virtual.Round(time.Second),
		english.Plural(s.requests, "request", ""), english.Plural(s.trialCuts, "trial power cut", ""))
	s.printVerdict(w)
	// The sentence does not depend on the counts, because only the anomalies with a name are counted.
	fmt.Fprintln(w, "The checks tolerate some results, such as a request that fails while its server is down;")
	fmt.Fprintln(w, "`weir help simulator` says why, and --details shows the counts.")
}

// printDetails writes the verdict with all counts.
func (s *summary) printDetails(w io.Writer) {
	row := func(name, format string, args ...any) {
		fmt.Fprintf(w, "  %-20s %s\n", name, fmt.Sprintf(format, args...))
	}
	list := func(counts map[string]int) {
		for _, line := range countLines(counts) {
			fmt.Fprintln(w, line)
		}
	}
	injected := sumOf(s.faults)

	s.printVerdict(w)
	fmt.Fprintf(w, "Simulated %s of virtual time in %s:\n", s.virtual.Round(time.Second), english.Plural(s.runs, "run", ""))
	if s.triggered == 0 {
		row("injected faults", "%d", injected)
	} else {
		row("injected faults", "%d, of which %d followed a trigger", injected, s.triggered)
	}
	list(s.faults)
	row("trial power cuts", "%d, each recovered from a copy of a disk", s.trialCuts)
	row("leader elections", "%d", s.elections)
	row("client operations", "%d, of which %d got no answer", s.operations, s.unanswered)
	row("consumer deliveries", "%d", s.deliveries)
	row("scenarios", "%d of %d", len(s.scenarios), len(schema.Scenarios()))

	h := &s.histories
	row("stream histories", "%d linearizable by Porcupine, %d not linearizable, %d undecided", h.Linearizable, h.Violated, h.Undecided)
	if rest := sumOf(h.NotSearched); rest == 0 {
		row("publishes and reads", "%d, of which Porcupine searched all", h.Searched)
	} else {
		row("publishes and reads", "%d, of which Porcupine searched %d%%; the others:", h.Searched+rest, percent(h.Searched, h.Searched+rest))
		list(h.NotSearched)
	}
	row("all deliveries", "%d with those of watches and scenarios, of which Porcupine searched %d%%",
		h.Deliveries, percent(h.DeliveriesSearched, h.Deliveries))

	row("requests", "%d, of which %d%% had to be served within 4 s for the run to pass", s.requests, percent(s.judged, s.requests))
	row("stream entries", "%d, of which %d%% were compared with a second implementation", s.entries, percent(s.followed, s.entries))
	row("tolerated anomalies", "%d, such as a request that failed while its server was down", sumOf(s.excuses))
	list(s.excuses)
	if len(s.switchedOff) == 0 {
		row("checks switched off", "none")
	} else {
		row("checks switched off", "%d, listed with the number of runs that left each out", len(s.switchedOff))
		list(s.switchedOff)
	}
}

// countLines lists names with their counts, the most frequent first.
func countLines(counts map[string]int) (lines []string) {
	const indent = "    "
	byCount := func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) }

	for _, name := range slices.SortedFunc(maps.Keys(counts), byCount) {
		item := fmt.Sprintf("%s %d", name, counts[name])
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

// progressLine says how far a sweep is, and how long the remaining seeds will take at its pace so far. done is not 0.
func progressLine(done, failed, seeds uint64, elapsed time.Duration) string {
	perMinute := float64(done) / elapsed.Minutes()
	remaining := time.Duration(float64(elapsed) / float64(done) * float64(seeds-done))
	return fmt.Sprintf("%d of %d seeds, %d failed, %.0f seeds/min, about %s left", done, seeds, failed, perMinute, remaining.Round(time.Second))
}
