package graph

import (
	"slices"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// Some mechanisms are reached only by three or four particular steps in a row. A graph with a focus takes those steps often, on streams that
// suit them, and leaves out what would excuse their outcome.

// favouredPerMille is the share of the steps that the focus chooses.
const favouredPerMille = 400

// drawFavoured draws one of the actions that the focus asks of the owner.
func (o *owner) drawFavoured(r *keyed.Rand) action {
	var names []string
	switch focus, first := o.graph.spec.Focus, o.index == 0; {
	case focus == plan.FocusRestores && first:
		names = []string{"restore", "publish"}
	case focus == plan.FocusRestores && !o.isCalm():
		names = []string{"restore", "fetch", "read"}
	case focus == plan.FocusUpdates && first:
		names = []string{"retention", "schedule"}
	case focus == plan.FocusUpdates:
		names = []string{"reselect", "reselect", "update-consumer"}
	case focus == plan.FocusRecreations && first && o.config["storage"] == nil:
		names = []string{"delete", "publish", "publish"}
	default:
		names = []string{"read"}
	}

	all := append(actions(), action{"read", 0, true, func(o *owner, _ *keyed.Rand) { o.read() }})
	name := keyed.Pick(r, names...)
	return all[slices.IndexFunc(all, func(a action) bool { return a.name == name })]
}

// avoids reports whether the focus leaves out an action or a feature. Once an origin has begun anew, its mirrors may stop at any restore.
func (g *Graph) avoids(kind string) bool {
	beginsAnew := kind == "delete" || kind == memoryStreams
	return beginsAnew && g.spec.Focus == plan.FocusRestores && g.taste(3, "only restores") > 0
}

// suitFocus adapts the configuration of a new stream.
func (d *draft) suitFocus() {
	switch focus, first := d.owner.graph.spec.Focus, d.owner.index == 0; {
	case focus == plan.FocusUpdates && first:
		d.config["allow_msg_schedules"] = true
	case focus == plan.FocusRecreations && !first && d.r.Chance(500):
		d.config["retention"] = interest // its consumers have to outlive a restart, also those in memory
	}
}

// memoryConsumersPerMille is the share of the consumers that live in memory.
func (g *Graph) memoryConsumersPerMille() int {
	if g.spec.Focus == "" {
		return 250
	}
	return 500
}
