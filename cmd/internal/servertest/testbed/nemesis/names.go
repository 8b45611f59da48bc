//go:build unix

package nemesis

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"weir/node/config/spelling"
)

// The names that stand for all of Kinds, and for no fault.
const (
	allFaults = "all"
	noFaults  = "none"
	faultsOff = "off"
)

// synonyms maps the names that the simulator's plans have for faults, in YAML or in JSON, to the kinds of this package.
var synonyms = map[string]string{
	"partition":    "isolate",
	"slow-network": "slow",
	"slow-disk":    HungDisk,
	"crash":        "kill",
	"stop":         "restart",
	"gray":         "slow",
}

// Select turns the names that a user has given into Options.Faults. It leaves out unknown names, with a warning for each, and fails if all
// names are unknown, or if one names a fault that has been removed.
func Select(names []string) (faults, warnings []string, err error) {
	for _, typed := range names {
		switch name := strings.ReplaceAll(strings.TrimSpace(typed), "_", "-"); {
		case name == allFaults:
			faults = append(faults, Kinds()...)
		case name == "lose-message": // a run without it would pass for one that has lost messages
			return nil, nil, errors.New("lose-message has been replaced by `weir test -- PROGRAM`, which loses each kind of message in turn; " +
				"remove it from the list, and see `weir help test`")
		case name == noFaults, slices.Contains(Kinds(), name):
			faults = append(faults, name)
		case name == faultsOff:
			faults = append(faults, noFaults)
		case synonyms[name] != "":
			faults = append(faults, synonyms[name])
		default:
			warnings = append(warnings, fmt.Sprintf("there is no fault %q; %s", typed, advice(name)))
		}
	}

	if len(faults) == 0 && len(warnings) > 0 {
		return nil, nil, errors.New(strings.Join(warnings, "\n"))
	}
	return faults, warnings, nil
}

// advice says what to type instead of an unknown name.
func advice(name string) string {
	known := slices.Concat(Kinds(), slices.Sorted(maps.Keys(synonyms)), []string{allFaults, noFaults})
	if meant := spelling.Closest(strings.ToLower(name), known); meant != "" {
		return fmt.Sprintf("did you mean %s?", meant)
	}
	return "there are " + strings.Join(Kinds(), ", ")
}

// Missed reports whether a run was to inject faults, and none of its events succeeded. The run may have been too short, or its cluster
// may not allow the faults.
func (o *Options) Missed(events []Event) bool {
	wanted := slices.ContainsFunc(Kinds(), o.Wants)
	injected := slices.ContainsFunc(events, func(e Event) bool { return e.Error == "" })
	return wanted && !injected
}
