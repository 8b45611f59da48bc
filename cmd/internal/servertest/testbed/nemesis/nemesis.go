//go:build unix

// Package nemesis injects faults into a testbed cluster: it kills, pauses and partitions servers, thins their links, hangs their
// disks, damages their data, changes their configuration, sends hostile clients, and requests changes of leaders and replicas.
// Equal seeds draw equal schedules of faults.
//
// The package knows nothing about the clients of the cluster. A Workload tells it which streams to aim at.
package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/noisy"
)

// Options configures the schedule of faults.
type Options struct {
	// Seed determines the schedule.
	Seed uint64
	// Faults names the Kinds to draw from; empty means all but ThinLink and HungDisk.
	Faults []string
	// Quiet is the mean time between the end of a fault and the next one, Hold the mean duration of a fault.
	Quiet, Hold time.Duration
	// LinkRate is the bandwidth of a ThinLink in bytes a second; 0 means DefaultLinkRate.
	LinkRate int
	// Attack is a command that calls noisy.Run. Without one, Hostile faults are skipped.
	Attack []string
}

// DefaultLinkRate is 2 Mbit/s.
const DefaultLinkRate = 250_000

// Prepare adds what the faults need to the options of a cluster that is yet to be created.
func (o *Options) Prepare(cluster *testbed.Options) {
	cluster.HangingDisks = o.Wants(HungDisk)
	if len(o.Attack) > 0 && o.Wants(Hostile) {
		noisy.AddAccount(cluster)
	}
}

// Workload describes what the clients of the cluster use, in the account of testbed.AppUser. Its methods are called
// concurrently. Faults that need a stream or a consumer are skipped while there is none.
type Workload interface {
	// Stream picks, by the random number draw, a stream whose leader is to be hit. It returns "" if there is none.
	Stream(draw uint64) string
	// Consumer does the same for a consumer.
	Consumer(draw uint64) (stream, consumer string)
	// Streams returns the streams that must be fully replicated before and after data is destroyed. The fault "scale"
	// changes the first one.
	Streams() []testbed.Stream
	// Burst starts a short burst of writes, if the workload can. It must not block.
	Burst()
}

// Observer follows the progress of a nemesis. Its methods are called concurrently.
type Observer interface {
	// Now returns the time for Events.
	Now() int64
	// Logf reports progress.
	Logf(format string, args ...any)
	// Changed reports that a fault began or ended, and whether a majority of the servers can work from now on.
	Changed(quorum bool, cause string)
	// Scaling reports whether a stream is scaled down, so that it may be unavailable although a majority works.
	Scaling(on bool)
	// Failed reports that a server could not be started, stopped or reloaded.
	Failed(err error)
	// Overdue reports that the cluster did not repair destroyed data in time.
	Overdue(err error)
}

// fault is a scheduled fault whose targets are not resolved yet.
type fault struct {
	kind string
	// quiet is the pause before it, hold its duration.
	quiet, hold time.Duration
	// at picks servers: the leader-seeking kinds use it only when there is no leader to be found.
	at uint64
}

// kind is a kind of fault.
type kind struct {
	name   string
	weight int
	// nodes is how many servers a cluster needs for it.
	nodes int
	// asks marks a fault that only makes requests. It breaks nothing and may overlap other faults.
	asks bool
	// begin injects the fault, names its targets, and returns a function that ends it.
	begin func(n *Nemesis, f fault) (what string, end func() error, err error)
}

// Event records a fault that happened.
type Event struct {
	Kind, What string
	From, To   int64
	Error      string `json:",omitempty"`
}

// schedule draws faults.
type schedule struct {
	rng         *rand.Rand
	kinds       []kind
	weight      int
	quiet, hold time.Duration
}

// Nemesis follows two schedules side by side: one of faults that break something, one of requests.
type Nemesis struct {
	cluster  *testbed.Cluster
	workload Workload
	observer Observer
	seed     uint64
	attacker []string
	linkRate int
	breaks   schedule
	asks     schedule

	app, system testbed.Admin
	// whole is held while a replica is destroyed and while a stream is scaled down: a stream would not survive both.
	whole sync.Mutex

	mu     sync.Mutex
	events []Event
}

// New returns a nemesis for the cluster.
func New(cluster *testbed.Cluster, o Options, workload Workload, observer Observer) *Nemesis {
	n := &Nemesis{cluster: cluster, workload: workload, observer: observer, seed: o.Seed, attacker: o.Attack}
	n.linkRate = cmp.Or(o.LinkRate, DefaultLinkRate)
	n.breaks = schedule{rng: rand.New(rand.NewPCG(o.Seed, 1)), quiet: o.Quiet, hold: o.Hold}
	n.asks = schedule{rng: rand.New(rand.NewPCG(o.Seed, 2)), quiet: askEvery * o.Quiet, hold: o.Hold}
	for _, k := range kinds {
		if !o.Wants(k.name) || k.nodes > len(cluster.Servers) {
			continue
		}
		s := &n.breaks
		if k.asks {
			s = &n.asks
		}
		s.kinds = append(s.kinds, k)
		s.weight += k.weight
	}
	return n
}

// askEvery is how many times rarer requests are than other faults.
const askEvery = 3

