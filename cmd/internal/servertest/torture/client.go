//go:build unix

package torture

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// Client timeouts and limits.
const (
	// hastyMax is how long an impatient client waits for an answer.
	hastyMax = 30 * time.Millisecond
	// pinnedPatience is the time between two pings of a client that knows one server only.
	pinnedPatience = 15 * time.Second
	// dialMax bounds a connection attempt.
	dialMax = 2 * time.Second
	// opsPerLife is the mean number of operations after which a client reconnects.
	opsPerLife = 300
	// thinkMax is how long a client pauses at most between two operations.
	thinkMax = 40 * time.Millisecond
)

// client is a sequential client that draws its requests.
type client struct {
	*record.Client
	run    *run
	name   string
	rng    *rand.Rand
	home   int              // its preferred server
	pinned bool             // it knows no other server
	sent   []record.Message // publishes with an id, as they were sent
}

// newClient returns a client without a connection. Equal seeds and names draw equal operations.
func (r *run) newClient(name string, home int) *client {
	seed := r.options.Nemesis.Seed
	for _, b := range []byte(name) {
		seed = seed*1_099_511_628_211 + uint64(b)
	}

	c := &client{Client: r.log.NewClient(), run: r, name: name, home: home % r.options.Cluster.Nodes}
	c.rng = rand.New(rand.NewPCG(r.options.Nemesis.Seed, seed))
	c.Ended = r.ended
	return c
}

// connect makes a new connection, whether or not any server answers now.
func (c *client) connect() error {
	servers := []string{c.run.cluster.URL(c.home)}
	for i := 1; i < c.run.options.Cluster.Nodes && !c.pinned; i++ {
		servers = append(servers, c.run.cluster.URL((c.home+i)%c.run.options.Cluster.Nodes))
	}
	patience := time.Second
	if c.pinned {
		patience = pinnedPatience // its requests wait for a paused server
	}
	return c.Connect(strings.Join(servers, ","), nats.Name(c.name), nats.DontRandomize(), nats.MaxReconnects(-1),
		nats.ReconnectWait(50*time.Millisecond), nats.ReconnectJitter(50*time.Millisecond, 0), nats.RetryOnFailedConnect(true),
		nats.Timeout(dialMax), nats.PingInterval(patience), nats.MaxPingsOutstanding(2), nats.IgnoreDiscoveredServers(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // relevant errors are returned to callers
}

// limit is the context of one operation: most clients are patient.
func (c *client) limit() (context.Context, context.CancelFunc) {
	wait := testbed.AnswerMax
	if c.rng.IntN(50) == 0 {
		wait = hastyMax
	}
	return context.WithTimeout(context.Background(), wait)
}

// refresh reconnects occasionally, and switches servers after a bad answer.
func (c *client) refresh(failed bool) error {
	switch {
	case failed && !c.pinned && c.rng.IntN(2) == 0:
		c.home = (c.home + 1) % c.run.options.Cluster.Nodes
		return c.connect()
	case c.rng.IntN(opsPerLife) == 0:
		if !c.pinned {
			c.home = c.rng.IntN(c.run.options.Cluster.Nodes)
		}
		return c.connect()
	}
	return nil
}

// think pauses.
func (c *client) think() {
	time.Sleep(c.run.options.paced(time.Duration(c.rng.Int64N(int64(thinkMax)))))
}

// api returns the connection as a client of the JetStream API.
func (c *client) api() testbed.Admin { return testbed.Admin{Conn: c.JS.Conn()} }
