package console

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
)

// activities describes drains, a rebalance and moving streams.
func activities(r *jsapi.PlacementReport) (lines []string) {
	if r == nil {
		return nil
	}
	for _, member := range r.Servers {
		if member.Drain == "" {
			continue
		}
		if left := member.Replicas + member.Leaving; left > 0 {
			lines = append(lines, fmt.Sprintf("%s is %s, with %s left", member.Name, member.Drain, english.Plural(left, "replica", "")))
		} else {
			lines = append(lines, member.Name+" is empty, and is avoided until: "+command("", "weir drain --undo", member.Name).Line)
		}
	}

	if b := r.Rebalance; b != nil && b.State == jsapi.RebalanceRunning {
		lines = append(lines, fmt.Sprintf("A rebalance has moved %s, with about %d to go",
			english.Plural(b.Moved, "replica", ""), b.Remaining))
	}
	if r.Moving > 0 {
		lines = append(lines, "The replicas of "+english.Plural(r.Moving, "stream", "")+" are moving")
	}
	return lines
}
