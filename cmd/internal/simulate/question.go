package simulate

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/disk/textfile"
	"weir/sim"
	"weir/sim/question"
	"weir/sim/verdict"
)

// loadQuestion reads the file of --plan. It prints every mistake, and reports whether there was none.
func (o *Options) loadQuestion(stdout io.Writer) bool {
	if o.Plant == everyPlant || o.Plant == knownPlant {
		fmt.Fprintln(stdout, "weir sim: with --plan, --plant takes the name of one planted bug")
		return false
	}
	if o.Replay == "" && (o.explores() || o.Seeds == 0) {
		fmt.Fprintln(stdout, "weir sim: choose a run of the plan with --seed")
		return false
	}

	text, err := readUpTo(o.Plan, question.FileBytesMax+1)
	if err != nil {
		fmt.Fprintf(stdout, "weir sim: cannot read the plan: %v\n", err)
		return false
	}
	if o.question, err = question.Parse(text); err != nil {
		for mistake := range strings.SplitSeq(err.Error(), "\n") {
			fmt.Fprintf(stdout, "weir sim: %s: %s\n", o.Plan, mistake)
		}
		fmt.Fprintln(stdout, `"weir help plans" describes the format`)
	}
	return err == nil
}

// readUpTo returns at most that many bytes of the decoded text of a file.
func readUpTo(name string, bytes int64) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(textfile.NewReader(file), bytes))
}

// shellWord quotes a file name for a command that the user can paste.
func shellWord(name string) string {
	if !strings.ContainsAny(name, " \t\n'\"\\$`&|;<>()[]{}*?#~!") {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// answerOf returns what the clients of a question have experienced in a run, or nil if the run has no question.
func answerOf(r *sim.Result) *question.Answer {
	answer, _ := r.Seen.Answer.(*question.Answer)
	return answer
}

// timelineLines is the length beyond which a timeline leaves out its routine lines, and then its end.
const timelineLines = 60

// foldRepeats joins the routine lines that a client repeats within a second, such as the refusals of a full stream. The joined line is no
// longer routine. The moments must be in the order of time.
func foldRepeats(moments []question.Moment) (folded []question.Moment) {
	type series struct {
		line int
		last question.Moment
	}
	latest := map[string]series{}
	for _, m := range moments {
		s := latest[m.Who]
		if m.Routine && m.What == s.last.What && m.At-s.last.At <= time.Second {
			folded[s.line].What = fmt.Sprintf("%s (repeats until %.3fs)", m.What, m.At.Seconds())
			folded[s.line].Routine = false
		} else {
			s.line = len(folded)
			folded = append(folded, m)
		}
		latest[m.Who] = series{s.line, m}
	}
	return folded
}

// printTimeline prints the faults, leaders and stalls of a run of a question, and its violations.
func printTimeline(w io.Writer, answer *question.Answer, findings []verdict.Finding) {
	moments := slices.Clone(answer.Timeline)
	slices.SortStableFunc(moments, func(a, b question.Moment) int { return cmp.Compare(a.At, b.At) })
	moments = foldRepeats(moments)
	all := len(moments)
	if all > timelineLines {
		moments = slices.DeleteFunc(moments, func(m question.Moment) bool { return m.Routine })
		moments = moments[:min(len(moments), 2*timelineLines)]
	}

	width := len("VIOLATION")
	for _, m := range moments {
		width = max(width, len(m.Who))
	}
	for _, m := range moments {
		fmt.Fprintf(w, "  %8.3fs  %-*s  %s\n", m.At.Seconds(), width, m.Who, m.What)
	}
	if omitted := all - len(moments); omitted > 0 {
		fmt.Fprintf(w, "  (%s left out; --html shows the whole run)\n", english.Plural(omitted, "line", ""))
	}
	for _, f := range findings {
		fmt.Fprintf(w, "  %9s  %-*s  %s: %s\n", "", width, "VIOLATION", f.Class, f.Detail)
	}
}

// printRunOfQuestion prints the timeline and the figures of one run.
func printRunOfQuestion(w io.Writer, r *sim.Result) {
	fmt.Fprintf(w, "Timeline of seed %d:\n", r.Plan.Seed)
	printTimeline(w, answerOf(r), r.Findings)
	fmt.Fprintln(w)

	var a answers
	a.add(r.Plan.Seed, answerOf(r))
	a.print(w, question.Of(r.Plan), summarize(r))
}

// missed reports whether a seed has failed only because of the plan's expectations.
func (r *outcome) missed() bool { return r.result.Class() == question.ExpectationMissed }

// printMiss prints the timeline of a seed that has missed an expectation.
func printMiss(w io.Writer, out *outcome) {
	fmt.Fprintf(w, "\nTimeline of seed %d:\n", out.seed)
	printTimeline(w, out.answer, out.result.Findings)
	fmt.Fprintln(w)
}

// keepQuestion prints the shrunk run of a question, and saves its plan beside the other files of the counterexample.
func keepQuestion(w io.Writer, r *sim.Result, base string) {
	text := question.Of(r.Plan).String()
	fmt.Fprintln(w, "\nCounterexample, a smaller plan that fails in the same way:")
	for line := range strings.Lines(text) {
		fmt.Fprint(w, "    ", line)
	}
	fmt.Fprintln(w)
	printTimeline(w, answerOf(r), r.Findings)
	fmt.Fprintln(w)

	if base == "" {
		return
	}
	if err := os.WriteFile(base+".yaml", []byte(text), 0o644); err != nil {
		fmt.Fprintf(w, "cannot save the shrunk plan: %v\n", err)
		return
	}
	fmt.Fprintf(w, "to run it again: %s\n", command(&Options{Plan: base + ".yaml", Plant: r.Plan.Plant, Swarm: true}, r.Plan.Seed))
	fmt.Fprintf(w, "to see this run in a browser, open %s.html\n\n", base)
}
