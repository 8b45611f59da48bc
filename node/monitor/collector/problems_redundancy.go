package collector

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"weir/model/meta"
	"weir/node/monitor"
)

// checkRedundancy reports a stream that would survive fewer failures than its configuration promises, although all its servers may be well.
func (d *diagnosis) checkRedundancy(entry *meta.Stream) {
	if placed, why := d.env.Catalog().Shortage(entry, &d.view); placed < entry.Config.Replicas {
		p := monitor.Problem{
			Kind: monitor.ProblemReplicasMissing, Account: entry.Account, Stream: entry.Name,
			What: fmt.Sprintf("the stream asks for %s, and has %d on the servers of the cluster",
				english.Plural(entry.Config.Replicas, "replica", ""), placed),
			Remedy:  monitor.ProblemReplicasMissing.Remedy(),
			Command: "weir placement",
		}
		mayHaveData := func(r meta.Replica) bool { return !d.env.Catalog().Lost(r.Server) }
		if !slices.ContainsFunc(slices.Concat(entry.Replicas, entry.Former), mayHaveData) {
			p.Remedy = "No replica is left to copy from. Delete the stream, and restore it from a backup. See weir help lost-majority."
		}
		if why != "" {
			p.What += ": " + why
		}
		d.add(p)
	}

	if zone, replicas := d.env.Catalog().CriticalZone(entry, &d.view); replicas > 0 {
		where := "in the zone " + zone
		if zone == "" {
			where = "on servers without a tag that begins with " + d.view.UniqueTag
		}
		d.add(monitor.Problem{
			Kind: monitor.ProblemZoneShared, Account: entry.Account, Stream: entry.Name, Item: zone,
			What: fmt.Sprintf("%d of the stream's %d replicas are %s, so the stream stops if these servers fail together",
				replicas, len(entry.Replicas), where),
			Remedy:  monitor.ProblemZoneShared.Remedy(),
			Command: "weir placement",
		})
	}
}
