// Package graph runs a random system of streams that copy each other, changes everything that a user can change, and checks that no
// message is lost or doubled on the way.
//
// Each stream has an owner: a sequential client that publishes to it, consumes from it, and updates, purges, deletes, recreates, backs up
// and restores it. Owners run concurrently, so both ends of a copy change at once. They record what they asked for and what they were told
// (history.go), and the verdict follows from that alone:
//
//   - Conservation: a message that a stream has taken is still there, unless a limit, a request or its retention policy let it go.
//   - Copies: a mirror or source has each message that it should, once and in order.
//   - Jobs: what leaves a work queue was done or copied, and what a source has copied leaves it.
//   - Identity: as long as a stream has one identity, it uses no sequence twice.
//   - No orphans: each sourcing consumer belongs to a living copy and has its filters, and each copy that needs one has one.
//
// The rules are sound: where the history leaves open what happened first, they allow both. Which message exactly a limit removes is left
// to the oracle, which replays the log of every stream.
package graph

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// Env is what the graph needs of the simulation.
type Env struct {
	// Connect returns a new client in an account; "" is the global one.
	Connect func(account string) Client
	// LastRestart returns when a single server last started, in virtual nanoseconds. It is 0 in a cluster, where memory streams and
	// consumers survive restarts.
	LastRestart func() int64
	// Tags are the placement tags of the servers that can hold a stream on their own.
	Tags []string
}

// Graph is the workload of a plan.Graph.
type Graph struct {
	env  Env
	spec *plan.Graph
	// servers is the size of the cluster.
	servers int
	clocks  plan.Clocks
	// scaled is set if the thresholds of the streams are lowered.
	scaled bool
	// owners are ordered so that a stream copies only earlier ones.
	owners []*owner
	// messages are all that were sent; a payload is an index into it.
	messages []*message
	// links are all that ever existed.
	links []*link
	// consumers counts the consumers, which all have different names. A late ack can therefore never reach a successor.
	consumers int
	finished  bool
}

// Start runs p.Graph.
func Start(env Env, p *plan.Plan) *Graph {
	g := &Graph{env: env, spec: p.Graph, servers: max(p.Nodes, 1), clocks: plan.ClocksOf(p), scaled: p.Node.Scale > 0}
	for i := range g.spec.Streams {
		o := &owner{graph: g, index: i, name: fmt.Sprint("G", i), seen: map[place]*message{}}
		if i == 0 && g.spec.Via == plan.ViaAccount {
			o.account = plan.Origin
		}
		o.client = env.Connect(o.account)
		g.owners = append(g.owners, o)
	}
	for i, key := range g.spec.Steps {
		o := g.owners[key%uint64(len(g.owners))]
		o.steps = append(o.steps, step{key: key, at: int64(i) * g.spec.EveryMillis * int64(time.Millisecond)})
	}
	g.client().Go(g.run)
	return g
}

func (g *Graph) run() {
	var owners []func()
	for _, o := range g.owners {
		owners = append(owners, o.run)
	}
	g.client().All(owners...)

	g.conclude()
	g.promoteMirrors()
	// Only with lowered thresholds do sweeps take several steps. In the other runs the round trip gets the streams as they are.
	if g.scaled {
		g.dismantle()
	}
	g.finished = true
}

// Done reports whether the graph has been judged, or cannot be because one of its streams is damaged.
func (g *Graph) Done() bool { return g.finished || g.client().Rotten() }

func (g *Graph) client() Client { return g.owners[0].client }

func (g *Graph) ownerOf(stream string) *owner {
	return g.owners[slices.IndexFunc(g.owners, func(o *owner) bool { return o.name == stream })]
}

// newMessage records a message that is about to be sent.
func (g *Graph) newMessage(subject string) *message {
	m := &message{id: len(g.messages), subject: subject, sentAt: g.client().Now()}
	g.messages = append(g.messages, m)
	return m
}

// uses reports whether the plan allows a kind of step, a field of a configuration or a feature.
func (g *Graph) uses(kind string) bool {
	return !slices.Contains(g.spec.Without, kind) && !g.avoids(kind)
}

// catchUpMax is how long copies and sourcing consumers may take to follow the last change once the faults have ended.
const catchUpMax = time.Minute

// conclude reads all streams and judges them, again and again until all is well or the deadline has passed. Origins are read before their
// copies, so a message that moves meanwhile is seen at least once.
func (g *Graph) conclude() {
	client := g.client()
	deadline := client.Now() + int64(catchUpMax)
	for pause := time.Second / 2; ; pause = min(2*pause, catchUpMax/4) {
		for _, o := range g.owners {
			o.audit()
		}

		found := g.judge()
		if found == nil {
			return
		}
		if client.Now() >= deadline {
			g.report(found)
			return
		}
		client.Sleep(pause)
	}
}

// promoteMirrors follows the verdict with a failover: the mirrors of schedules take them over, and must not fire them again.
func (g *Graph) promoteMirrors() {
	for _, o := range g.owners {
		if o.stream == nil || !o.stream.fired || o.stream.config().Mirror == nil {
			continue
		}
		o.update(keyed.Key(g.spec.Config).Rand("graph promotion"), "mirror")
		o.client.Sleep(time.Second)
		o.read()
	}
}

// dismantle ends the run with sweeps through all that it has left in the streams.
func (g *Graph) dismantle() {
	var streams []func()
	for _, o := range g.owners {
		if o.stream != nil && o.stream.config().Retention != workQueue {
			streams = append(streams, o.dismantle)
		}
	}
	g.client().All(streams...)
}

// violation is a broken rule.
type violation struct{ class, detail string }

func violated(class, format string, args ...any) *violation {
	return &violation{class, fmt.Sprintf(format, args...)}
}

func (g *Graph) report(v *violation) {
	if client := g.client(); !client.Rotten() {
		client.Wrong(v.class, "%s", v.detail)
	}
}
