package simulate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/sim/question"
)

// answers gathers what the seeds of a question have measured.
type answers struct {
	runs int
	// seeds are those that have figures.
	seeds   []uint64
	figures [][][]question.Figure // by seed and client
	aimed   []bool                // by seed
	notes   map[string][]uint64   // the seeds of each
	misses  map[string][]uint64   // the seeds of each expectation
	// struck and met are the sums of those in the answers.
	struck, met int
}

// add takes the answer of a seed, which is nil if the run ended before its clients began.
func (a *answers) add(seed uint64, answer *question.Answer) {
	answer = cmp.Or(answer, &question.Answer{})
	notes := slices.Clip(answer.Notes)
	if answer.Figures == nil {
		notes = append(notes, "the run failed before its end, so the figures leave it out")
	} else {
		a.seeds, a.figures = append(a.seeds, seed), append(a.figures, answer.Figures)
		a.aimed = append(a.aimed, answer.Aimed)
	}

	a.runs++
	a.struck += answer.Struck
	a.met += answer.Met
	if a.notes == nil {
		a.notes, a.misses = map[string][]uint64{}, map[string][]uint64{}
	}
	for _, miss := range answer.Misses {
		a.misses[miss.Expectation] = append(a.misses[miss.Expectation], seed)
	}
	for _, note := range notes {
		a.notes[note] = append(a.notes[note], seed)
	}
}

func (a *answers) print(w io.Writer, q *question.Question, total *summary) {
	var streams []string
	for _, s := range q.Streams {
		streams = append(streams, s.Name+" with "+english.Plural(s.Replicas, "replica", ""))
	}
	fmt.Fprintf(w, "%s of %v on %s, %s:\n",
		english.Plural(a.runs, "run", ""), q.Duration, english.Plural(q.Servers, "server", ""), strings.Join(streams, ", "))
	if len(a.seeds) > 0 {
		a.printFigures(w, q)
	}
	fmt.Fprintln(w)
	a.printMisses(w)
	a.printNotes(w)

	faults := strings.Join(strings.Fields(strings.Join(countLines(total.faults), " ")), " ")
	fmt.Fprintf(w, "Injected faults: %s\n", cmp.Or(faults, "none"))
	if a.struck > 0 {
		fmt.Fprintf(w, "Faults that met a request: %d of %d\n", a.met, a.struck)
	}
	printSearched(w, total)
}

func (a *answers) printFigures(w io.Writer, q *question.Question) {
	width := 9
	if a.hasLowerBounds() {
		width += len(atLeast)
	}
	row := func(name, median, worst, seed string) {
		if a.runs == 1 {
			worst, seed = "", ""
		}
		fmt.Fprintln(w, strings.TrimRight(fmt.Sprintf("%-32s %*s %*s %11s", name, width, median, width, worst, seed), " "))
	}
	if a.runs > 1 {
		row("", "median", "worst", "worst seed")
	}

	for client, figures := range a.figures[0] {
		heading := append([]string{q.ClientName(client)}, q.Differences(client)...)
		if count := q.Clients[client].Count; count > 1 {
			heading = append(heading, fmt.Sprintf("%d clients together", count))
		}
		fmt.Fprintln(w, strings.Join(heading, ", "))
		for i, f := range figures {
			if median, worst, seed := a.spreadOf(client, i); worst != 0 || !f.Rare {
				ofMedian, ofWorst := a.qualifiers(client, i, median)
				row("  "+f.Name, ofMedian+figureText(f, median), ofWorst+figureText(f, worst), seed)
			}
		}
	}
}

// spreadOf returns the median and the worst value of a figure. seed is the first with the worst value, or "" if all seeds have 0.
// The median leaves out the seeds that have timed their requests, unless there are no others.
func (a *answers) spreadOf(client, figure int) (median, worst int64, seed string) {
	var values, typical []int64
	for i, run := range a.figures {
		values = append(values, run[client][figure].Value)
		if !a.aimed[i] {
			typical = append(typical, values[i])
		}
	}
	if len(typical) == 0 {
		typical = slices.Clone(values)
	}

	slices.Sort(typical)
	worst = slices.Max(values)
	if a.figures[0][client][figure].Work {
		slices.Reverse(typical)
		worst = slices.Min(values)
	}
	median = typical[len(typical)/2]
	if slices.Max(values) > 0 {
		seed = strconv.FormatUint(a.seeds[slices.Index(values, worst)], 10)
	}
	return median, worst, seed
}

