package aimed

import (
	"slices"

	"weir/model/meta"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// A snapshot, a transfer of leadership and a change of members each take a moment, so a fault at a random time seldom meets one.

// busyClusterPerMille is the share of the suitable plans that AtReplication changes.
const busyClusterPerMille = 400

// replicationSites are the buggify sites that keep a cluster busy.
var replicationSites = []string{
	"repeat-round", "checkpoint-early", "revert-checkpoint", "end-entry", "pause-proposals", "postpone-entry", "quiesce-early",
	"assume-heartbeats", "drop-append", "repair-replica", "small-pieces", "restart-snapshot", "unload-state", "narrow-window",
	"keep-few-copies", "drain-leader", "full-route", "sweep-requests", "forget-results",
}

// SuitsReplication reports whether a plan is that of a cluster which can have further faults.
func SuitsReplication(p *plan.Plan) bool {
	excluded := slices.ContainsFunc(ChainsRow.Excludes, func(holds scenario.Condition) bool { return holds(p) })
	return !excluded && p.Nodes >= 3 && plan.ToleratesRestarts(p)
}

// AtReplication makes the servers of some cluster plans take the rare paths of replication often, and aims faults at those paths. With
// forced, it does so in every plan that suits it.
func AtReplication(p *plan.Plan, forced bool) {
	r := keyed.Key(p.Seed).Rand("replication")
	if drawn := r.Chance(busyClusterPerMille) || forced; !drawn || !SuitsReplication(p) {
		return
	}

	for _, site := range replicationSites {
		if r.Chance(600) && !slices.Contains(p.Buggify, site) {
			p.Buggify = append(p.Buggify, site)
		}
	}
	p.Cluster.LogTailBytes = keyed.Pick(r, 256, 1<<10)
	if p.LastByte == nil {
		p.Node.CheckpointLagBytes = keyed.Pick(r, 0, 0, 4<<10)
	}
	if slices.Contains(p.Buggify, "unload-state") && p.Node.MemoryBytes == 0 {
		p.Node.MemoryBytes = 100 << 20 // only a server with a limit unloads
	}

	d := &scenario.Draw{Plan: p, Rand: r}
	administerAfterFaults(d)
	for range r.Between(3, 8) {
		interrupt(d)
	}
	if r.Chance(400) {
		hangDisk(d)
	}
	stopInStages(d)
	plan.SortByTime(p)
}

// administerAfterFaults moves leaders and replicas just when a server has returned and catches up.
func administerAfterFaults(d *scenario.Draw) {
	p, r := d.Plan, d.Rand

	// Only the plan's own changes of replicas are known to suit its faults and scenarios.
	ops := slices.DeleteFunc(slices.Clone(p.Ops), func(op plan.Op) bool { return op.Kind != plan.OpScale && op.Kind != plan.OpPeerRemove })
	ops = append(ops, plan.Op{Kind: plan.OpMetaStepDown})
	for stream := range p.Streams {
		ops = append(ops, plan.Op{Kind: plan.OpStepDown, Stream: stream})
	}
	for range r.Between(2, 8) {
		op, f := keyed.Pick(r, ops...), keyed.Pick(r, p.Faults...)
		op.AtMillis = min(f.AtMillis+f.DurMillis+int64(r.LogBetween(10, 1_000)), p.HealMillis-1)
		op.Client = r.Below(p.Clients)
		p.Ops = append(p.Ops, op)
	}
}

// interrupt adds a fault that waits for one of plan.ReplicationTriggers.
func interrupt(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	f := followUp(d, keyed.Pick(r, plan.ReplicationTriggers...), int64(r.Between(int(p.HealMillis/8), int(p.HealMillis*3/4))))
	f.N = int64(r.LogBetween(10, 20_000))
	switch r.Below(3) {
	case 0:
		f.Kind, f.Disk = plan.FaultSessions, ""
	case 1:
		f.Kind, f.Disk = plan.FaultPause, ""
		f.DurMillis = int64(r.LogBetween(10, int(2*p.ElectionMillis())))
	}
	p.Faults = append(p.Faults, f)
}

// hangDisk lets the disk of a leader hang for about as long as it takes the server to notice.
func hangDisk(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	f := plan.Fault{
		AtMillis: int64(r.Between(int(p.HealMillis/8), int(p.HealMillis/2))), DurMillis: int64(r.Between(4_000, 8_000)),
		Kind: plan.FaultSlow, Disk: plan.Hangs, On: keyed.Pick(r, "", "log", "groups"),
		Leads: uint64(meta.FirstGroup) + uint64(r.Below(len(p.Streams))),
	}
	add(p, f, f.DurMillis)
}

// stopInStages restarts servers under load, with all stages of a graceful shutdown.
func stopInStages(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	for range r.Below(3) {
		at := min(keyed.Pick(r, p.Ops...).AtMillis, p.HealMillis/2) // most operations come in bursts
		p.Faults = append(p.Faults, plan.Fault{
			AtMillis: at, DurMillis: int64(r.LogBetween(1, 300)), Kind: plan.FaultStop, Hold: true, Nodes: 1 << r.Below(p.Nodes),
		})
	}
}
