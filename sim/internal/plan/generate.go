package plan

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// Options steer the generator.
type Options struct {
	// Plant is the plan's planted fault. Unless Ordinary is set, the plan focuses on exposing it and omits other features.
	Plant    string
	Ordinary bool
	// Nodes is the number of servers; 0 is one.
	Nodes int
	// Profile makes every seed use the tuned profile with the name; "" is all of them.
	Profile string
	// Swarm reports whether half of the seeds draw which kinds of faults and operations they use at all (swarm testing,
	// Groce et al. 2012). Without it every seed uses a tuned profile.
	Swarm bool
	// Scenario makes every seed draw the scenario with the name, and have the number of servers that it is written for.
	Scenario string
	// Buggify chooses the buggify sites: "all", "none", or names with commas between them. With "" and Swarm, each seed draws its own.
	Buggify string
}

// profile holds the relative weights of faults and operations in a plan.
type profile struct {
	name   string
	faults int // mean number
	ops    int // mean number
	kinds  map[string]int
	mix    map[string]int
}

// allFaults and allOps are the groups in a fixed order, because the order of draws must not come from a map.
var (
	allFaults = []string{FaultCrash, FaultError, FaultNoSpace, FaultSlow, FaultClock, FaultReset, FaultPause, FaultRot, FaultStop}
	allOps    = []string{OpPub, OpGet, OpMsgGet, OpSeq, OpInfo, OpPurge, OpDelete, OpFetch, OpWatch, OpConsumer, OpScratch, OpUpdate}
)

func everyOp() map[string]int {
	return map[string]int{OpPub: 50, OpGet: 12, OpMsgGet: 4, OpSeq: 4, OpInfo: 5, OpPurge: 1, OpDelete: 1, OpFetch: 20, OpWatch: 2, OpConsumer: 4, OpScratch: 1, OpUpdate: 1}
}

// checkpoints is the profile whose crashes fall into checkpoints.
const checkpoints = "checkpoints"

// tuned returns the profiles made for one kind of trouble each.
func tuned() []profile {
	return []profile{
		{"crash-storm", 8, 220, map[string]int{FaultCrash: 10, FaultReset: 2, FaultSlow: 1, FaultStop: 2}, everyOp()},
		{"disk-trouble", 5, 160, map[string]int{FaultCrash: 3, FaultError: 4, FaultNoSpace: 3, FaultSlow: 3}, everyOp()},
		{"consumer-storm", 5, 260, map[string]int{FaultCrash: 5, FaultReset: 5, FaultPause: 2, FaultClock: 1},
			map[string]int{OpPub: 40, OpFetch: 60, OpInfo: 1, OpDelete: 1, OpConsumer: 10}},
		{"cas-storm", 4, 260, map[string]int{FaultCrash: 5, FaultReset: 3, FaultPause: 1},
			map[string]int{OpPub: 70, OpGet: 25, OpMsgGet: 5}},
		{"restart-reads", 8, 200, map[string]int{FaultCrash: 1}, map[string]int{OpPub: 40, OpGet: 40, OpInfo: 10, OpSeq: 10}},
		{"clocks", 6, 200, map[string]int{FaultClock: 5, FaultCrash: 2, FaultPause: 2}, everyOp()},
		{checkpoints, 6, 240, map[string]int{FaultCrash: 1}, everyOp()},
		{"rot", 4, 160, map[string]int{FaultRot: 4, FaultCrash: 1}, everyOp()},
		{"calm", 0, 300, map[string]int{FaultSlow: 1}, everyOp()},
	}
}

// Generate draws the settings, streams, operations and faults of a seed. A plant in the options directs it.
func Generate(seed uint64, options Options) *Plan {
	g := &generator{Plan: &Plan{V: Version, Seed: seed, Plant: options.Plant}, options: options}
	g.generate()
	return g.Plan
}

// AddOperator adds upgrades, rollouts and drains to a share of the plans. They depend on what else goes wrong.
func AddOperator(p *Plan, options Options) {
	g := &generator{Plan: p, options: options}
	g.addUpgrade(options.Profile)
	g.addOperations()
	if p.Nodes == 2 {
		boundReplicas(reflect.ValueOf(p), 0, 2) // the workloads of a cluster ask for three
	}
}

