package simulate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"weir/linearizability/historyfile"
	"weir/sim"
	"weir/sim/explorer"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/sim/verdict"
)

// explores says whether the explorer is asked for as a site.
func (o *Options) explores() bool { return o.Site != "" || o.Serve != "" }

// runPlan runs a plan with its trace, and records it if a page wants to show it.
func runPlan(o *Options, p *plan.Plan) (*sim.Result, *recording.Recording) {
	options := sim.Options{Keep: o.Trace != "" || o.question == nil, Crash: o.Panic}
	if o.HTML == "" && !o.explores() {
		return sim.Run(p, options), nil
	}
	recorded, result := recording.Run(p, options)
	return result, recorded
}

// writesRun says whether files are asked for that show a run.
func (o *Options) writesRun() bool {
	return o.HTML != "" || o.Trace != "" || o.Save != "" || o.WritePlan != ""
}

// writeShown writes those files for a sweep. failed is its first failure, or nil.
func writeShown(o *Options, failed *outcome, stdout io.Writer) error {
	if !o.writesRun() {
		return nil
	}
	seed := shownSeed(o, failed)
	result, recorded := runPlan(o, o.planOf(seed))
	if err := writeRun(o, result, recorded, stdout); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "wrote the run of seed %d; use --seed to choose another seed\n", seed)
	return nil
}

// shownSeed returns the seed that stands for a sweep. failed is its first failure, or nil.
func shownSeed(o *Options, failed *outcome) uint64 {
	if failed != nil {
		return failed.seed
	}
	return o.From
}

// printWayToBrowser names the page that shows a seed, or else the command that writes such a page.
func printWayToBrowser(w io.Writer, o *Options, seed uint64) {
	if o.HTML != "" {
		fmt.Fprintf(w, "To see the run in your browser, open %s.\n", o.HTML)
		return
	}

	// After `make sim`, weir is not on the PATH.
	program := shellWord(cmp.Or(o.Program, "weir"))
	arguments := strings.TrimPrefix(command(o, seed), "weir ")
	fmt.Fprintf(w, "To see a run in your browser: %s %s --html run.html\n", program, arguments)
}

// writeRun writes the files that are asked for.
func writeRun(o *Options, result *sim.Result, recorded *recording.Recording, stdout io.Writer) (err error) {
	if o.Trace != "" {
		err = writeTrace(o.Trace, result)
	}
	if o.WritePlan != "" {
		err = errors.Join(err, os.WriteFile(o.WritePlan, result.Plan.Encode(), 0o644))
	}
	if o.Save != "" {
		err = errors.Join(err, saveHistories(o.Save, result, stdout))
	}
	if o.HTML != "" {
		err = errors.Join(err, os.WriteFile(o.HTML, explorer.HTML(recorded), 0o644))
	}
	return err
}

// saveHistories writes the histories of a run. It says if there are none, and what it leaves out of a user's plan.
func saveHistories(name string, result *sim.Result, stdout io.Writer) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}

	histories := verdict.Files(result.Plan, result.Seen)
	if class := result.Class(); class != "" {
		for _, h := range histories {
			h.NotChecked = append(h.NotChecked, fmt.Sprintf("the rules that need more than this history; the simulated run has failed with %q, so read its report", class))
		}
	}
	if len(histories) == 0 {
		fmt.Fprintf(stdout, "weir sim: %s is empty, because --save writes only the histories that Porcupine searches\n", name)
	}
	for _, s := range result.Seen.Recorded {
		if n := sumOf(s.LeftOut); n > 0 && answerOf(result) != nil {
			reasons := strings.Join(slices.Sorted(maps.Keys(s.LeftOut)), ", ")
			fmt.Fprintf(stdout, "weir sim: --save leaves out %s to %s (%s)\n", english.Plural(n, "request", ""), path.Base(s.Name), reasons)
		}
	}
	return errors.Join(historyfile.Write(file, histories), file.Close())
}

func writeTrace(name string, result *sim.Result) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = result.Trace.WriteTo(file)
	return errors.Join(err, file.Close())
}
