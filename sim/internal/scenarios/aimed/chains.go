package aimed

import (
	"slices"

	"weir/disk/memfs"
	"weir/model/meta"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// ChainsRow lets one fault trigger the next: a server loses power, is killed or is restarted soon after one of plan.Triggers. The seed's
// own faults rarely fail a sync or overwrite the tail of a log, so the row also brings about these two events.
//
// A restart at the end of a run could hide that an earlier fault has left a server stuck. So only half of the seeds draw the row.
var ChainsRow = scenario.Row{
	Name: "chained-faults", PerMille: 500, Excludes: append([]scenario.Condition{manyStreams}, excluded...), Draw: drawChains,
}

// manyStreams holds if a run has the scenario many-streams. ChainsRow prolongs the faults, which costs too much with that many groups.
func manyStreams(p *plan.Plan) bool { return p.Scenario("many-streams") != nil }

// clusterTriggers never happen on a single server, or only when a group starts.
var clusterTriggers = []string{plan.AfterOverwrittenTail, plan.AfterVote, plan.AfterSnapshot}

func drawChains(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	triggers := plan.Triggers
	if p.Nodes <= 1 {
		triggers = slices.DeleteFunc(slices.Clone(triggers), func(name string) bool { return slices.Contains(clusterTriggers, name) })
	}

	// These faults wait for a trigger that the seed happens to cause, and never strike if it causes none.
	for range r.Between(1, 3) {
		p.Faults = append(p.Faults, followUp(d, keyed.Pick(r, triggers...), int64(r.Below(int(p.HealMillis/2)+1))))
	}

	failSync(d, afterFaults(p))
	if p.Nodes > 1 {
		overwriteTail(d, afterFaults(p))
	} else {
		failSync(d, afterFaults(p))
	}
}

// afterFaults returns when the servers have got over the faults of a plan. Among those faults, most attempts to bring about a trigger would
// meet a server that is down, or a stream that has no leader or does not exist yet.
func afterFaults(p *plan.Plan) int64 {
	const reconnectMillis = 300
	return max(p.HealMillis, settledMillis) + p.ElectionMillis() + reconnectMillis
}

// addClients adds four clients, each of which carries out op at a random time between op.AtMillis and op.AtMillis+within. The
// clients are new, because the plan's other clients may still be waiting for an answer that a fault has lost.
func addClients(d *scenario.Draw, op plan.Op, within int64) {
	p, from := d.Plan, op.AtMillis
	for range 4 {
		op.Client = p.Clients
		op.AtMillis = from + int64(d.Rand.Below(int(within)+1))
		p.Ops = append(p.Ops, op)
		p.Clients++
	}
}

// followUp draws a fault that waits, from a time on, for a trigger on any server.
func followUp(d *scenario.Draw, trigger string, at int64) plan.Fault {
	r := d.Rand
	all := uint64(1)<<d.Plan.Machines() - 1
	f := plan.Fault{AtMillis: at, DurMillis: int64(r.LogBetween(1, 300)), Kind: plan.FaultCrash, On: trigger, Nodes: all}

	// The fault comes before the server's next write, within its next few writes, or around its next checkpoint or restart.
	f.N = int64(keyed.Pick(r, r.Below(100), r.LogBetween(500, 30_000), r.LogBetween(30_000, 1_000_000)))

	switch r.Below(4) {
	case 0:
		f.Kind = plan.FaultStop
	case 1:
		f.Disk = memfs.KeepAll.String()
	case 2:
		f.Disk = memfs.LoseAll.String()
	default:
		f.Disk = keyed.Pick(r, memfs.Strategies()...).String()
	}
	return f
}

// addFollowUp adds a triggered fault, and makes the faults last long enough for it to strike if its trigger comes within so many
// milliseconds.
func addFollowUp(p *plan.Plan, f plan.Fault, within int64) {
	add(p, f, within+f.N/1000+f.DurMillis)
}

// failSync fails syncs on a server while clients publish, and then cuts its power.
func failSync(d *scenario.Draw, at int64) {
	p, r := d.Plan, d.Rand
	stream := r.Below(len(p.Streams))

	// After a single failure the next sync succeeds, which tempts a server to go on.
	cause := plan.Fault{AtMillis: at, DurMillis: int64(r.LogBetween(50, 500)), Kind: plan.FaultError, Disk: "sync"}
	cause.N = keyed.Pick[int64](r, 1, 1, 1, 0)
	write := plan.Op{AtMillis: at, Kind: plan.OpPub, Stream: stream, N: r.LogBetween(10, 4_000)}

	// The log is synced first, so it must be spared if the sync of a block or a checkpoint is to fail. The writes then have to cause a
	// checkpoint.
	if p.Node.CheckpointBytes <= 8<<10 && r.Chance(600) {
		cause.On = "groups"
		write.N = p.Node.CheckpointBytes / 2
	}
	if p.Nodes > 1 && r.Chance(500) {
		cause.Leads = uint64(meta.FirstGroup) + uint64(stream)
	} else {
		cause.Nodes = 1 << r.Below(max(p.Nodes, 1))
	}
	add(p, cause, cause.DurMillis)
	addClients(d, write, cause.DurMillis/2)

	// What a failed sync has left in the cache outlives the process, so only a power failure shows whether the server has relied on it.
	cut := followUp(d, plan.AfterFailedSync, at)
	if cut.Kind == plan.FaultStop || cut.Disk == memfs.KeepAll.String() {
		cut.Kind = plan.FaultCrash
		cut.Disk = memfs.LoseAll.String()
	}
	addFollowUp(p, cut, cause.DurMillis)
}

// overwriteTail keeps a leader from sending until it has been replaced. It still gets requests, so it appends entries that its successor
// overwrites.
func overwriteTail(d *scenario.Draw, at int64) {
	p, r := d.Plan, d.Rand
	stream := r.Below(len(p.Streams))
	group := uint64(meta.FirstGroup) + uint64(stream)
	write := plan.Op{AtMillis: at, Kind: plan.OpPub, Stream: stream, N: 10}
	if p.Streams[stream].Replicas <= 1 {
		// Such a stream has no other leader, but the catalog has.
		group = uint64(meta.Group)
		write = plan.Op{AtMillis: at, Kind: plan.OpUpdate, Stream: stream}
	}

	cause := plan.Fault{AtMillis: at, DurMillis: 2 * p.ElectionMillis(), Kind: plan.FaultPartition, On: plan.ShapeOut, Leads: group}
	cause.Hold = r.Chance(500)
	add(p, cause, cause.DurMillis)
	addClients(d, write, p.ElectionMillis()/8)

	addFollowUp(p, followUp(d, plan.AfterOverwrittenTail, at), cause.DurMillis+p.ElectionMillis()/2)
}
