package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/aimed"
	"weir/sim/internal/scenarios/application"
	"weir/sim/question"
)

// Find returns the row with a name, or nil.
func Find(name string) *scenario.Row {
	for _, row := range Rows {
		if row.Name == name {
			return row
		}
	}
	return nil
}

// Of returns the rows that a plan has.
func Of(p *plan.Plan) []*scenario.Row {
	if p.Scenario(plan.Application) != nil {
		return []*scenario.Row{&application.Row} // no seed draws it, so Rows lacks it
	}
	return slices.DeleteFunc(slices.Clone(Rows), func(row *scenario.Row) bool {
		if row.In != nil {
			return !row.In(p)
		}
		return p.Scenario(row.Name) == nil
	})
}

// Names returns the names of rows.
func Names(rows []*scenario.Row) (names []string) {
	for _, row := range rows {
		names = append(names, row.Name)
	}
	return names
}

// Decode reads a plan and checks that it can be run, with its scenarios.
func Decode(data []byte) (*plan.Plan, error) {
	p, err := plan.Decode(data)
	if err != nil {
		return p, err
	}
	return p, Validate(p)
}

// Validate returns an error that wraps plan.ErrInvalid if a plan has a scenario that cannot be run, or an unknown buggify site.
func Validate(p *plan.Plan) error {
	for _, s := range p.Scenarios {
		switch row := Find(s.Name); {
		case s.Name == plan.Application:
			if q := question.Of(p); q == nil || q.Servers != p.Machines() {
				return fmt.Errorf("%w: the text of the scenario %q is no valid plan for %d servers", plan.ErrInvalid, s.Name, p.Machines())
			}
		case row == nil || row.In != nil:
			return fmt.Errorf("%w: there is no scenario %q", plan.ErrInvalid, s.Name)
		case !fits(row, p.Nodes):
			return fmt.Errorf("%w: the scenario %q needs %d servers", plan.ErrInvalid, s.Name, row.Nodes)
		}
	}
	return validateBuggify(p)
}

// attempts is how many plans are tried for one that a requested row can be part of.
const attempts = 100

// Generate makes the plan of a seed. It lacks the scenario of the options only if there is none of that name, or the other options
// exclude it.
func Generate(seed uint64, options plan.Options) *plan.Plan {
	plant := options.Plant
	if options.Ordinary {
		options.Plant = ""
	}
	wanted := Find(options.Scenario)
	if wanted != nil {
		options.Nodes = cmp.Or(wanted.Nodes, options.Nodes)
	}

	lacking := func(p *plan.Plan) bool {
		if options.Profile == plan.BusyCluster && !aimed.SuitsReplication(p) {
			return true
		}
		return wanted != nil && !slices.Contains(Of(p), wanted) || plan.LacksFamily(p, options.Profile)
	}
	p := generate(seed, options)
	for i := uint64(1); i < attempts && lacking(p); i++ {
		p = generate(seed+i<<32, options)
	}
	sites := drawBuggify(p, options)
	p.Buggify = slices.Clone(sites)
	ordinary := options.Swarm && options.Plant == "" && options.Profile == ""
	if forced := options.Profile == plan.BusyStore; ordinary || forced {
		aimed.AtStore(p, forced)
	}
	if forced := options.Profile == plan.BusyCluster; ordinary || forced {
		aimed.AtReplication(p, forced)
	}
	if options.Buggify != "" {
		p.Buggify = sites // the user's choice overrides the sites of the busy profiles
	}
	p.Plant = plant
	return p
}

// generateAlone returns the plan of the row that takes a seed over, or nil if none does.
func generateAlone(seed uint64, options plan.Options) *plan.Plan {
	for _, row := range Rows {
		needsNoRun := row.OwnServers && options.Scenario == row.Name && options.Profile == ""
		if !row.Alone && !needsNoRun {
			continue
		}
		p := plan.Healthy(seed, options.Nodes)
		if offer(row, p, options) {
			p.Profile = row.Name
			return p
		}
	}
	return nil
}

