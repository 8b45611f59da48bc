package integration

import (
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"weir/node/event"
	"weir/spec/ident"
)

const (
	// hopTime is the time from a server to another server, or to a client in the same network.
	hopTime = 100 * time.Microsecond
	// unsyncedOpTime is the time of a storage operation outside the log.
	unsyncedOpTime = 50 * time.Microsecond
	// shortestSleep is how long an idle Go program sleeps at least, because epoll_wait counts in milliseconds.
	shortestSleep = time.Millisecond
)

// timeline runs the servers of a lockstep in virtual time, from one event to the next. Unlike timedDisks, it also lets the network take
// time, and wakes a server only when its timer fires. Steps take no time, so it shows what clients wait for, but not what the processor does.
type timeline struct {
	*lockstep
	syncTime time.Duration
	servers  []*timedServer
	now      time.Duration
	events   []timedEvent // by time, and then in the order of their scheduling
	syncs    int          // syncs that have begun on all servers
	seeds    uint64       // random generators that have been handed out
}

type timedEvent struct {
	at  time.Duration
	run func()
}

func newTimeline(l *lockstep, syncTime time.Duration) *timeline {
	tl := &timeline{lockstep: l, syncTime: syncTime}
	for _, r := range l.rigs {
		s := &timedServer{tl: tl, rig: r, diskChance: tl.newChance(), receivers: map[ident.Conn]func(string){}}
		for range l.rigs {
			s.routes = append(s.routes, tl.newLink(hopTime))
		}
		tl.servers = append(tl.servers, s)
		tl.after(0, func() { s.step(event.Input{Kind: event.Woke}) })
	}
	return tl
}

// newChance returns a generator for one disk, link or client. With a shared generator, one more frame would change all later draws.
func (tl *timeline) newChance() *rand.Rand {
	tl.seeds++
	return rand.New(rand.NewPCG(1, tl.seeds))
}

// jitter varies a time by up to a tenth, so that no result rests on two events that always coincide.
func jitter(chance *rand.Rand, d time.Duration) time.Duration {
	return d - d/10 + time.Duration(chance.Int64N(int64(d/5)+1))
}

func (tl *timeline) after(d time.Duration, run func()) {
	at := tl.now + d
	i := sort.Search(len(tl.events), func(i int) bool { return tl.events[i].at > at })
	tl.events = slices.Insert(tl.events, i, timedEvent{at, run})
}

// finish starts an operation, and runs events until the operation has called done.
func (tl *timeline) finish(operation func(done func())) {
	tl.t.Helper()
	finished := false
	operation(func() { finished = true })

	for limit := tl.now + time.Minute; !finished; {
		if len(tl.events) == 0 || tl.now > limit {
			tl.t.Fatal("an operation does not end")
		}
		next := tl.events[0]
		tl.events = tl.events[1:]
		tl.elapse(next.at - tl.now)
		tl.now = next.at
		next.run()
	}
}

func (tl *timeline) runFor(d time.Duration) {
	tl.finish(func(done func()) { tl.after(d, done) })
}

// timedLink is one direction of a connection.
type timedLink struct {
	tl          *timeline
	chance      *rand.Rand
	latency     time.Duration
	gap         time.Duration // least time between two arrivals
	lastArrival time.Duration
}

func (tl *timeline) newLink(latency time.Duration) *timedLink {
	return &timedLink{tl: tl, chance: tl.newChance(), latency: latency}
}

// carry calls arrive after the link's latency, and after everything that the link has carried before.
func (l *timedLink) carry(arrive func()) {
	l.lastArrival = max(l.lastArrival+l.gap, l.tl.now+jitter(l.chance, l.latency))
	l.tl.after(l.lastArrival-l.tl.now, arrive)
}

// timedServer does for a rig what node/host does for a real server.
type timedServer struct {
	tl        *timeline
	rig       *rig
	routes    []*timedLink // by the index of the other server
	receivers map[ident.Conn]func(output string)
	timerAt   time.Duration // 0 if no timer is set

	diskChance *rand.Rand
	logOps     []event.Op // wait for the next sync
	syncing    bool
}

// step runs one step, and schedules what follows from its outputs.
func (s *timedServer) step(inputs ...event.Input) {
	r := s.rig
	inputs = append(r.written, inputs...)
	r.written = nil
	r.node.StepAll(inputs)

	for _, written := range r.written {
		s.receivers[written.Conn](r.read(written.Conn))
	}
	clear(r.orders)

	for _, q := range s.tl.queue {
		frames := event.Input{Kind: event.FromPeer, Peer: r.config.Server, Frames: q.frames}
		s.routes[q.to].carry(func() { s.tl.servers[q.to].step(frames) })
	}
	s.tl.queue = nil

	for _, op := range r.ops {
		if op.Kind.Log() {
			s.logOps = append(s.logOps, op)
		} else {
			s.tl.after(unsyncedOpTime, func() { s.complete([]event.Op{op}) })
		}
	}
	r.ops = nil

	s.startSync()
	s.setTimer()
}

// startSync lets an idle disk sync all appends that wait.
func (s *timedServer) startSync() {
	if s.syncing || len(s.logOps) == 0 {
		return
	}
	ops := s.logOps
	s.logOps = nil
	s.syncing = true
	s.tl.syncs++
	s.tl.after(jitter(s.diskChance, s.tl.syncTime), func() {
		s.syncing = false
		s.complete(ops)
	})
}

func (s *timedServer) complete(ops []event.Op) {
	var inputs []event.Input
	for _, c := range s.rig.node.Storage().Do(ops, nil) {
		inputs = append(inputs, event.Input{Kind: event.Done, Done: c})
	}
	s.step(inputs...)
}

func (s *timedServer) setTimer() {
	if s.rig.wakeAt == 0 {
		return
	}
	var sleep time.Duration
	if wanted := time.Duration(s.rig.wakeAt - s.rig.now.Mono); wanted > 0 {
		sleep = max(wanted, shortestSleep)
	}

	at := s.tl.now + sleep
	if s.timerAt != 0 && s.timerAt <= at {
		return
	}
	s.timerAt = at
	s.tl.after(sleep, func() {
		if s.timerAt == at {
			s.timerAt = 0
			s.step(event.Input{Kind: event.Woke})
		}
	})
}
