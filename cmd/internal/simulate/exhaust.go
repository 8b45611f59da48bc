package simulate

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime/debug"
	"time"

	"weir/sim/modelcheck"
	"weir/sim/plants"
)

// everyScope is the value of --exhaust that stands for modelcheck.Scopes.
const everyScope = "all"

// searchGCPercent keeps the heap small. A search holds a few large tables without pointers, which cost the collector little.
const searchGCPercent = 25

func (o *Options) scopes() []string {
	if o.Exhaust == everyScope {
		return modelcheck.Scopes
	}
	return []string{o.Exhaust}
}

// searchScopes searches each scope until one breaks a rule. With a planted bug, that is success.
func searchScopes(o *Options, stdout io.Writer) int {
	for passed, scope := range o.scopes() {
		r, err := searchScope(o, scope, stdout)
		if err != nil {
			fmt.Fprintf(stdout, "weir sim: %s: %v\n", scope, err)
			return 2
		}
		fmt.Fprintf(stdout, "%s: %s\n", scope, counts(r))
		if r.Violation == "" {
			continue
		}
		for i, step := range r.Plan {
			fmt.Fprintf(stdout, "%4d. %s\n", i+1, step)
		}
		if fmt.Fprintln(stdout, "violation:", r.Violation); o.Plant == "" {
			return conclude(passed, 1, stdout)
		}
		fmt.Fprintf(stdout, "caught in %d steps\n", len(r.Plan))
		return 0
	}
	if o.Plant != "" {
		fmt.Fprintln(stdout, "not caught")
		return 1
	}
	return conclude(len(o.scopes()), 0, stdout)
}

func counts(r modelcheck.Result) string {
	text := fmt.Sprintf("%d states, %d runs of the real code", r.States, r.Executions)
	if r.Transitions > 0 {
		text += fmt.Sprintf(", %d transitions, depth %d", r.Transitions, r.Depth)
	}
	return text
}

func searchScope(o *Options, text string, stdout io.Writer) (modelcheck.Result, error) {
	scope, err := modelcheck.ParseScope(text)
	if err != nil {
		return modelcheck.Result{}, err
	}
	defer debug.SetGCPercent(debug.SetGCPercent(searchGCPercent))
	said := time.Now()
	progress := func(r modelcheck.Result) {
		if time.Since(said) >= progressEvery {
			said = time.Now()
			fmt.Fprintf(stdout, "  so far %s\n", counts(r))
		}
	}
	first, err := modelcheck.Search(scope, o.StatesMax, progress)
	if errors.Is(err, modelcheck.ErrTooLarge) {
		return first, fmt.Errorf("%w; no violation in %s. Raise --states, or see weir help simulator", err, counts(first))
	}
	if o.Twice {
		if second, _ := modelcheck.Search(scope, o.StatesMax, progress); !reflect.DeepEqual(first, second) {
			return first, fmt.Errorf("two searches differ: %+v and %+v", first, second)
		}
	}
	return first, err
}

// searchPlants searches the scope of each plant that names one, and prints the length of the shortest plan that shows it.
func searchPlants(o *Options, stdout io.Writer) int {
	defer plants.Activate(nil)
	caught, survived := 0, 0
	fmt.Fprintf(stdout, "%-24s %-36s %5s  %s\n", "plant", "scope", "steps", "violation")
	for _, p := range o.selectedPlants() {
		if p.Scope == "" {
			continue
		}
		if o.Exhaust != everyScope {
			p.Scope = o.Exhaust
		}
		plants.Activate(&p)
		r, err := searchScope(o, p.Scope, io.Discard)
		if err == nil && r.Violation == "" {
			err = fmt.Errorf("none in %d states", r.States)
		}
		if err != nil {
			survived++
			fmt.Fprintf(stdout, "%-24s %-36s %5s  %v\n", p.Name, p.Scope, "-", err)
			continue
		}
		caught++
		fmt.Fprintf(stdout, "%-24s %-36s %5d  %s\n", p.Name, p.Scope, len(r.Plan), r.Violation)
	}
	return conclude(caught, survived, stdout)
}
