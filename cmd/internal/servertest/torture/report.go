//go:build unix

package torture

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weir/cmd/internal/servertest/judge"
)

// Report is the result of a run.
type Report struct {
	// Seed, Nodes, Network and Dir describe the run's setup.
	Seed         uint64
	Nodes        int
	Network, Dir string
	// Torn is how long faults happened, Healed how long it took until all replicas were current after that.
	Torn, Healed, Judged time.Duration
	Counts
	// Kinds count the faults; Outages are the longest times without a successful publish while a majority of the servers
	// could work, by the fault that began them.
	Kinds   map[string]int
	Outages map[string]time.Duration
	// Longest is the longest of the outages, During names its fault.
	Longest time.Duration
	During  string
	// Stalled is how long the machine did not let this process run; outages do not count over such times.
	Stalled time.Duration
	// Failed lists the administrative faults whose request was refused.
	Failed []string
	// Searched streams were judged.
	Searched int
	// Gaps has a clause for each thing that was asked for, and was not tested or not decided. Each ends with what to change.
	Gaps []string
	// Findings lists all violations.
	Findings []Finding
	// Files are where the history is, when something is wrong.
	Files []string

	verdict *judge.Verdict
}

// count takes the numbers of the run.
func (t *Report) count(r *run) {
	t.Counts = r.counts()
	t.Torn, t.Kinds, t.Outages = r.options.Duration, map[string]int{}, map[string]time.Duration{}
	for _, e := range r.faults {
		t.Kinds[e.Kind]++
		if e.Error != "" {
			t.Failed = append(t.Failed, fmt.Sprintf("%.1fs %s %s: %s", time.Duration(e.From).Seconds(), e.Kind, e.What, e.Error))
		}
	}
	if r.options.Nemesis.Missed(r.faults) {
		t.Gaps = append(t.Gaps, faultsMissed)
	}
	for cause, gap := range r.outages.byKind {
		t.Outages[cause] = time.Duration(gap)
	}
	t.Stalled = r.outages.stalled
	t.Longest, t.During = time.Duration(r.outages.longest), r.outages.during
}

// faultsMissed is the gap of a run that was to inject faults, and did not.
const faultsMissed = "any fault, because none was injected; run for longer, lower --quiet, or choose faults that this cluster allows"

// listMax bounds the lines of a list in the report's text.
const listMax = 20

// String is the report as text.
func (t *Report) String() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("%d servers, %s, seed %d, faults for %v", t.Nodes, t.Network, t.Seed, t.Torn)
	line("operations   %d ok, %d refused, %d unknown", t.OK, t.Refused, t.Unknown)
	line("consumers    %d deliveries, %d acks confirmed, %d unconfirmed, %d naks; %d updates watched", t.Deliveries, t.Acks,
		t.Unconfirmed, t.Nacked, t.Watched)
	total := 0
	var kinds []string
	for _, name := range slices.Sorted(maps.Keys(t.Kinds)) {
		total += t.Kinds[name]
		kinds = append(kinds, fmt.Sprintf("%s %d", name, t.Kinds[name]))
	}
	line("faults       %d: %s", total, strings.Join(kinds, ", "))
	line("outages      longest without a publish while a majority could work: %v (%s)", t.Longest.Round(time.Millisecond), t.During)
	causes := slices.Collect(maps.Keys(t.Outages))
	slices.SortFunc(causes, func(a, b string) int { return int(t.Outages[b] - t.Outages[a]) })
	for _, cause := range causes[:min(len(causes), listMax)] {
		line("             %8v  %s", t.Outages[cause].Round(time.Millisecond), cause)
	}
	if t.Stalled > 0 {
		line("machine      did not let this process run for %v in all; outages are not counted over such times", t.Stalled.Round(time.Millisecond))
	}
	line("healing      all replicas current after %v", t.Healed.Round(time.Millisecond))
	for _, failed := range t.Failed[:min(len(t.Failed), listMax)] {
		line("not done     %s", failed)
	}
	line("judged       %d streams in %v", t.Searched, t.Judged.Round(time.Millisecond))
	for _, part := range t.Gaps {
		line("not checked  %s", part)
	}
	for i := range t.Findings[:min(len(t.Findings), listMax)] {
		f := &t.Findings[i]
		line("WRONG        %s at %.3fs: %s", f.Class, f.At.Seconds(), f.Detail)
	}
	if len(t.Files) > 0 {
		line("files        %s", strings.Join(t.Files, " "))
	}
	line("verdict      %s", t.conclusion())
	return b.String()
}

func (t *Report) conclusion() string {
	const kept = "; nothing acknowledged is lost, nothing is stored twice, nothing came again after a confirmed acknowledgement"
	switch {
	case len(t.Findings) > 0:
		return fmt.Sprintf("%d violations", len(t.Findings))
	case len(t.Gaps) > 0:
		return "no violation, but not checked: " + t.Gaps[0]
	default:
		return "linearizable" + kept
	}
}

// Save writes the histories to a file for weir check --history.
func (t *Report) Save(path string) error { return t.verdict.Save(path) }

// write leaves the history and the pictures of Porcupine in the directory when something is wrong, or it is wanted.
func (t *Report) write(r *run) error {
	if len(t.Findings) == 0 && !r.options.History {
		return nil
	}
	history := filepath.Join(t.Dir, "history.jsonl")
	t.Files = append(t.Files, history)
	if err := t.writeHistory(r, history); err != nil {
		return err
	}
	for i := range t.Findings {
		if len(t.Findings[i].HTML) == 0 {
			continue
		}
		path := filepath.Join(t.Dir, fmt.Sprintf("porcupine-%d.html", i+1))
		if err := os.WriteFile(path, t.Findings[i].HTML, 0o644); err != nil {
			return err
		}
		t.Files = append(t.Files, path)
	}
	return nil
}