// generator fills in a plan. Its methods named draw... and add... decide by the seed whether the plan gets something; those named make...
// rewrite it into one scenario.
type generator struct {
	*Plan
	options Options
}

// rand returns the draws of one part of the plan. Each part has a domain of its own, so that a new part leaves the others as they were.
func (g *generator) rand(domain string, ids ...uint64) *keyed.Rand {
	return keyed.Key(g.Seed).Rand(domain, ids...)
}

func (g *generator) generate() {
	r := g.rand("plan")
	chosen := g.chooseProfile(r)
	g.Profile = chosen.name
	g.Porcupine = r.Chance(100)
	g.drawKnobs(r)
	if g.Profile == checkpoints {
		g.Node.CheckpointBytes, g.Node.BlockBytes, g.Node.CacheBytes = 1<<10, 4<<10, 1
	}
	g.drawStreams(r)
	if g.options.Nodes > 1 {
		g.drawCluster(r, g.options.Nodes)
	}
	g.drawConsumers(r)
	g.Clients = r.Between(3, 9)
	count := max(10, chosen.ops/2+r.Below(chosen.ops))
	if g.Nodes > 1 {
		count *= clusterDensity
		g.Clients = r.Between(4, 12)
		g.AnswerMillis = int64(keyed.Pick(r, 400, 1_000, 4_000))
	}
	if g.Porcupine {
		g.Clients, count = r.Between(2, 4), r.Between(30, 120)
	}
	g.drawOps(r, &chosen, count)
	g.drawFaults(r, &chosen)
	if g.Porcupine {
		g.thinFaults()
	}
	g.reserveSpace()
	g.drawCrowdedBucket()
	g.changeBetweenStarts()
	if g.Nodes > 1 {
		g.addClusterScenarios(r)
	}
	if g.options.Profile == hour {
		g.stretch()
		return // side streams poll, so nothing would become idle
	}
	g.addMirrors()
	g.failReadsOfMirrors()
}

// addClusterScenarios adds, each to a share of the plans, the combinations of faults that independent draws rarely produce.
func (g *generator) addClusterScenarios(r *keyed.Rand) {
	g.drawLeaderChanges()
	rotten := g.drawBlockRot()
	g.drawLyingDisk()
	g.drawAbsences()
	g.drawFullDisks()
	g.confineDamage(r)
	if rotten {
		g.leadRotten()
	}
	g.drawServerWithoutJetStream()
	g.drawCatalogCorruption()
	g.drawStreamCorruption()
	g.drawWrongClock()
	g.drawCatalogDamage()
	g.drawSuspend()
	g.drawFaultFree()
	g.drawSilence()
	g.drawShrink()
}

// chooseProfile picks the profile of the plan.
func (g *generator) chooseProfile(r *keyed.Rand) profile {
	profiles := tuned()
	if g.options.Nodes > 1 {
		profiles = clusterTuned()
	}
	for _, chosen := range profiles {
		if chosen.name == g.options.Profile {
			return chosen
		}
	}
	swarms := g.options.Swarm && r.Chance(500)
	switch {
	case g.options.Nodes > 1 && swarms:
		return swarm(r, allClusterFaults, allClusterOps, everyClusterOp())
	case swarms:
		return swarm(r, allFaults, allOps, everyOp())
	default:
		return keyed.Pick(r, profiles...)
	}
}

// reserveSpace configures reserved disk space in most plans with a full disk.
func (g *generator) reserveSpace() {
	if slices.ContainsFunc(g.Faults, func(f Fault) bool { return f.Kind == FaultNoSpace }) {
		g.Node.ReserveBytes = keyed.Pick(g.rand("reserve"), 0, 8<<10, 64<<10)
	}
}

// CrowdedKeys is the number of keys of a bucket whose values do not fit into memory.
const CrowdedKeys = 24

