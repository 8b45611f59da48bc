package simulate

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"weir/sim/plan"
)

// checkBuggify returns an error if the value of --buggify names a site that does not exist.
func checkBuggify(value string) error {
	if value == "" || value == "all" || value == "none" {
		return nil
	}

	known := plan.BuggifySites()
	for site := range strings.SplitSeq(value, ",") {
		if !slices.Contains(known, site) {
			return fmt.Errorf("there is no buggify site %q; --buggify takes all, none, or some of %s", site, strings.Join(known, ", "))
		}
	}
	return nil
}

// printBuggify names the sites that a plan switches on, if it has any.
func printBuggify(w io.Writer, p *plan.Plan) {
	if len(p.Buggify) > 0 {
		fmt.Fprintf(w, "buggify sites of this run: %s\n", strings.Join(p.Buggify, ","))
	}
}
