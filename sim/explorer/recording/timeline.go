package recording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/plan"
	"weir/sim/trace"
)

// Moment is one line of a timeline.
type Moment struct {
	// At is the virtual time since the start of the run.
	At        time.Duration
	Who, What string
}

// Timeline returns a run in the few lines that a person needs to follow it: the faults, the crashes and restarts, the leaders of the plan's
// streams, and what the plan's clients did. For a failed run it ends with the first violation.
func (r *Recording) Timeline() []Moment {
	moments := slices.Concat(r.serverMoments(), r.callMoments(), r.requestMoments())
	slices.SortStableFunc(moments, func(a, b Moment) int { return cmp.Compare(a.At, b.At) })
	if len(r.Findings) == 0 {
		return moments
	}

	// A finding without a time is about the final state.
	first := r.Findings[0]
	end := time.Duration(cmp.Or(first.At, r.End))
	moments = slices.DeleteFunc(moments, func(m Moment) bool { return m.At > end })
	return append(moments, Moment{At: end, Who: "VIOLATION", What: first.Class + ": " + first.Text})
}

func (r *Recording) serverMoments() (moments []Moment) {
	crashed := make([]bool, r.Servers)
	at := time.Duration(0)
	for i, code := range r.Events.Code {
		at += time.Duration(r.Events.At[i])
		lane := r.Events.Lane[i]
		text := r.Texts[r.Events.Text[i]]

		switch trace.Code(code) {
		case trace.Fault:
			moments = append(moments, Moment{At: at, Who: "fault", What: text})
		case trace.Crash:
			crashed[lane] = true
			moments = append(moments, Moment{At: at, Who: r.Lanes[lane].Name, What: text})
		case trace.Boot:
			if crashed[lane] {
				moments = append(moments, Moment{At: at, Who: r.Lanes[lane].Name, What: "starts again"})
			}
		case trace.Role:
			leadsStream := func(s plan.Stream) bool { return strings.HasPrefix(text, "leads "+s.Name+" ") }
			if r.Servers > 1 && slices.ContainsFunc(r.Plan.Streams, leadsStream) {
				moments = append(moments, Moment{At: at, Who: r.Lanes[lane].Name, What: text})
			}
		}
	}
	return moments
}

// callMoments returns the recorded operations of the plan's clients, each at the time of its call. The other clients set the run up and read
// it back.
func (r *Recording) callMoments() (moments []Moment) {
	for i, lane := range r.Calls.Lane {
		if lane < r.Servers+r.Plan.Clients {
			moments = append(moments, Moment{At: time.Duration(r.Calls.Call[i]), Who: r.Lanes[lane].Name, What: r.Texts[r.Calls.Text[i]]})
		}
	}
	return moments
}

// requestMoments returns the operations of the plan that no history records, at the times for which they were planned.
func (r *Recording) requestMoments() (moments []Moment) {
	for i := range r.Plan.Ops {
		op := &r.Plan.Ops[i]
		if what := requestText(r.Plan, op); what != "" {
			moments = append(moments, Moment{At: time.Duration(op.AtMillis) * time.Millisecond, Who: clientName(r.Plan, op.Client), What: what})
		}
	}
	return moments
}

// requestText describes an operation, or returns "" for one that histories record.
func requestText(p *plan.Plan, op *plan.Op) string {
	stream := p.Streams[op.Stream].Name
	switch op.Kind {
	case plan.OpFetch:
		return "pulls from consumer " + p.Consumers[op.Consumer].Name
	case plan.OpConsumer:
		return "asks for the state of consumer " + p.Consumers[op.Consumer].Name
	case plan.OpWatch:
		return "watches " + stream
	case plan.OpScratch:
		return "creates, uses and deletes a stream of its own"
	case plan.OpUpdate:
		return "updates the description of " + stream
	case plan.OpStepDown:
		return "asks the leader of " + stream + " to step down"
	case plan.OpMetaStepDown:
		return "asks the leader of the catalog to step down"
	case plan.OpScale:
		return fmt.Sprintf("sets the replicas of %s to %d", stream, op.N)
	case plan.OpPeerRemove:
		return fmt.Sprintf("removes the replica of %s from server %d", stream, op.N+1)
	case plan.OpDrain:
		return fmt.Sprintf("drains server %d", op.N+1)
	case plan.OpRebalance:
		return "starts a rebalance"
	}
	return ""
}