// drawCrowdedBucket lets some plans have a bucket with more values than are kept in memory, and a disk that reads one at a time: reads
// of many keys take long, while the keys are written again.
func (g *generator) drawCrowdedBucket() {
	r := g.rand("crowd")
	at := slices.IndexFunc(g.Streams, func(s Stream) bool { return s.KV })
	if at < 0 || g.Porcupine || !r.Chance(250) {
		return
	}
	g.Streams[at].Keys, g.Streams[at].MaxMsgsPerSubject = CrowdedKeys, 1
	g.Node.Reads, g.Node.CacheBytes, g.Node.CheckpointBytes = 1, 1, 1<<10
	const readMicros = 3_000 // clients that read everything back wait for all reads before theirs
	g.Disk.WorkMeanMicros = min(g.Disk.WorkMeanMicros, readMicros)
}

// porcupineFaults bounds the faults of a small plan.
const porcupineFaults = 3

// thinFaults removes the faults that cause many unknown outcomes, to keep a small plan easy to read.
func (g *generator) thinFaults() {
	g.Faults = slices.DeleteFunc(g.Faults, func(f Fault) bool {
		return f.Kind == FaultError || f.Kind == FaultNoSpace || f.Kind == FaultRot || f.Kind == FaultPause || f.Kind == FaultWipe || f.Kind == FaultStray
	})
	g.Faults = g.Faults[:min(len(g.Faults), porcupineFaults)]
}

// swarm enables each kind with probability 1/2 and draws its weight.
func swarm(r *keyed.Rand, faults, ops []string, base map[string]int) profile {
	s := profile{name: "swarm", faults: r.Below(12), ops: r.LogBetween(40, 320), kinds: map[string]int{}, mix: map[string]int{}}
	for _, kind := range faults {
		weight := r.Between(1, 20)
		if r.Chance(500) && (kind != FaultRot && kind != FaultWipe && kind != FaultStray || r.Chance(300)) {
			s.kinds[kind] = weight
		}
	}
	for _, kind := range ops {
		weight := r.Between(1, 2*base[kind])
		if r.Chance(500) || kind == OpPub {
			s.mix[kind] = weight
		}
	}
	return s
}

func (g *generator) drawStreams(r *keyed.Rand) {
	g.Streams = append(g.Streams, Stream{Name: "ORDERS", Prefix: "orders", Keys: r.LogBetween(1, 16)})
	if r.Chance(600) {
		g.Streams = append(g.Streams, Stream{
			Name: "KV_bucket", Prefix: "$KV.bucket", Keys: r.LogBetween(1, 8), KV: true,
			MaxMsgsPerSubject: keyed.Pick(r, 1, 1, 2, 5),
		})
	}
	if r.Chance(400) {
		s := Stream{Name: "LIMITS", Prefix: "limits", Keys: r.LogBetween(1, 8)}
		switch r.Below(4) {
		case 0:
			s.MaxMsgs = r.LogBetween(3, 60)
		case 1:
			s.MaxMsgsPerSubject = r.LogBetween(1, 10)
		case 2:
			s.MaxBytes = r.LogBetween(1<<10, 16<<10)
		case 3:
			s.MaxAgeMillis = int64(r.LogBetween(200, 4_000))
		}
		g.Streams = append(g.Streams, s)
	}
	for i := range g.Streams {
		if s := &g.Streams[i]; !s.KV && (s.MaxAgeMillis == 0 || s.MaxAgeMillis > 1000) && r.Chance(300) {
			s.WindowMillis = int64(r.LogBetween(100, 2_000))
			if s.MaxAgeMillis != 0 {
				s.WindowMillis = min(s.WindowMillis, s.MaxAgeMillis)
			}
		}
	}
}

func (g *generator) drawConsumers(r *keyed.Rand) {
	for i := range r.Below(4) {
		stream := r.Below(len(g.Streams))
		c := Consumer{
			Stream: stream, Name: fmt.Sprintf("c%d", i), Key: -1,
			AckWaitMillis: int64(r.LogBetween(50, 5_000)),
			MaxDeliver:    keyed.Pick(r, -1, -1, -1, r.Between(1, 5)),
			MaxAckPending: r.LogBetween(1, 100),
		}
		if r.Chance(300) {
			c.Key = r.Below(g.Streams[stream].Keys)
		}
		if r.Chance(200) {
			for n := range r.Between(1, 3) {
				c.BackoffMillis = append(c.BackoffMillis, int64(r.Between(50, 400)<<n))
			}
			c.MaxDeliver = keyed.Pick(r, -1, len(c.BackoffMillis)+1)
		}
		if r.Chance(700) {
			c.VanishPerMille, c.NakPerMille = uint64(r.Below(300)), uint64(r.Below(300))
			c.TermPerMille = uint64(r.Below(50))
		}
		g.Consumers = append(g.Consumers, c)
	}
}

