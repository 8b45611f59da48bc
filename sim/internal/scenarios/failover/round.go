package failover

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
	"weir/sim/trace"
	"weir/sim/world"
)

const (
	// tick is the interval at which clients act and deadlines are checked.
	tick = 5 * time.Millisecond
	// patience limits the waits for what servers without faults do much sooner.
	patience = 30 * time.Second
)

// round is one stream with clients of its own, from its creation through the strikes to its deletion.
type round struct {
	*sites.Pair
	rand     *keyed.Rand
	trace    *trace.Trace
	stream   string
	replicas int
	// cold says that the strike meets the first messages after a rolling restart; see cold.go.
	cold bool
	// began precedes all deliveries.
	began time.Duration

	// ofStream and ofCatalog follow whether the two groups can serve each server.
	ofStream, ofCatalog *service
	// isolatedUntil has, for each server, the end of the strike that makes it useless to the others.
	isolatedUntil []time.Duration

	// clients has one client for each server, in their order, and then the others.
	clients   []*client
	consumers []*consumer
	teams     []*team
	// actors are called at each tick while loaded is set.
	actors []func()
	loaded bool
	// restarters go on until their last check, which comes some time after the last election.
	restarters []*restarter
	// orderedReaders go on until they have all messages. orderedConsumers counts their consumers.
	orderedReaders   []*orderedReader
	orderedConsumers int
	// restartedAt is when a consumer that was reset or created again last began to deliver to a client of another server than the leader.
	restartedAt time.Duration
	// postponeUntil is the end of a time in which workers answer each new job with a delayed NAK.
	postponeUntil time.Duration

	// requests and pulls are those that may still be owed an answer. unsentAcks are the acks that workers are yet to send.
	requests   []*request
	pulls      []*pull
	unsentAcks []unsentAck
	// publishes has all of the round, and newestStored the one with the highest sequence in a PubAck.
	publishes    []*publish
	newestStored *publish
}

func newRound(pair *sites.Pair, tr *trace.Trace, number, replicas int, rand *keyed.Rand) *round {
	return &round{
		Pair: pair, rand: rand, trace: tr, stream: fmt.Sprint("S", number), replicas: replicas,
		isolatedUntil: make([]time.Duration, pair.Hub.Machines()),
	}
}

func (r *round) run() {
	r.setUp()
	if r.Failed() {
		return
	}

	r.loaded = true
	if r.HasFaults() {
		r.UnderFaults(func() {
			r.pass(randomFaultsTime)
			r.loaded = false
		})
	} else {
		if r.cold {
			r.pass(r.millis(0, 10))
		} else {
			r.pass(r.millis(150, 500))
		}
		r.strikeLeaders()
		r.pass(r.millis(200, 500))
		r.loaded = false
	}

	r.awaitAnswers()
	r.finishOrderedReaders()
	r.finish()
}

func (r *round) setUp() {
	admin := r.Hub.Connect(0)
	defer func() { admin.Close() }()
	config := fmt.Sprintf(`{"name":%q,"subjects":["jobs.%[1]s.*"],"num_replicas":%d,"allow_direct":true}`, r.stream, r.replicas)
	admin.API("$JS.API.STREAM.CREATE."+r.stream, config, nil)
	r.Expect("a leader of the stream", func() bool {
		_, term := r.Hub.Invariants.StreamLeader(r.stream)
		return term != 0
	})
	if r.Failed() {
		return
	}
	r.watchServices()

	r.cold = !r.HasFaults() && r.replicas < r.Hub.Machines() && r.rand.Chance(600)
	if r.cold {
		admin.Close()
		r.restartReplicas()
		admin = r.Hub.Connect(r.ofStream.members[0])
	}

	for server := range r.Hub.Machines() {
		r.clients = append(r.clients, r.connect(server))
	}
	r.clients = append(r.clients, r.connectAsPartner(r.rand.Below(r.Hub.Machines())), r.connectToLeaf())

	r.addConsumers(admin)
	r.addTeams(admin)
	r.storeRestartedJobs(admin)
	for _, c := range r.clients {
		r.actors = append(r.actors, (&publisher{client: c}).act, (&reader{client: c}).act)
		r.restarters = append(r.restarters, newRestarter(c, admin))
		c.addOrderedReaders()
		for _, consumer := range r.consumers {
			if r.rand.Chance(600) {
				r.actors = append(r.actors, (&worker{client: c, consumer: consumer}).act)
			}
		}
	}

	r.awaitRest()
	r.began = r.Now()
}

// finish judges what is left once the servers are well again, through a new client.
func (r *round) finish() {
	if r.Failed() {
		return
	}

	inspector := r.connect(0)
	r.fillPulls(inspector)
	r.sweepConsumers(inspector)
	r.judgeStream(inspector)

	for _, c := range r.clients {
		c.conn.Close()
	}
	inspector.conn.API("$JS.API.STREAM.DELETE."+r.stream, "", nil)
	inspector.conn.Close()
}

// subject returns a subject of the stream.
func (r *round) subject(last string) string { return "jobs." + r.stream + "." + last }

// millis draws a duration.
func (r *round) millis(least, most int) time.Duration {
	return time.Duration(r.rand.Between(least, most)) * time.Millisecond
}

// await lets the clients work until done returns true, and reports whether that came within the limit.
func (r *round) await(limit time.Duration, done func() bool) bool {
	for end := r.Now() + limit; r.Now() < end && !r.Failed() && !done(); {
		r.step()
		r.Await(tick, done)
	}
	return done()
}

// pass lets the clients work for a time.
func (r *round) pass(d time.Duration) { r.await(d, func() bool { return false }) }

// step is one tick.
func (r *round) step() {
	r.noteLostSuccessor()
	r.ofStream.look()
	r.ofCatalog.look()
	for _, t := range r.teams {
		t.look()
	}
	r.requests = slices.DeleteFunc(r.requests, (*request).checkDeadline)
	r.pulls = slices.DeleteFunc(r.pulls, (*pull).checkDeadlines)

	r.sendDueAcks()
	for _, restarter := range r.restarters {
		restarter.act()
	}
	for _, reader := range r.orderedReaders {
		reader.act()
	}
	if r.loaded {
		for _, act := range r.actors {
			act()
		}
	}
}

// awaitRest waits until both groups have served every server for longer than any answer may take.
func (r *round) awaitRest() {
	r.step()
	rests := func() bool {
		for server := range r.Hub.Machines() {
			if !r.ofStream.steady(server) || !r.ofCatalog.steady(server) {
				return false
			}
		}
		return true
	}
	if !r.await(patience, rests) {
		r.Fail(sites.NoProgress, "the servers have not come to rest around %s within %v", r.stream, patience)
	}
}

// awaitAnswers waits until the workers have sent their acks, and every request but the pull requests has been answered or is overdue.
func (r *round) awaitAnswers() {
	r.awaitRest()
	r.await(patience, func() bool { return len(r.requests) == 0 && len(r.unsentAcks) == 0 })
}

// uplink returns the link from the leaf node to the hub.
func (r *round) uplink() *world.Uplink { return r.Uplinks[0] }
