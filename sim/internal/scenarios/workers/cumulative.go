package workers

import (
	"fmt"
	"slices"
	"time"

	"weir/linearizability/consumers"
	"weir/model/rules"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// CumulativeRow is a short run on servers of its own. A push consumer and a pull consumer with the ack policy "all" replay a stream or a
// mirror from slow disks, each to one reader. Meanwhile leaders step down or fail, the servers of the readers stop or fail, and
// routes stall or break. A new message follows each of these events. Some readers keep leaving their subscriptions, as a library does after
// each fetch, and in some runs an observer subscribes to all inboxes.
//
// Every message has to reach its reader. A connection breaks only together with its server here, so nothing excuses a message.
// Until the first failure no message may come twice, and none ever follows its own repetition on a connection. A third consumer takes no acks. Its reader may miss only what was on its own
// connection when that broke, and the stop of a single server must repeat nothing for it. A fourth reader holds its
// messages through all events, and must then still have every attempt of a low max_deliver (cumulative_holder.go).
var CumulativeRow = scenario.Row{
	Name: "cumulative-acks", PerMille: 150, Epilogue: true, OwnServers: true, AvoidsDamage: true,
	Start: startReplay,
}

const (
	// replayMessages are stored before the readers begin.
	replayMessages = 120
	// replayAckWait outlasts any step-down, so that no message comes again before a failure.
	replayAckWait = 10 * time.Second
	// replayPatience is how long the readers get for their next message, which may have to wait for an election and an ack wait.
	replayPatience = 40 * time.Second
)

// replay is the state of the scenario.
type replay struct {
	*sites.Pair
	rand *keyed.Rand
	// stream is the one that the readers read.
	stream  string
	readers []*reader
	// stored counts the messages so far.
	stored int
	// failures counts the servers and routes that have failed so far.
	failures int
	// stops counts the orderly stops of a single server among them.
	stops int
}

func startReplay(e *scenario.Env) scenario.Running {
	r := &replay{rand: e.World.Key().Rand("replay story"), stream: stream}
	servers := 1
	if e.Plan.Nodes > 1 {
		servers = 3
	}
	onlyStepDowns := servers > 1 && r.rand.Chance(400)
	// Step-downs need nothing of the newest version.
	pinned := onlyStepDowns && r.rand.Chance(250)
	r.Pair = sites.StartLone(e.World, world.SiteConfig{Name: e.Name, Servers: servers, Configure: func(_ int, c *engine.Config) {
		c.JetStream.CacheBytes, c.JetStream.BlockBytes = 1, 8<<10
		if pinned {
			c.HoldVersion = rules.Previous
		}
	}}).For(e)

	r.store(r.rand.Chance(400))
	r.slowDisks()
	if r.rand.Chance(500) {
		r.connect(r.rand.Below(servers)).Subscribe("*.*", "", func(*sites.Message) {})
	}
	r.addReader("pushed", "all", true)
	r.addReader("pulled", "all", false)
	r.addReader("unacked", "none", r.rand.Chance(500))

	holder := r.addHolder()

	events := []func(leader int){r.crash, r.crashSilently, r.stop}
	if servers > 1 {
		events = []func(leader int){r.stepDown, r.crash, r.crashSilently, r.cutOff, r.cutOff, r.stallDisk}
	}
	if onlyStepDowns {
		events = events[:1]
	}
	strikes := servers > 1 && !onlyStepDowns
	for range r.rand.Between(2, 5) {
		if r.awaitProgress() {
			leader, _ := r.Hub.Invariants.StreamLeader(r.stream)
			if strikes && r.rand.Chance(150) {
				r.strikeReader()
			} else {
				keyed.Pick(r.rand, events...)(leader)
			}
			r.publish()
		}
	}
	r.publishToAll()
	for i := 0; strikes && i < 3; i++ {
		// The repetition that a strike causes must not make up for an earlier loss, so the readers first get the time to acknowledge.
		r.await(replayPatience, func() bool { return r.Hub.Up() == r.Hub.Machines() })
		r.await(time.Second, func() bool { return false })
		r.strikeReader()
		r.publishToAll()
	}
	r.awaitStored()

	holder.useUpAttempts()
	for _, reader := range r.readers {
		reader.awaitDrained()
		reader.judge()
	}
	return r.Report()
}

// connect returns a new client of any server that runs, beginning with a given one.
func (r *replay) connect(server int) *sites.Client { return r.Hub.Connect(r.accepting(server)) }

// accepting returns a server that accepts clients, beginning with a given one.
func (r *replay) accepting(server int) int {
	for end := r.Now() + replayPatience; r.Now() < end && !r.Failed(); server = (server + 1) % r.Hub.Machines() {
		if r.Hub.Responds(server) && !r.Hub.TurnsAway(server) {
			break
		}
		r.Sleep(50 * time.Millisecond)
	}
	return server
}

// api is Client.API on a connection of its own.
func (r *replay) api(subject, body string, result any) {
	client := r.connect(r.rand.Below(r.Hub.Machines()))
	client.API("$JS.API."+subject, body, result)
	client.Close()
}

// store fills the stream, and a mirror of it if the readers are to read that.
func (r *replay) store(mirrored bool) {
	r.api("STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, stream, r.Hub.Machines()), nil)
	if mirrored {
		r.stream = "COPY"
		config := fmt.Sprintf(`{"name":%q,"num_replicas":%d,"mirror":{"name":%q}}`, r.stream, r.Hub.Machines(), stream)
		r.api("STREAM.CREATE."+r.stream, config, nil)
	}

	publisher := r.connect(0)
	for job := range replayMessages {
		publisher.Publish(stream, fmt.Appendf(nil, "job %1000d", job))
	}
	r.stored = replayMessages
	r.awaitStored()
}

// publish stores one more message. Its id makes the publish safe to repeat.
func (r *replay) publish() {
	r.stored++
	id := fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", r.stored)
	acknowledged := false
	for end := r.Now() + replayPatience; !acknowledged && r.Now() < end && !r.Failed(); {
		leader, _ := r.Hub.Invariants.StreamLeader(r.stream)
		r.connect(leader).RequestWithHeader(stream, id, []byte("job"), func(m *sites.Message) { acknowledged = acknowledged || m.Succeeded() })
		r.await(time.Second, func() bool { return acknowledged })
	}
}

// publishToAll stores a message once all readers are connected. Its ack covers whatever was sent to a reader that had not reconnected yet.
func (r *replay) publishToAll() {
	r.await(replayPatience, func() bool { return !slices.ContainsFunc(r.readers, (*reader).disconnected) })
	r.publish()
}

// awaitStored waits until the stream of the readers has all messages.
func (r *replay) awaitStored() {
	for end := r.Now() + replayPatience; !r.Failed(); r.await(200*time.Millisecond, func() bool { return false }) {
		var info answer
		r.api("STREAM.INFO."+r.stream, "", &info)
		if info.State.LastSeq == r.stored {
			return
		}
		if r.Now() > end {
			r.Fail(sites.NoProgress, "%s has %d messages, want %d", r.stream, info.State.LastSeq, r.stored)
		}
	}
}

// slowDisks gives deliveries time in the log and in the outbox, where a change of leader can meet them.
func (r *replay) slowDisks() {
	const forGood = int64(time.Hour)
	sync, read := time.Duration(r.rand.Between(3, 15))*time.Millisecond, time.Duration(r.rand.Between(5, 40))*time.Millisecond
	for server := range r.Hub.Machines() {
		r.Hub.SlowDisk(server, world.Slowdown{Until: forGood, Calls: world.LogSyncs, Delay: sync})
		r.Hub.SlowDisk(server, world.Slowdown{Until: forGood, Calls: world.StoreReads, Delay: read})
	}
}

// await lets the readers work until done, and reports whether that came within the limit.
func (r *replay) await(limit time.Duration, done func() bool) bool {
	for end := r.Now() + limit; r.Now() < end && !r.Failed(); {
		for _, reader := range r.readers {
			reader.recover()
		}
		if r.Await(min(100*time.Millisecond, end-r.Now()), done) {
			return true
		}
	}
	return false
}

// awaitProgress waits until all servers run and a reader has got some new messages. It returns false if the readers have all messages.
func (r *replay) awaitProgress() bool {
	missing := func() (messages int) {
		for _, reader := range r.readers {
			messages += reader.missing()
		}
		return messages
	}
	ignore := func() bool { return false }

	r.await(replayPatience, func() bool { return r.Hub.Up() == r.Hub.Machines() })
	wanted := max(missing()-r.rand.Between(5, 30), 0)
	// After a loss the readers never get that far, which their histories will show.
	progressed := r.await(replayPatience, func() bool { return missing() <= wanted })
	r.await(time.Duration(r.rand.Between(1, 20_000))*time.Microsecond, ignore)
	return progressed && missing() > 0
}

// awaitSuccessor lets the readers work until a later term has a leader.
func (r *replay) awaitSuccessor(change func()) {
	_, term := r.Hub.Invariants.StreamLeader(r.stream)
	change()
	r.await(5*time.Second, func() bool {
		_, now := r.Hub.Invariants.StreamLeader(r.stream)
		return now > term
	})
}

// fail is awaitSuccessor for a failure.
func (r *replay) fail(failure func()) {
	r.failures++
	r.awaitSuccessor(failure)
}

func (r *replay) stepDown(int) {
	r.awaitSuccessor(func() {
		r.readers[0].client.RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN."+r.stream, nil, func(*sites.Message) {})
	})
}

func (r *replay) crash(leader int) {
	r.fail(func() { r.Hub.PowerOff(leader, 300*time.Millisecond) })
}

// crashSilently closes no connection, so the subscriptions of the leader's clients outlast the election.
func (r *replay) crashSilently(leader int) {
	r.fail(func() { r.Hub.PowerOffSilently(leader, 4*time.Second) })
}

func (r *replay) stop(leader int) {
	r.stops++
	r.fail(func() { r.Hub.Inject(plan.Fault{Kind: plan.FaultStop, Nodes: 1 << leader, DurMillis: 300}) })
}

func (r *replay) cutOff(leader int) {
	r.failWhile(cutOffMillis*time.Millisecond, func() {
		r.Hub.Inject(plan.Fault{Kind: plan.FaultPartition, Nodes: 1 << leader, DurMillis: cutOffMillis, Hold: true})
	})
}

// stallDisk makes the leader hand the stream over without the deliveries that its followers have committed meanwhile.
func (r *replay) stallDisk(leader int) {
	const stall = 5 * time.Second
	r.failWhile(stall, func() {
		r.Hub.SlowDisk(leader, world.Slowdown{Until: int64(r.Now() + stall), Calls: world.LogSyncs, Delay: stall})
	})
}

// strikeReader takes the server of a reader away, or its routes, whether or not that server leads.
func (r *replay) strikeReader() {
	const (
		brief   = 300 * time.Millisecond
		stalled = 1500 * time.Millisecond
		silent  = 4 * time.Second
	)
	leader, _ := r.Hub.Invariants.StreamLeader(r.stream)
	server := keyed.Pick(r.rand, r.readers...).server
	inject := func(f plan.Fault) {
		f.Nodes = 1 << server
		r.Hub.Inject(f)
	}
	pass := func(d time.Duration) { r.await(d, func() bool { return false }) }

	r.failures++
	switch r.rand.Below(6) {
	case 0:
		r.Hub.PowerOff(server, brief)
	case 1:
		r.Hub.PowerOffSilently(server, silent)
		r.publish()
	case 2:
		inject(plan.Fault{Kind: plan.FaultStop, DurMillis: brief.Milliseconds()})
		r.await(silent, func() bool { return r.Hub.Up() < r.Hub.Machines() })
	case 3:
		// The routes lose nothing, but they bring the deliveries only when the reader has given up its fetch.
		inject(plan.Fault{Kind: plan.FaultPartition, DurMillis: stalled.Milliseconds(), Hold: true})
		if leader != server {
			r.publish()
		}
		pass(stalled)
	default:
		// Deliveries pile up on the route, and are lost when its session ends. The leader may hand the stream over before that.
		inject(plan.Fault{Kind: plan.FaultPartition, DurMillis: brief.Milliseconds(), Hold: true})
		if leader != server {
			r.publish()
		}
		pass(brief / 3)
		if leader != server && r.rand.Chance(500) {
			r.connect(leader).RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN."+r.stream, nil, func(*sites.Message) {})
		}
		pass(brief / 3)
		inject(plan.Fault{Kind: plan.FaultSessions})
	}
	pass(brief)
}

// failWhile waits for the end of a fault, so that the next one finds a majority.
func (r *replay) failWhile(lasts time.Duration, fault func()) {
	end := r.Now() + lasts
	r.fail(fault)
	r.await(end-r.Now(), func() bool { return false })
}

// addReader adds a reader that replays the whole stream.
func (r *replay) addReader(name, ackPolicy string, pushed bool) {
	reader := r.newReader(name, ackPolicy)
	options := ""
	reader.restless = r.rand.Chance(500)
	reader.ackEvery = keyed.Pick[uint64](r.rand, 1, 1, 3)
	if reader.acks() {
		// A small window stretches the replay over all changes of leader. A large one lets new messages overtake lost ones at once.
		reader.seen.MaxAckPending = keyed.Pick(r.rand, r.rand.Between(4, 12), r.rand.Between(4, 12), 1000)
		reader.seen.MaxDeliver = keyed.Pick(r.rand, 0, 0, 0, 2)
		const format = `,"ack_wait":%d,"max_ack_pending":%d,"max_deliver":%d`
		options = fmt.Sprintf(format, replayAckWait, reader.seen.MaxAckPending, reader.seen.MaxDeliver)
	}
	r.startReader(reader, pushed, options)
}

func (r *replay) newReader(name, ackPolicy string) *reader {
	return &reader{
		replay: r, name: name, ackPolicy: ackPolicy, first: 1, ackEvery: 1,
		received: map[uint64]bool{}, receivedFirst: map[uint64]bool{}, counts: map[uint64]uint64{},
		seen: consumers.History{Name: r.stream + " > " + name, Config: consumers.Config{Cumulative: true, Drained: true}},
	}
}

// startReader creates the consumer of a reader, with further options. Half of the readers begin at the leader.
func (r *replay) startReader(reader *reader, pushed bool, options string) {
	if pushed {
		options += fmt.Sprintf(`,"deliver_subject":"%s.pushed"`, reader.name)
	} else {
		reader.batch = r.rand.Between(2, 8)
	}
	const format = `{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":%q%s}}`
	r.api("CONSUMER.CREATE."+r.stream+"."+reader.name, fmt.Sprintf(format, r.stream, reader.name, reader.ackPolicy, options), nil)

	reader.server, _ = r.Hub.Invariants.StreamLeader(r.stream)
	if r.rand.Chance(500) {
		reader.server = r.rand.Below(r.Hub.Machines())
	}
	r.readers = append(r.readers, reader)
}
