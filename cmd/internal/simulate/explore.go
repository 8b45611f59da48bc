package simulate

import (
	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
)

// explores says whether the explorer is asked for as a site.
func (o *Options) explores() bool { return o.Site != "" || o.Serve != "" }

// runPlan runs a plan with its trace, and records it if a page wants to show it.
func runPlan(o *Options, p *plan.Plan) (*sim.Result, *recording.Recording) {
	options := sim.Options{Keep: true, Crash: o.Panic}
	if o.HTML == "" && !o.explores() {
		return sim.Run(p, options), nil
	}
	recorded, result := recording.Run(p, options)
	return result, recorded
}
