package console

import (
	"fmt"
	"strings"

	"weir/model/jsapi"
)

// addPlacement shows drains, a rebalance and moving streams, as the catalog of the server that was asked has them.
func (s *state) addPlacement(r *jsapi.PlacementReport) {
	if r == nil {
		return
	}
	for _, member := range r.Servers {
		if member.Drain == "" {
			continue
		}
		if left := member.Replicas + member.Leaving; left > 0 {
			s.Activities = append(s.Activities, fmt.Sprintf("%s is %s, with %s left", member.Name, member.Drain, count(left, "replica")))
		} else {
			s.Activities = append(s.Activities, fmt.Sprintf("%s is empty, and is avoided until: weir drain %[1]s --undo", member.Name))
		}
	}
	if b := r.Rebalance; b != nil && b.State == jsapi.RebalanceRunning {
		s.Activities = append(s.Activities, fmt.Sprintf("A rebalance has moved %s, with about %d to go", count(b.Moved, "replica"), b.Remaining))
		if len(b.WaitsFor) > 0 {
			s.Problems = append(s.Problems, Problem{
				About: "The rebalance", What: "it waits for " + strings.Join(b.WaitsFor, ", "),
				Remedy: "Bring these servers back or remove them, or end it with: weir rebalance --cancel",
			})
		}
	}
	if r.Moving > 0 {
		s.Activities = append(s.Activities, "The replicas of "+count(r.Moving, "stream")+" are moving")
	}
	reported := map[string]bool{}
	for _, stuck := range r.Stuck {
		if !reported[stuck.Server] {
			reported[stuck.Server] = true
			s.Problems = append(s.Problems, Problem{
				About: stuck.Server, What: fmt.Sprintf("it cannot be emptied, because %s > %s cannot leave it: %s", stuck.Account, stuck.Stream, stuck.Reason),
				Remedy: "Add a server, or change the stream's placement or replicas; weir placement lists more such streams. To give up: weir drain " +
					stuck.Server + " --undo",
			})
		}
	}
}