// Wants reports whether faults of the kind are enabled.
func (o *Options) Wants(kind string) bool {
	if len(o.Faults) == 0 {
		// One more kind in the default would change the schedule of every seed.
		return kind != ThinLink && kind != HungDisk
	}
	return slices.Contains(o.Faults, kind)
}

// NeedsLogin reports whether faults of the kind need the testbed's own users, which a cluster with a user's configuration lacks.
func NeedsLogin(name string) bool {
	asks := slices.ContainsFunc(kinds, func(k kind) bool { return k.name == name && k.asks })
	return asks || name == "wipe" || name == "rot" // these two ask whether every replica is current
}

// Kinds are the names of all kinds of faults that hit servers.
func Kinds() []string {
	var names []string
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// draw makes up the next fault.
func (s *schedule) draw() (kind, fault) {
	roll := s.rng.IntN(s.weight)
	f := fault{quiet: spread(s.rng, s.quiet), hold: spread(s.rng, s.hold), at: s.rng.Uint64()}
	for _, k := range s.kinds {
		if roll -= k.weight; roll < 0 {
			f.kind = k.name
			return k, f
		}
	}
	panic("nemesis: the weights do not add up")
}

// spread draws a time between a half and one and a half times the mean.
func spread(rng *rand.Rand, mean time.Duration) time.Duration {
	return mean/2 + time.Duration(rng.Int64N(int64(mean)+1))
}

// Run injects faults until ctx ends, then heals the cluster and returns what happened. Call it once.
func (n *Nemesis) Run(ctx context.Context) (events []Event, err error) {
	if !n.cluster.HasUserConfig() {
		if n.app, err = n.cluster.Admin(testbed.AppUser); err != nil {
			return nil, err
		}
		defer n.app.Conn.Close()
		if n.system, err = n.cluster.Admin(testbed.SystemUser); err != nil {
			return nil, err
		}
		defer n.system.Conn.Close()
	}
	n.observer.Changed(true, "nothing")
	var background sync.WaitGroup
	background.Go(func() {
		for n.asks.weight > 0 {
			k, f := n.asks.draw()
			if !testbed.Sleep(ctx, f.quiet) {
				return
			}
			n.one(ctx, k, f)
		}
	})
	for n.breaks.weight > 0 {
		k, f := n.breaks.draw()
		if !testbed.Sleep(ctx, f.quiet) {
			break
		}
		if err := n.cluster.StartAll(); err != nil {
			n.observer.Failed(err)
		}
		n.one(ctx, k, f)
	}
	<-ctx.Done()
	background.Wait()
	n.observer.Logf("everything heals")
	if err := n.cluster.Heal(); err != nil {
		n.observer.Failed(fmt.Errorf("heal: %w", err))
	}
	n.observer.Changed(true, "healing")
	return n.events, nil
}

// one lets one fault happen and end.
func (n *Nemesis) one(ctx context.Context, k kind, f fault) {
	e := Event{Kind: k.name, From: n.observer.Now()}
	change := func(cause string) {
		if !k.asks {
			n.observer.Changed(n.cluster.HasQuorum(), cause)
		}
	}
	change(k.name)
	what, end, err := k.begin(n, f)
	if errors.Is(err, errors.ErrUnsupported) {
		return
	}
	e.What = what
	change(k.name)
	n.observer.Logf("%s %s", k.name, what)
	if end != nil {
		testbed.Sleep(ctx, f.hold)
		err = errors.Join(err, end())
		change("after " + k.name)
	}
	e.To = n.observer.Now()
	if err != nil {
		e.Error = err.Error()
		n.observer.Logf("%s %s: %v", k.name, what, err)
	}
	n.record(e)
}

func (n *Nemesis) record(e Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, e)
}

// isolate cuts a server off from its peers, but not from its clients, and returns a function that undoes it.
func (n *Nemesis) isolate(server int) (func() error, error) {
	return n.split([]int{server})
}

// split cuts a group of servers off from the others.
func (n *Nemesis) split(group []int) (func() error, error) {
	set := func(on bool) error {
		var all error
		for _, a := range group {
			for b := range n.cluster.Servers {
				if !slices.Contains(group, b) {
					all = errors.Join(all, n.cluster.Cut(a, b, on), n.cluster.Cut(b, a, on))
				}
			}
		}
		return all
	}
	return func() error { return set(false) }, set(true)
}

// leader returns the server that leads some stream of the workload, or a random server if none is known.
func (n *Nemesis) leader(f fault) int {
	if n.cluster.HasUserConfig() {
		if leaders := n.cluster.StreamLeaders(); len(leaders) > 0 {
			return leaders[f.at%uint64(len(leaders))]
		}
	} else if stream := n.workload.Stream(f.at); stream != "" {
		name, err := n.app.Leader(stream)
		if i := slices.IndexFunc(n.cluster.Servers, func(s *testbed.Server) bool { return s.Name == name }); err == nil && i >= 0 {
			return i
		}
	}
	return int(f.at % uint64(len(n.cluster.Servers)))
}

// some are count different servers.
func (n *Nemesis) some(f fault, count int) []int {
	order := rand.New(rand.NewPCG(f.at, 1)).Perm(len(n.cluster.Servers))
	return order[:count]
}

// names are the names of servers.
func names(servers []int) string {
	text := ""
	for i, s := range servers {
		if i > 0 {
			text += " "
		}
		text += testbed.ServerName(s)
	}
	return text
}