// atLeast stands before a value that a longer run could raise.
const atLeast = "at least "

func (a *answers) hasLowerBounds() bool {
	return slices.ContainsFunc(a.figures, func(run [][]question.Figure) bool {
		return slices.ContainsFunc(slices.Concat(run...), func(f question.Figure) bool { return f.AtLeast })
	})
}

// qualifiers returns atLeast or "" for the median of a figure, and for its worst value.
func (a *answers) qualifiers(client, figure int, median int64) (ofMedian, ofWorst string) {
	allAimed := !slices.Contains(a.aimed, false)
	typical, exactUpToMedian := 0, 0
	for i, run := range a.figures {
		f := run[client][figure]
		if f.AtLeast {
			ofWorst = atLeast
		}
		if a.aimed[i] && !allAimed {
			continue
		}
		typical++
		if !f.AtLeast && f.Value <= median {
			exactUpToMedian++
		}
	}

	// If most runs are known not to exceed the median, no longer wait in the others could move it.
	if exactUpToMedian > typical/2 {
		return "", ofWorst
	}
	return ofWorst, ofWorst
}

func figureText(f question.Figure, value int64) string {
	if f.Time {
		return question.Rounded(time.Duration(value)).String()
	}
	return strconv.FormatInt(value, 10)
}

// printMisses lists the expectations that a sweep has missed. Those of a single run are in its timeline.
func (a *answers) printMisses(w io.Writer) {
	if a.runs == 1 {
		return
	}
	for _, expectation := range slices.Sorted(maps.Keys(a.misses)) {
		seeds := a.misses[expectation]
		fmt.Fprintf(w, "Missed in %d of %d runs (first with seed %d): %s.\n", len(seeds), a.runs, seeds[0], expectation)
	}
}

// notesShown bounds the notes, of which random faults can cause different ones in every seed. The most frequent come first.
const notesShown = 12

func (a *answers) printNotes(w io.Writer) {
	byCount := func(x, y string) int { return cmp.Or(len(a.notes[y])-len(a.notes[x]), strings.Compare(x, y)) }
	for i, note := range slices.SortedFunc(maps.Keys(a.notes), byCount) {
		switch seeds := a.notes[note]; {
		case a.runs == 1:
			fmt.Fprintf(w, "Note: %s.\n", note)
		case i < notesShown:
			fmt.Fprintf(w, "Note: in %d of %d runs (first with seed %d), %s.\n", len(seeds), a.runs, seeds[0], note)
		case i == notesShown:
			fmt.Fprintf(w, "(%s left out; --seed shows all of one run)\n", english.Plural(len(a.notes)-i, "rarer note", ""))
		}
	}
}

// printSearched says how far the histories were checked for linearizability.
func printSearched(w io.Writer, total *summary) {
	h := &total.histories
	var parts []string
	if h.Linearizable+h.Violated+h.Undecided > 0 {
		parts = append(parts, fmt.Sprintf("%d linearizable by Porcupine, %d not linearizable, %d undecided", h.Linearizable, h.Violated, h.Undecided))
	}
	if h.Unwritten > 0 {
		parts = append(parts, english.Plural(h.Unwritten, "stream", "")+" had no publish")
	}
	if h.Unsearched > 0 {
		parts = append(parts, english.Plural(h.Unsearched, "stream", "")+" not searched at all")
	}
	if reasons := slices.Sorted(maps.Keys(h.NotSearched)); len(reasons) > 0 {
		parts = append(parts, fmt.Sprintf("%s not searched by Porcupine (%s)",
			english.Plural(sumOf(h.NotSearched), "request", ""), strings.Join(reasons, ", ")))
	}
	fmt.Fprintf(w, "Histories: %s\n", cmp.Or(strings.Join(parts, "; "), "none"))
}
