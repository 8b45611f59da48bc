// Package plan describes a simulation run as data.
//
// Generate turns a seed into a Plan, which runs independently of the generator. A failing run can therefore be saved, shrunk, and replayed
// after the generator has changed. Equal seeds and options give equal plans, and plans round-trip through their encoding. The package does
// not run anything.
//
// The types are aliases, because the scenarios that Generate draws from need them too. The comment of each shows its fields and methods.
package plan

//go:generate go test -run TestAliasesAreDocumented -rewrite

import (
	"slices"

	"weir/sim/internal/plan"
	"weir/sim/internal/table"
)

// ErrInvalid is wrapped by the errors of Decode for plans that cannot be run.
var ErrInvalid = plan.ErrInvalid

// Generate makes the plan of a seed.
func Generate(seed uint64, options Options) *Plan { return table.Generate(seed, options) }

// Decode reads a plan and checks that it can be run.
func Decode(data []byte) (*Plan, error) {
	p, err := plan.Decode(data)
	if err != nil {
		return p, err
	}
	return p, table.Validate(p)
}

// Profiles are the names of the tuned profiles for a number of servers.
func Profiles(nodes int) []string { return plan.Profiles(nodes) }

// Scenarios returns the names that Options.Scenario takes.
func Scenarios() (names []string) {
	for _, row := range table.Rows {
		names = append(names, row.Name)
	}
	return names
}

// BuggifySites returns the names that Options.Buggify and Plan.Buggify take.
func BuggifySites() []string { return slices.Clone(table.BuggifySites) }

// ScenariosOf returns the names of the scenarios that a plan has.
func ScenariosOf(p *Plan) (names []string) {
	for _, row := range table.Of(p) {
		names = append(names, row.Name)
	}
	return names
}