// idReuse is how many of 1000 publishes with an id reuse a recent one.
const idReuse = 250

func (g *generator) drawOps(r *keyed.Rand, chosen *profile, count int) {
	mix := make(map[string]int, len(chosen.mix))
	for _, kind := range allClusterOps {
		mix[kind] = chosen.mix[kind]
	}
	if len(g.Consumers) == 0 {
		mix[OpFetch], mix[OpConsumer] = 0, 0
	}
	gap := r.LogBetween(500, 60_000) // microseconds
	at, burst := 0, 0
	if g.Nodes > 1 {
		// A cluster forms first, and its faults need time to have consequences.
		gap = r.LogBetween(1_000, 30_000)
		at = int(g.Cluster.TickMillis) * g.Cluster.ElectionTicks * 3000
	}
	ids := 0
	for range count {
		if burst == 0 {
			at += r.Exp(gap)
			if r.Chance(50) {
				burst = r.Between(5, 30)
			}
		} else {
			burst--
		}
		op := Op{
			AtMillis: int64(at / 1000), Client: r.Below(g.Clients), Kind: keyed.Weighted(r, allClusterOps, mix),
			Stream: r.Below(len(g.Streams)),
		}
		stream := &g.Streams[op.Stream]
		op.Key = min(r.Exp(max(1, stream.Keys/2)), stream.Keys-1)
		switch op.Kind {
		case OpPub:
			g.fillPublish(r, &op, &ids)
		case OpGet, OpMsgGet, OpWatch, OpPurge:
			if r.Chance(200) {
				op.Key = -1
			}
			if op.Kind == OpPurge && r.Chance(300) {
				op.N = r.Between(1, 5)
			}
		case OpUpdate:
			op.Key = 0
		case OpStepDown, OpMetaStepDown, OpScale, OpPeerRemove:
			g.fillAdminOp(r, &op)
		case OpSeq, OpDelete:
			op.Key, op.Delta = 0, r.Exp(6)
		case OpScratch:
			op.Stream, op.Key, op.N = 0, 0, r.Between(0, 5)
		case OpConsumer:
			op.Consumer = r.Below(len(g.Consumers))
			op.Stream, op.Key = g.Consumers[op.Consumer].Stream, 0
		case OpFetch:
			op.Consumer = r.Below(len(g.Consumers))
			op.Stream, op.Key = g.Consumers[op.Consumer].Stream, 0
			op.N = r.LogBetween(1, 30)
			op.Wait = int64(keyed.Pick(r, 0, r.Between(20, 1500), r.Between(20, 1500)))
		}
		if stream.KV && op.Kind == OpDelete {
			op.Kind = OpGet // A bucket denies deletes.
		}
		g.Ops = append(g.Ops, op)
	}
	g.HealMillis = int64(at/1000) + 500
}

func (g *generator) fillPublish(r *keyed.Rand, op *Op, ids *int) {
	op.N = r.Exp(120)
	switch r.Below(10) {
	case 0, 1:
		if *ids > 0 && r.Chance(idReuse) {
			op.ID = fmt.Sprintf("m%d", max(0, *ids-1-r.Exp(4)))
		} else {
			op.ID = fmt.Sprintf("m%d", *ids)
			*ids++
		}
	case 2, 3, 4:
		op.Expect = ExpectSubject
		if r.Chance(200) {
			op.Delta = r.Between(-2, 2)
		}
	case 5:
		if op.Expect = ExpectLast; r.Chance(50) {
			op.Expect = ExpectWrong
		}
		if r.Chance(200) {
			op.Delta = r.Between(-2, 2)
		}
	}
	if g.Streams[op.Stream].KV && r.Chance(40) {
		op.Rollup = true
	}
}

