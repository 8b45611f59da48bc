package simulate

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"weir/sim/plants"
)

// surveys reports whether the command runs many plants, one after the other.
func (o *Options) surveys() bool { return o.Plant == everyPlant || o.Plant == knownPlant }

// selectedPlants returns the plants that --only selects, or all plants without that flag.
func (o *Options) selectedPlants() []plants.Plant {
	if len(o.Only) == 0 {
		return plants.All()
	}
	return slices.DeleteFunc(plants.All(), func(p plants.Plant) bool {
		return !slices.ContainsFunc(o.Only, func(pattern string) bool { return matches(pattern, p.Name) })
	})
}

// checkOnly refuses a pattern that selects nothing, because a survey would otherwise pass without the plants that were meant.
func (o *Options) checkOnly() error {
	if len(o.Only) == 0 {
		return nil
	}
	if !o.surveys() && !o.ListPlants {
		return errors.New("--only needs --plant known, --plant all or --list-plants")
	}

	all := plants.All()
	for _, pattern := range o.Only {
		if !slices.ContainsFunc(all, func(p plants.Plant) bool { return matches(pattern, p.Name) }) {
			return fmt.Errorf("no planted bug matches %q; --list-plants lists the names", pattern)
		}
	}
	return nil
}

// matches reports whether a name matches a pattern. A malformed pattern matches nothing.
func matches(pattern, name string) bool {
	matched, err := path.Match(pattern, name)
	return matched && err == nil
}