// generateDirected returns the plan that is made for the plant of the options, or nil if there is none or they ask for other seeds.
func generateDirected(seed uint64, options plan.Options) *plan.Plan {
	d, found := aimed.Directions[options.Plant]
	if !found || d.Nodes != max(options.Nodes, 1) || d.Scenario != options.Scenario || options.Profile != "" {
		return nil
	}

	p := plan.Healthy(seed, d.Nodes)
	p.Plant = options.Plant
	if row := Find(d.Scenario); row != nil {
		offer(row, p, options)
	}
	d.Shape(p, keyed.Key(seed).Rand("direction"))
	plan.SortByTime(p)
	return p
}

func generate(seed uint64, options plan.Options) *plan.Plan {
	if p := generateDirected(seed, options); p != nil {
		return p
	}
	if p := generateAlone(seed, options); p != nil {
		return p
	}

	// The operator knows the rows with fields in the plan, and adapts them. All others see what it does, and can exclude that.
	p := plan.Generate(seed, options)
	for _, row := range Rows {
		if row.In != nil {
			offer(row, p, options)
		}
	}
	plan.AddOperator(p, options)
	for _, row := range Rows {
		if row.In == nil && !row.Alone {
			offer(row, p, options)
		}
	}
	return p
}

// offer adds a row to a plan if its seed draws it or the options ask for it, and reports whether it did.
func offer(row *scenario.Row, p *plan.Plan, options plan.Options) bool {
	excluded := slices.ContainsFunc(row.Excludes, func(holds scenario.Condition) bool { return holds(p) })
	idles := options.Profile == "hour" // scenarios poll, so nothing would become idle
	if excluded || idles || !fits(row, p.Nodes) {
		return false
	}

	r := keyed.Key(p.Seed).Rand(cmp.Or(row.Key, row.Name))
	if !exposes(row, options.Plant) {
		drawn := r.Chance(row.PerMille) && eligible(row, p, options)
		byProfile := row.Profile != "" && options.Profile == row.Profile
		if !drawn && !byProfile && options.Scenario != row.Name {
			return false
		}
	}

	part := plan.Scenario{Name: row.Name, Alone: row.Alone, Faults: drawFaults(row, p.Seed), Values: map[string]int64{}}
	if row.Draw != nil {
		row.Draw(&scenario.Draw{Scenario: &part, Plan: p, Rand: r})
	}
	if len(part.Values) == 0 {
		part.Values = nil // as in a plan that was read from a file
	}
	if row.In == nil {
		p.Scenarios = append(p.Scenarios, part)
	}
	plan.SortByTime(p)
	return true
}

// underFaultsPerMille is the share of the seeds of a row that runs alone in which it has random faults.
const underFaultsPerMille = 400

// drawFaults returns the random faults of a row that runs alone, or nil if the seed leaves its servers healthy.
func drawFaults(row *scenario.Row, seed uint64) []plan.Fault {
	under, r := row.UnderFaults, keyed.Key(seed).Rand("faults of "+row.Name)
	if under.Span == 0 || !r.Chance(underFaultsPerMille) {
		return nil
	}
	if under.KeepsClients {
		return plan.TransientFaults(r, plan.Delays, under.Span)
	}
	return plan.TransientFaults(r, plan.Outages, under.Span)
}

// eligible reports whether a plan may get a row that nobody has asked for.
func eligible(row *scenario.Row, p *plan.Plan, options plan.Options) bool {
	switch {
	case options.Plant != "" && !row.AnyPlant:
		return false
	case row.Alone:
		return options.Swarm && options.Profile == "" && options.Scenario == ""
	case p.Porcupine:
		return row.Epilogue // more load means more unknown outcomes, which make its search slow
	}
	// Programs build their own plans from calm ones, and know only the fields.
	return row.In != nil || options.Profile != "calm"
}

// exposes reports whether a directed plant needs a row.
func exposes(row *scenario.Row, plant string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(plant, prefix) }
	return begins(row.Name+"-") || slices.ContainsFunc(row.Plants, begins)
}

func fits(row *scenario.Row, nodes int) bool { return row.Nodes == 0 || row.Nodes == max(nodes, 1) }
