package testcluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/machines"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/spec/ident"
)

// T is the part of a test that a cluster uses. Fatalf must not return.
type T interface {
	Helper()
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
	Failed() bool
	Cleanup(func())
}

// Cluster is one or more servers that run in this process, on simulated disks, with a simulated network between them. weirtest.Cluster says
// which goroutines may call its methods.
type Cluster struct {
	t       T
	options Options
	virtual bool // running in a testing/synctest bubble
	started time.Time
	key     keyed.Key
	rules   atomic.Pointer[rules]

	// A hub and its sites share these fields, so that one timeline shows causes and effects on both sides of a link.
	*journal
	secrets *secrets

	// sites has the hub and then its sites, in all of them. They share one loop, and so one clock. site is this cluster's index.
	sites []*Cluster
	site  int

	mu        sync.Mutex // guards what follows, and the fields of conn that say so
	orders    []order    // pending calls from the test
	dialed    []*conn    // connections not yet passed to a server
	ready     []*conn    // connections with input for the servers
	written   [][]*conn  // connections whose clients have read something, by server
	greetings [][]byte   // what servers send to new clients; nil: the server does not run
	faultsMet int
	begun     begunFaults
	over      bool   // no more connections
	clients   uint64 // how many dialers there are
	draws     uint64 // how many schedules were drawn

	supervised sync.Map // has the names of the connections of supervised programs

	listeners []net.Listener
	wake      chan struct{} // signals work for the loop
	ended     chan struct{}
	running   sync.WaitGroup

	// The fields below are owned by the loop.
	now       int64         // nanoseconds since the start
	skipped   time.Duration // added to the real clock by Advance
	queue     *sched.Queue
	state     machines.State
	upstream  *Cluster // the hub to which the remotes of a site lead
	servers   []*server
	mesh      *network.Mesh        // nil for a single server
	byID      map[ident.Server]int // servers by the identity on their disks
	nextConn  ident.Conn
	delivered []delivery    // for clients, after the turn
	faults    []*Fault      // in force
	played    []*Fault      // of schedules, by number; nil: dropped
	aimed     []*aimedFault // of schedules, until their message comes
	stalls    []*stall      // in force
	cuts      []direction
	links     []*leafLink               // those that the servers have dialed
	requests  map[replyKey]request      // of clients, until their answers come
	newest    map[ident.Group]storeMark // the last message that each stream has stored
	barred    barredSubjects
	recording Recording
	refused   error  // why a server does not start
	digest    uint64 // of what clients have sent, how much they have received, and when
}

// direction is one way between two servers.
type direction struct{ from, to int }

// Start starts the servers, and ends them with the test. It returns when streams can be created.
func Start(t T, given Options) *Cluster {
	t.Helper()
	hub := newCluster(t, nil, given)
	for _, site := range hub.options.sites {
		newCluster(t, hub, hub.options.forSite(site))
	}
	hub.running.Add(1)
	go hub.run()
	t.Cleanup(hub.end)
	for _, c := range hub.sites {
		if err := c.listen(); err != nil {
			t.Fatalf("weirtest: %v", err)
		}
		c.do(c.apply)
	}
	hub.settle()
	return hub
}

// newCluster returns a cluster whose servers are off. Unless hub is nil, the cluster becomes a site of it.
func newCluster(t T, hub *Cluster, given Options) *Cluster {
	t.Helper()
	c := &Cluster{t: t, options: given, byID: map[ident.Server]int{}, requests: map[replyKey]request{}}
	c.newest, c.barred = map[ident.Group]storeMark{}, barredSubjects{stopped: map[barredSubject]bool{}, wanted: map[string]string{}}
	if hub == nil {
		c.virtual, c.started, c.wake, c.ended = given.Virtual, time.Now(), make(chan struct{}, 1), make(chan struct{})
		c.sites, c.journal, c.secrets = []*Cluster{c}, &journal{}, &secrets{}
	} else if err := hub.addSite(c); err != nil {
		t.Fatalf("weirtest: %v", err)
	}
	if n := c.options.Servers; n < 1 || n > ServersMax {
		t.Fatalf("weirtest: %s", c.locate(fmt.Sprintf("%d servers; 1 to %d are possible", n, ServersMax)))
	}
	r, err := c.loadRules(c.options.config, c.options.Setup.Settings)
	if err != nil {
		t.Fatalf("weirtest: %s", c.locate(err.Error()))
	}
	c.rules.Store(r)
	c.options.Lazy = cmp.Or(c.options.Lazy, time.Duration(r.given.JetStream.SyncIntervalNanos))

	c.state, c.upstream = c.options.Setup.State, c.hub()
	c.key = keyed.Key(c.options.Seed)
	c.queue = sched.New(sched.FIFO, c.key)
	c.greetings, c.written = make([][]byte, c.options.Servers), make([][]*conn, c.options.Servers)
	for i := range c.options.Servers {
		c.servers = append(c.servers, newServer(c, i))
	}
	if len(c.servers) > 1 {
		c.mesh = network.New(c.network(), c.key, (*peers)(c))
	}
	return c
}

// T returns the test that has started the cluster.
func (c *Cluster) T() T { return c.t }

// end stops the servers of a hub and of its sites, and logs the timeline if the test failed.
func (c *Cluster) end() {
	for _, site := range c.sites {
		site.mu.Lock()
		site.over = true
		site.mu.Unlock()
		for _, l := range site.listeners {
			_ = l.Close() // stop accepting clients
		}
	}
	failed := c.t.Failed()
	c.do(func() { // all at once, so that no site notices the end of another
		for _, site := range c.sites {
			if failed {
				site.explainFailure()
			}
		}
		for _, site := range c.sites {
			for _, s := range site.servers {
				s.off()
			}
		}
	})
	close(c.ended)
	for _, site := range c.sites {
		site.running.Wait()
	}
	if c.t.Failed() {
		c.logFailure()
	}
}

func (c *Cluster) logFailure() {
	c.t.Logf("weirtest: seed %d, seconds since the start:\n%s", c.options.Seed, failureReport{c})
	if messages := c.messages.format(); messages != "" {
		c.t.Logf("weirtest: faults that met a message:\n%s", messages)
	}
	if denials := c.denials.format(); denials != "" {
		c.t.Logf("weirtest: missing permissions:\n%s", denials)
	}
	if problems := c.problems.format(); problems != "" {
		c.t.Logf("weirtest: problems that the servers list:\n%s", problems)
	}
}

// setGreeting notes how a server greets clients, or with nil that it does not run.
func (c *Cluster) setGreeting(server int, greeting []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.greetings[server] = slices.Clip(greeting) // connections append to it
}

// name is the name of a server, as clients see it.
func name(server int) string { return fmt.Sprintf("server-%d", server) }
