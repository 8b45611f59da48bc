package aimed

import (
	"weir/disk/memfs"
	"weir/model/meta"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenarios/disks"
	"weir/sim/internal/scenarios/features"
)

// Direction makes the directed plans of a plant that needs more to coincide than its scenario often draws. They begin as plan.Healthy with
// that scenario alone, and keep its clients and judges.
type Direction struct {
	// Nodes and Scenario are those that the plant names. Scenario may be "".
	Nodes    int
	Scenario string
	// Shape adds the settings, operations and faults.
	Shape func(*plan.Plan, *keyed.Rand)
}

// Directions are indexed by the name of the plant.
var Directions = map[string]Direction{
	"balance-to-slow-disk":        {3, "disks", disks.OnlySlow},
	"catch-up-keeps-removed":      {3, "disks", disks.AwayFromBucket},
	"catch-up-matches-files":      {3, "disks", disks.AwayFromBucket},
	"catch-up-mixes-histories":    {3, "disks", disks.AwayFromMirror},
	"counts-forgotten-entries":    {3, "blackout", returnWithLongerLog},
	"draft-error-stops-log":       {1, "", failDrafts},
	"drafts-after-failed-sync":    {1, "", failDrafts},
	"healthy-right-after-stall":   {3, "disks", disks.OnlyLogHangs},
	"lineage-ignores-end":         {1, "graph", onlyRestore},
	"mirror-keeps-expiry-cursor":  {1, "bursts", features.OnlyMirror},
	"move-acks-early":             {3, "moves", loseMovedMessages},
	"mqtt-will-twice":             {3, "mqtt", restartTogether},
	"read-before-term":            {1, "", readAtRestarts},
	"readers-start-stale":         {3, "readers", strandLeaderOfReaders},
	"restored-origin-doubles":     {1, "graph", onlyRestore},
	"schedule-fires-missed-times": {1, "schedules", missFirings},
	"skips-fsync":                 {1, "", cutPowerAfterPublishes},
	"snapshot-keeps-feed":         {3, "graph", missDeletionOfCopy},
	"sourcing-skips-gap":          {3, "sourcing", loseExternalDeliveries},
	"start-trusts-cache":          {1, "", cutPowerAfterFailedSync},
	"stopz-counts-on-hung-disk":   {3, "disks", disks.OnlyStoreHangs},
	"sweep-by-cached-views":       {1, "random-config", sweepInSteps},
}

// settledMillis is when a healthy cluster has formed, and its first streams have leaders.
const settledMillis = 4_000

// repeat lets the clients take turns at an operation on the first stream, about every so many milliseconds of a period.
func repeat(p *plan.Plan, r *keyed.Rand, kind string, from, to int64, every int) {
	for at := from; at < to; at += int64(r.Between(1, 2*every)) {
		p.Ops = append(p.Ops, plan.Op{AtMillis: at, Client: len(p.Ops) % p.Clients, Kind: kind})
	}
}

// returnWithLongerLog lets one disk keep what the others lose in a blackout. Its server returns when they have written other entries.
func returnWithLongerLog(p *plan.Plan, r *keyed.Rand) {
	at, keeper := int64(settledMillis+r.Between(1_000, 3_000)), r.Below(p.Nodes)
	p.Cluster.LazyMillis, p.Node.CheckpointBytes = 2_000, 1<<20

	p.Faults = nil
	for node := range p.Nodes {
		f := plan.Fault{AtMillis: at, DurMillis: 100, Kind: plan.FaultCrash, On: plan.Beyond, Nodes: 1 << node, Disk: memfs.LoseAll.String()}
		if node == keeper {
			f.DurMillis, f.Disk = int64(r.Between(3_000, 8_000)), memfs.KeepAll.String()
		}
		add(p, f, f.DurMillis)
	}

	repeat(p, r, plan.OpPub, at-1_000, at, 30)
	repeat(p, r, plan.OpPub, at, p.HealMillis, 200)
}

// onlyRestore leaves out of a graph all that would excuse a copy for a message that it lacks, or has twice, after a restore.
func onlyRestore(p *plan.Plan, r *keyed.Rand) {
	for range len(p.Graph.Steps) {
		p.Graph.Steps = append(p.Graph.Steps, r.Uint64()>>32)
	}
	p.HealMillis *= 2

	p.Graph.Focus, p.Graph.Via = plan.FocusRestores, plan.ViaDomain
	p.Graph.Without = []string{"delete", "delete-message", "memory-streams", "purge", "reselect", "retention", "schedule", "update"}
}

// missDeletionOfCopy keeps the server of an origin away while its copy is deleted, and until the catalog has dropped that part of its log.
func missDeletionOfCopy(p *plan.Plan, r *keyed.Rand) {
	const awayMillis = 16_000
	g, node := p.Graph, r.Below(p.Nodes)
	p.Node.CheckpointBytes, p.Cluster.LogTailBytes = 2<<10, 1<<10
	add(p, plan.Fault{AtMillis: settledMillis, DurMillis: awayMillis, Kind: plan.FaultPartition, Nodes: 1 << node}, awayMillis)

	g.Focus, g.Via, g.EveryMillis = "", "", p.HealMillis/int64(len(g.Steps))
	g.Away, g.AwayMillis = node+1, settledMillis+3*p.ElectionMillis()
	repeat(p, r, plan.OpUpdate, g.AwayMillis, p.HealMillis, 400)
}

