package workload

import (
	"encoding/json"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/sim/internal/plan"
	"weir/sim/world"
)

// redistribute begins a drain or a rebalance, and takes it back after the operation's wait. It does not repeat a request that is lost.
func (c *client) redistribute(op *plan.Op) {
	begin := request{subject: "$JS.API.META.REBALANCE.START", body: fmt.Appendf(nil, `{"max_moves":%d}`, op.Delta)}
	end := request{subject: "$JS.API.META.REBALANCE.CANCEL"}
	if op.Kind == plan.OpDrain {
		begin = request{subject: "$JS.API.SERVER.DRAIN", body: fmt.Appendf(nil, `{"peer":%q,"max_moves":%d}`, world.Name(op.N), op.Delta)}
		end = undrain(world.Name(op.N))
	}
	l := c.load
	l.askSystem(begin, func(answer *message) {
		if answer == nil {
			l.redistributionInDoubt = true
		}
		if op.Wait > 0 {
			l.at(l.world.Now()+op.Wait*1_000_000, func() { l.askSystem(end, func(*message) {}) })
		}
		c.finished()
	})
}

func undrain(server string) request {
	return request{subject: "$JS.API.SERVER.UNDRAIN", body: fmt.Appendf(nil, `{"peer":%q}`, server)}
}

func (l *Workload) askSystem(ask request, then func(*message)) {
	l.system.whenReady(func() { l.system.request(ask, then) })
}

// EndRedistribution undoes the drains that are left, and sets done once no rebalance runs. A rebalance has to finish by itself, unless a
// server is gone for good.
func (l *Workload) EndRedistribution(done *bool) {
	if !slices.ContainsFunc(l.plan.Ops, func(op plan.Op) bool { return op.Kind == plan.OpDrain || op.Kind == plan.OpRebalance }) {
		*done = true
		return
	}
	if l.redistributionInDoubt {
		// A server that was cut off may still pass the request on, and nobody would undo a drain that begins after the last look.
		l.redistributionInDoubt = false
		l.at(l.world.Now()+repeatMax, func() { l.EndRedistribution(done) })
		return
	}
	again := func(*message) { l.later(func() { l.EndRedistribution(done) }) }
	l.askSystem(request{subject: "$JS.API.META.PLACEMENT"}, func(m *message) {
		var answer jsapi.PlacementResponse
		if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil {
			again(nil)
			return
		}
		if answer.PlacementReport == nil {
			again(nil)
			return
		}
		drained := slices.IndexFunc(answer.Servers, func(s jsapi.ServerPlacement) bool { return s.Drain != "" })
		switch {
		case drained >= 0:
			l.askSystem(undrain(answer.Servers[drained].Name), again)
		case answer.Rebalance == nil || answer.Rebalance.State != jsapi.RebalanceRunning:
			*done = true
		case len(l.world.Gone()) > 0:
			l.askSystem(request{subject: "$JS.API.META.REBALANCE.CANCEL"}, again)
		default:
			again(nil)
		}
	})
}
