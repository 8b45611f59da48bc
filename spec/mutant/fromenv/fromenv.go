// Package fromenv lets the environment switch a mutant on in a test binary. `make mutants` adds an import of it to the tests that it builds.
//
// WEIR_MUTANTS is the number of mutants in the build, and WEIR_MUTANT is the one to switch on, if any. When a mutant makes its first
// difference, or would make one if it were on, the process writes a line such as "mutant 7 differs" to the standard error.
package fromenv

import (
	"fmt"
	"os"
	"strconv"
	"sync/atomic"

	"weir/spec/mutant"
)

func init() {
	total, _ := strconv.Atoi(os.Getenv("WEIR_MUTANTS")) // without a number, all mutants stay off
	var on []int
	if id, err := strconv.Atoi(os.Getenv("WEIR_MUTANT")); err == nil {
		on = append(on, id)
	}

	stderr := os.Stderr // a test may replace the variable
	reported := make([]atomic.Bool, total)
	mutant.Watch(total, on, func(id int) {
		if !reported[id].Load() && !reported[id].Swap(true) {
			fmt.Fprintf(stderr, "mutant %d differs\n", id)
		}
	})
}