// loseFrames holds the frames to one server after the other, too briefly for an election, and then resets its sessions.
func loseFrames(p *plan.Plan, r *keyed.Rand) {
	node := r.Below(p.Nodes)
	for at := int64(settledMillis); at < p.HealMillis-1_000; at += int64(r.Between(800, 1_200)) {
		hold := int64(r.Between(200, 500))
		node = (node + 1) % p.Nodes
		p.Faults = append(p.Faults,
			plan.Fault{AtMillis: at, DurMillis: hold + 1, Kind: plan.FaultPartition, On: plan.ShapeIn, Hold: true, Nodes: 1 << node},
			plan.Fault{AtMillis: at + hold, Kind: plan.FaultSessions, Nodes: 1 << node})
	}
}

func loseExternalDeliveries(p *plan.Plan, r *keyed.Rand) {
	s := p.Sourcing
	s.Via, s.Count, s.EveryMillis = keyed.Pick(r, plan.ViaAccount, plan.ViaDomain), 50, 150
	loseFrames(p, r)
}

func loseMovedMessages(p *plan.Plan, r *keyed.Rand) {
	p.Move.Count, p.Move.AtMillis = 64, settledMillis-1_000
	p.Disk.SyncMinMicros = 40_000 // the publisher waits for each ack, and is to be busy throughout
	loseFrames(p, r)
}

// restartTogether kills all servers, twice. A device then finds no other one that takes over its session before its own is known to be gone.
func restartTogether(p *plan.Plan, r *keyed.Rand) {
	for _, at := range []int64{settledMillis, 3 * settledMillis} {
		down := int64(r.LogBetween(1, 500))
		add(p, plan.Fault{AtMillis: at, DurMillis: down, Kind: plan.FaultCrash, Nodes: 1<<p.Nodes - 1, Disk: memfs.KeepAll.String()}, settledMillis)
	}
}

// readAtRestarts kills a server whose log does not yet say that its last entries are committed. Its disk is so slow that the clients are
// back before its first appends are durable.
func readAtRestarts(p *plan.Plan, r *keyed.Rand) {
	p.Clients, p.Disk.SyncMinMicros = 8, int64(r.Between(20_000, 60_000))
	for at := int64(2_000); at < p.HealMillis; at += 1_500 {
		repeat(p, r, plan.OpPub, at-400, at-200, 50)
		p.Faults = append(p.Faults, plan.Fault{AtMillis: at, DurMillis: 1, Kind: plan.FaultCrash, Disk: memfs.KeepAll.String()})
		repeat(p, r, keyed.Pick(r, plan.OpGet, plan.OpInfo), at, at+300, 15)
	}
}

// cutPowerAfterFailedSync fails one sync under load, and cuts the power when the next process has written behind it.
func cutPowerAfterFailedSync(p *plan.Plan, r *keyed.Rand) {
	// A hole remains only if the lost write has a sector that the next one does not touch.
	p.Disk.SectorBytes, p.Node.CheckpointBytes = 512, 256

	for at := int64(2_000); at < 9_000; at += 1_000 {
		add(p, plan.Fault{AtMillis: at, DurMillis: 100, Kind: plan.FaultError, Disk: "sync", On: keyed.Pick(r, "", "groups", "groups"), N: 1}, 100)
		add(p, plan.Fault{AtMillis: at + int64(r.Between(300, 600)), DurMillis: 1, Kind: plan.FaultCrash, Disk: memfs.LoseAll.String()}, 1)
		repeat(p, r, plan.OpPub, at-100, at+400, 10)
	}
}

// cutPowerAfterPublishes cuts the power while the acknowledged messages are only in the log.
func cutPowerAfterPublishes(p *plan.Plan, r *keyed.Rand) {
	at := int64(r.Between(1_000, 2_000))
	repeat(p, r, plan.OpPub, at-500, at, 50)
	add(p, plan.Fault{AtMillis: at, DurMillis: 100, Kind: plan.FaultCrash, Disk: memfs.LoseAll.String()}, 100)
}

// missFirings keeps the only server down while a repeating schedule is due several times.
func missFirings(p *plan.Plan, r *keyed.Rand) {
	first := &p.Schedules.Each[0]
	first.AtMillis, first.Seconds, first.Repeats = int64(r.Between(500, 2_000)), 1, true

	at, down := int64(r.Between(3_000, 5_000)), int64(r.Between(5_000, 10_000))
	// The run goes on after the restart, so that the schedule can fire again before it is purged.
	add(p, plan.Fault{AtMillis: at, DurMillis: down, Kind: plan.FaultCrash, Disk: memfs.KeepAll.String()}, down+2_000)
}

// strandLeaderOfReaders pauses and cuts off the leader of the scenario's stream until another one has acknowledged messages.
func strandLeaderOfReaders(p *plan.Plan, r *keyed.Rand) {
	leads, still := uint64(meta.FirstGroup)+uint64(len(p.Streams)), int64(r.Between(2_500, 3_500))
	add(p, plan.Fault{AtMillis: settledMillis, DurMillis: still, Kind: plan.FaultPause, Leads: leads}, still)
	add(p, plan.Fault{AtMillis: settledMillis, DurMillis: still + 1_000, Kind: plan.FaultPartition, Leads: leads, Hold: true}, still+1_000)
}

// sweepInSteps makes a sweep of a few messages outlast its entry, so that where it ends is part of the state.
func sweepInSteps(p *plan.Plan, _ *keyed.Rand) { p.Node.Scale = plan.ScaleHighest }

// failDrafts gives every publish a prewritten block, and fails some of the calls that write those blocks.
func failDrafts(p *plan.Plan, r *keyed.Rand) {
	p.Node.DraftBytes = 1
	repeat(p, r, plan.OpPub, 500, p.HealMillis, 50)
	aimAtDrafts(p, r)
}
