package integration

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"weir/spec/gate"
)

// How well clients share syncs depends on what arrives during a sync. So the loads of this table run on disks that take time.

// clientTurn is the time that a client takes to react.
const clientTurn = 100 * time.Microsecond

// steadyLoad connects its clients. Each call of turn lets them react to what they have received, and returns how many operations have ended.
type steadyLoad func(l *lockstep) (turn func() (finished int))

var loadRows = []struct {
	name    string
	load    steadyLoad
	servers int
	sync    time.Duration
	// That many operations may take most syncs on each server, after as many operations to warm up.
	operations, most int
}{
	{name: "one publisher beside a consumer", load: publisherBesideConsumer, servers: 1, sync: 2 * time.Millisecond, operations: 30, most: 32},
	{name: "the same on a slow disk", load: publisherBesideConsumer, servers: 1, sync: 10 * time.Millisecond, operations: 30, most: 32},
	{name: "the same on three servers", load: publisherBesideConsumer, servers: 3, sync: 2 * time.Millisecond, operations: 30, most: 32},
	{name: "one worker that fetches singly", load: singleFetchers(1), servers: 3, sync: 200 * time.Microsecond, operations: 200, most: 15},
	{name: "16 workers that fetch singly", load: singleFetchers(16), servers: 3, sync: 200 * time.Microsecond, operations: 1600, most: 15},
	{name: "16 publishers", load: sixteenPublishers(16, 128, "s.0"), servers: 1, sync: 2 * time.Millisecond, operations: 480, most: 32},
	{name: "16 on one connection", load: sixteenPublishers(1, 128, "s.0"), servers: 1, sync: 2 * time.Millisecond, operations: 480, most: 32},
	{name: "16 on two streams", load: sixteenPublishers(16, 128, "s.0", "T"), servers: 1, sync: 2 * time.Millisecond, operations: 480, most: 32},
	{name: "16 with 4 KiB", load: sixteenPublishers(16, 4096, "s.0"), servers: 1, sync: 2 * time.Millisecond, operations: 480, most: 32},
}

// publisherBesideConsumer waits for each PubAck. The consumer's ack arrives just after the next publish.
func publisherBesideConsumer(l *lockstep) func() int {
	publisher := l.caller(l.leader)
	reader := &puller{caller: l.caller(l.leader + 1), refill: 250}
	reader.createWorker("")
	reader.publish(nextC, reader.inbox, "500")
	publisher.publish("s.0", publisher.inbox, "job")

	return func() int {
		stored := strings.Count(publisher.rig.read(publisher.id), `"seq"`)
		if stored > 0 {
			publisher.publish("s.0", publisher.inbox, "job")
		}
		reader.work()
		return stored
	}
}

// sixteenPublishers each wait for their PubAck. The subject T belongs to a second stream.
func sixteenPublishers(connections, size int, subjects ...string) steadyLoad {
	return func(l *lockstep) func() int {
		l.expect(0, "$JS.API.STREAM.CREATE.T", `{"name":"T"}`, `"did_create":true`)
		callers := make([]*caller, connections)
		for i := range callers {
			callers[i] = l.caller(0)
		}
		publish := func(i int) {
			callers[i].publish(subjects[i%len(subjects)], callers[i].inbox, strings.Repeat("x", size))
		}

		started := 0
		return func() (stored int) {
			if started < 16 {
				publish(started % connections)
				started++
			}
			for i, c := range callers {
				for range strings.Count(c.rig.read(c.id), `"seq"`) {
					publish(i)
					stored++
				}
			}
			return stored
		}
	}
}

// singleFetchers are workers on all servers, each of which acks its job and fetches the next one of a backlog.
func singleFetchers(count int) steadyLoad {
	return func(l *lockstep) func() int {
		l.fill(5000, 1)
		workers := make([]*puller, count)
		for i := range workers {
			workers[i] = &puller{caller: l.caller(l.leader + i), refill: 1}
		}
		workers[0].createWorker("")
		for _, w := range workers {
			w.publish(nextC, w.inbox, "1")
		}

		return func() (finished int) {
			for _, w := range workers {
				before := w.finished
				w.work()
				finished += w.finished - before
			}
			return finished
		}
	}
}

func (l *lockstep) withSyncsOf(takes time.Duration) *timedDisks {
	return &timedDisks{lockstep: l, takes: takes, running: make([]timedSync, len(l.rigs))}
}

// until calls done after each clientTurn until it holds, and returns how long that took.
func (d *timedDisks) until(done func() bool) time.Duration {
	d.t.Helper()
	began := d.elapsed
	for !done() {
		if d.elapsed-began > 5*time.Second {
			d.t.Fatal("no end after five seconds")
		}
		d.advance(0) // what the clients have just sent reaches the disks
		d.advance(clientTurn)
	}
	return d.elapsed - began
}

func TestSyncsOfSteadyLoads(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for _, row := range loadRows {
		t.Run(row.name, func(t *testing.T) {
			l := newLockstep(t, row.servers, "")
			turn := row.load(l)
			disks := l.withSyncsOf(row.sync)
			run := func() (syncs int) {
				before, finished := disks.syncs, 0
				disks.until(func() bool {
					finished += turn()
					return finished >= row.operations
				})
				return (disks.syncs - before) / row.servers
			}

			run()
			if got := run(); got > row.most {
				t.Errorf("%d operations take %d syncs, want at most %d", row.operations, got, row.most)
			}
		})
	}
}

// A message may miss a sync, wait for company as long again, and then have its own sync. Most must not wait for company at all.
func TestIndependentPublishersWaitForAtMostThreeSyncs(t *testing.T) {
	const sync, messages = 2 * time.Millisecond, 3000
	gate.Only(t, "runs a server for many steps")

	l := newLockstep(t, 1, "")
	callers := make([]*caller, 80)
	for i := range callers {
		callers[i] = l.caller(0)
	}
	disks := l.withSyncsOf(sync)
	chance := rand.New(rand.NewPCG(1, 2))

	var sent []time.Duration // one stream acknowledges in this order
	var total, longest time.Duration
	stored := 0
	disks.until(func() bool {
		for _, c := range callers {
			for range strings.Count(c.rig.read(c.id), `"seq"`) {
				total += disks.elapsed - sent[stored]
				longest = max(longest, disks.elapsed-sent[stored])
				stored++
			}
		}
		if c := callers[chance.IntN(len(callers))]; chance.IntN(2) == 0 {
			c.publish("s.0", c.inbox, "event")
			sent = append(sent, disks.elapsed)
		}
		return stored >= messages
	})
	if mean := total / messages; mean > sync*7/4 || longest > 3*sync+2*clientTurn {
		t.Errorf("with syncs of %v, a PubAck takes %v on average and at most %v", sync, mean, longest)
	}
}
