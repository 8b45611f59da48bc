package simulate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize/english"

	"weir/sim"
	"weir/sim/explorer"
	"weir/sim/explorer/recording"
	"weir/sim/schema"
	"weir/sim/shrink"
)

// momentsMax bounds the lines of a counterexample. The last ones are printed, because they lead to the violation.
const momentsMax = 30

// keep shrinks a failing plan, prints the result as a counterexample, and saves it with its visualizations.
func keep(o *Options, out *outcome, stdout io.Writer) {
	if out.missed() {
		fmt.Fprintln(stdout, "the run is not shrunk, because the expectations apply only to the whole plan")
		return
	}
	fmt.Fprintf(stdout, "shrinking seed %d, which takes up to %d runs\n", out.seed, shrinkRuns)
	class := out.result.Class()
	small, runs := shrink.Shrink(out.result.Plan, class, shrinkRuns, classOf)
	recorded, result := recording.Run(small, sim.Options{})

	base, err := save(o.Dir, fmt.Sprintf("%s-%d", class, out.seed), recorded, result)
	if err != nil {
		fmt.Fprintf(stdout, "cannot save the shrunk plan: %v\n", err)
	}
	if answerOf(result) != nil {
		keepQuestion(stdout, result, base)
		return
	}

	printCounterexample(stdout, recorded)
	printBuggify(stdout, small)
	if err != nil {
		return
	}
	faults, ops := shrink.Size(small)
	fmt.Fprintf(stdout, "seed %d shrunk in %s to %s and %s: weir sim --replay %s.json\n",
		out.seed, english.Plural(runs, "run", ""), english.Plural(ops, "operation", ""), english.Plural(faults, "fault", ""), base)
	fmt.Fprintf(stdout, "to see this run in a browser, open %s.html\n", base)
}

// save writes the plan of a failed run and its pages into dir, or into a new temporary directory if dir is "". It returns the path of the
// files without their extensions.
func save(dir, name string, recorded *recording.Recording, result *sim.Result) (base string, err error) {
	if dir == "" {
		dir, err = os.MkdirTemp("", "weir-sim-")
	} else {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return "", err
	}

	base = filepath.Join(dir, name)
	err = errors.Join(
		os.WriteFile(base+".json", result.Plan.Encode(), 0o644),
		os.WriteFile(base+".html", explorer.HTML(recorded), 0o644),
	)
	for i := range result.Findings {
		if page := result.Findings[i].HTML; page != nil {
			return base, errors.Join(err, os.WriteFile(base+"-porcupine.html", page, 0o644))
		}
	}
	return base, err
}

// printCounterexample prints the timeline of a failed run, which ends with its first violation.
func printCounterexample(w io.Writer, r *recording.Recording) {
	fmt.Fprintf(w, "\nCounterexample with %s:\n", english.Plural(r.Servers, "server", ""))
	if scenarios := schema.ScenariosOf(r.Plan); len(scenarios) > 0 {
		fmt.Fprintf(w, "  (the steps of these scenarios are not listed: %s)\n", strings.Join(scenarios, ", "))
	}

	moments := r.Timeline()
	if omitted := len(moments) - momentsMax; omitted > 0 {
		fmt.Fprintf(w, "  (after %s)\n", english.Plural(omitted, "earlier step", ""))
		moments = moments[omitted:]
	}
	for _, m := range moments {
		fmt.Fprintf(w, "  %8.3fs  %-9s  %s\n", m.At.Seconds(), m.Who, m.What)
	}

	if len(r.Findings) > 0 && r.Findings[0].Meaning != "" {
		fmt.Fprintln(w, r.Findings[0].Meaning)
	}
	fmt.Fprintln(w)
}