func (g *generator) drawFaults(r *keyed.Rand, chosen *profile) {
	if chosen.faults == 0 {
		return
	}
	for range r.Below(2*chosen.faults + 1) {
		kind := keyed.Weighted(r, allClusterFaults, chosen.kinds)
		if kind == "" {
			return
		}
		f := g.drawFault(r, kind)
		if g.Nodes > 1 {
			g.aimFault(r, &f)
		}
		g.Faults = append(g.Faults, f)
		if f.Kind == FaultError && f.Disk == "sync" && chosen.kinds[FaultCrash] > 0 {
			// Only a power cut shows whether the server, or its next process, has relied on what the sync has left in the cache.
			cut := Fault{Kind: FaultCrash, Disk: memfs.LoseAll.String(), DurMillis: 1, Nodes: f.Nodes, Leads: f.Leads}
			cut.AtMillis = f.AtMillis + f.DurMillis + int64(r.LogBetween(50, 2_000))
			g.Faults = append(g.Faults, cut)
		}
	}
	slices.SortStableFunc(g.Faults, func(a, b Fault) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	for i := range g.Faults {
		g.HealMillis = max(g.HealMillis, g.Faults[i].AtMillis+g.Faults[i].DurMillis+10)
	}
}

// sparesLog is the share of disk errors, per mille, that spare the log. The others usually end the process.
const sparesLog = 500

func (g *generator) drawFault(r *keyed.Rand, kind string) Fault {
	f := Fault{AtMillis: int64(20 + r.Below(int(g.HealMillis))), Kind: kind}
	switch kind {
	case FaultPartition, FaultGray, FaultLoss, FaultSessions, FaultWipe, FaultStray: // aimFault draws the rest
	case FaultCrash:
		f.DurMillis = int64(r.LogBetween(1, 1_000))
		f.Disk = keyed.Pick(r, memfs.Strategies()...).String()
		if r.Chance(150) {
			f.Again = uint64(1 + r.Exp(20))
		}
		if g.Profile == checkpoints || r.Chance(400) {
			f.On = keyed.Pick(r, "save", "save", "save", "append")
		}
	case FaultError:
		f.DurMillis, f.Disk = int64(r.LogBetween(1, 500)), keyed.Pick(r, "write", "sync", "sync", "open", "read")
		f.N = int64(keyed.Pick(r, 0, 0, 1, r.Between(2, 5)))
		if r.Chance(sparesLog) {
			f.On = "groups"
		}
	case FaultNoSpace:
		f.DurMillis, f.N = int64(r.LogBetween(10, 2_000)), int64(r.LogBetween(1, 32<<10))
		if r.Chance(sparesLog) {
			f.On = "groups"
		} else if f.N%3 == 0 {
			f.On = "log" // every log write fails, including overwrites
		}
	case FaultSlow:
		f.DurMillis, f.N = int64(r.LogBetween(10, 3_000)), int64(r.LogBetween(2, 100))
	case FaultClock:
		f.N = int64(keyed.Pick(r, -3_600_000, 3_600_000, r.Between(-5_000, 5_000), r.Between(-50, 50)))
	case FaultReset:
		f.N = int64(r.Between(-1, g.Clients-1))
	case FaultStop:
		f.DurMillis = int64(r.LogBetween(1, 300))
	case FaultPause:
		f.DurMillis = int64(r.LogBetween(1, 5_000))
	case FaultRot:
		const runningOf = 5 // one in this many damages the files of a running server
		f.DurMillis, f.Disk = int64(r.LogBetween(1, 300)), keyed.Pick(r, "log", "log", "log", "blocks", "checkpoint")
		if f.N = int64(r.Uint64() >> 1); f.N%runningOf == 0 {
			f.On = "running"
		}
	default:
		panic("plan: fault of kind " + kind)
	}
	return f
}

// SortByTime restores the order of the faults and the operations of a plan.
func SortByTime(p *Plan) {
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	slices.SortStableFunc(p.Ops, func(a, b Op) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
}
