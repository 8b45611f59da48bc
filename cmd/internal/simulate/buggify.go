package simulate

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"weir/sim/plan"
	"weir/sim/schema"
)

// checkBuggify returns an error if the value of --buggify names a site that does not exist.
func checkBuggify(value string) error {
	if value == "" || value == "all" || value == "none" {
		return nil
	}

	known := schema.BuggifySites()
	for site := range strings.SplitSeq(value, ",") {
		if site == "all" || site == "none" {
			return fmt.Errorf("--buggify takes %q only by itself, and not in a list", site)
		}
		if !slices.Contains(known, site) {
			return fmt.Errorf("there is no buggify site %q; --buggify takes all, none, or some of %s", site, strings.Join(known, ", "))
		}
	}
	return nil
}

// warnOfIgnoredBuggify says why --buggify has no effect on the plan of a replay, if it has none.
func warnOfIgnoredBuggify(o *Options, p *plan.Plan, fromFile bool, stderr io.Writer) {
	if o.Buggify == "" {
		return
	}

	if fromFile {
		fmt.Fprintf(stderr, "weir sim: warning: --buggify does not change a saved plan; edit the list \"buggify\" in %s instead\n", o.Replay)
	} else if o.Buggify != "none" && len(p.Buggify) == 0 {
		fmt.Fprintf(stderr, "weir sim: warning: seed %s runs the scenario %s alone, so --buggify is ignored without --scenario\n", o.Replay, p.Profile)
	}
}

// printBuggify names the sites that a plan switches on, if it has any.
func printBuggify(w io.Writer, p *plan.Plan) {
	if len(p.Buggify) > 0 {
		fmt.Fprintf(w, "buggify sites of this run: %s\n", strings.Join(p.Buggify, ","))
	}
}
