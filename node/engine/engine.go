// Package engine wires the broker, the Raft groups, the JetStream API and message delivery into one deterministic function, Step(now,
// input) -> outputs.
//
// Equal inputs at equal times give equal outputs, byte for byte. No reply refers to anything that is not durable, and no step does work in
// proportion to the stored data. The engine has no goroutine, lock, clock, file or socket; package event defines its inputs and outputs.
//
// The walk of one publish: Step hands the operations to the broker, which routes the message (package route). If a stream captures the
// subject, the message comes back by clients.Captured and is added to the batch of its group (ingest.go). Finish has package groups propose
// the batch as one entry and hand out one append for all groups. When that is durable the entry is applied, and its effects become
// acknowledgements and deliveries (applied.go), which are handed to the broker.
package engine

import (
	"fmt"

	"weir/node/api"
	"weir/node/broker"
	"weir/node/delivery"
	"weir/node/event"
	"weir/node/firing"
	"weir/node/groups"
	"weir/node/inquiry"
	"weir/node/mirror"
	"weir/node/peers"
	"weir/node/random"
	"weir/node/relay"
	"weir/node/route"
	"weir/node/timers"
	"weir/node/view"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Engine is a server without its I/O. It is not safe for concurrent use. The embedded structs are declared next to the code that uses them.
type Engine struct {
	config  Config
	now     event.Time // of the step
	wall    int64      // cluster time; see package clock
	random  random.Source
	timers  timers.Timers
	started int64 // wall-clock time of the start
	view    *view.View
	scratch []byte // reused for encoding replies
	logs    []event.LogLine

	// Clients.
	broker       *broker.Broker
	accounts     []*groups.Account // by their numbers
	accountNamed map[string]*groups.Account
	shared       bool // several accounts compete for the engine's time
	meter        meter
	listening

	// JetStream; desk and api are nil without it.
	groups    *groups.Groups
	api       *api.API
	desk      *delivery.Desk
	mirrors   *mirror.Copier
	firing    *firing.Runner
	stepAgain bool // work is left over, so another step is needed immediately

	peering
	inquiring
	unreadable []unreadable           // failed reads that consumers are waiting for
	watches    map[consumerKey]uint64 // tokens of the watches of deliver subjects
	slicing
	batches  batching
	archives archiving
}

// New starts an engine from the recovered groups and writes its first outputs to out. Streams are served once those operations have
// completed.
func New(config Config, recovered []event.Group, now event.Time, out *event.Outputs) (*Engine, error) {
	if config.SystemAccount == "" {
		config.SystemAccount = systemAccount
	}
	config.JetStream.Limits.Clustered = config.Cluster.Name != ""
	e := &Engine{
		config: config, now: now, wall: now.Wall, random: random.New(config.Seed, config.SecureRandom),
		watches:   map[consumerKey]uint64{},
		listening: listening{listeners: map[uint64]func(*route.Message) bool{}, watchers: map[uint64]func(bool){}},
		peering:   peering{origins: map[origin]ident.Server{}},
	}
	e.meter.e, e.turns.Measured = e, config.Rest
	e.peers = peers.New(peers.Config{Log: e.logf, Buffer: func() []byte { return e.broker.Buffer() }, Take: e.handleFrame})
	e.broker = broker.New(clients{e}, e.peers, e.clients())
	e.groups = groups.New(groupsWorld{e}, config.groups(), groups.Parts{Peers: e.peers, Random: &e.random, Timers: &e.timers, Turns: &e.turns}, now)
	e.mirrors = mirror.New(mirrorWorld{e}, mirror.Config{Server: config.Server, Boot: config.Boot})
	e.firing = firing.New(mirrorWorld{e})
	e.relay = relay.New(relayWorld{e})
	e.inquiries = inquiry.New(inquiryWorld{e}, config.Server)
	e.archives, e.batches = e.newArchiving(), newBatching(e, config.JetStream.Batches)
	e.started, e.view = now.Wall, view.New(viewWorld{e})
	e.openAccounts()
	if config.Process != nil {
		e.timers.Set(now.Mono+1e9, timers.Statistics, 0)
	}
	if !config.JetStream.Enabled {
		return e, nil
	}
	e.desk = delivery.NewDesk(desk{e}, delivery.Config{Boot: config.Boot})
	e.api = api.New(api.Config{
		ServerName: config.ServerName, Domain: config.JetStream.Domain, SystemAccount: config.SystemAccount, Strict: config.JetStream.Strict,
		PendingBytes: int(config.Limits.PendingBytes), Cluster: config.Cluster.Name, UniqueTag: config.JetStream.UniqueTag,
		Panicked: e.noteReadPanic,
	}, api.Backend{
		State: backend{e}, Groups: backend{e}, Broker: backend{e}, Archives: backend{e}, Cluster: backend{e},
	})
	if err := e.groups.Open(recovered); err != nil {
		return nil, err
	}
	e.Finish(now, out)
	return e, nil
}

// Ready reports whether all recovered groups are served; see groups.Groups.Ready.
func (e *Engine) Ready() bool { return e.groups.Ready() }

// Step handles one input. Finish emits the outputs, so that inputs that arrive together are proposed, persisted and answered together.
func (e *Engine) Step(now event.Time, in *event.Input, out *event.Outputs) {
	e.setTime(now)
	switch in.Kind {
	case event.Woke:
	case event.Opened, event.Greet, event.Secured, event.Ops, event.Refused, event.Closed, event.Flushed, event.Part:
		e.broker.Step(in)
	case event.Done:
		e.done(&in.Done)
	case event.LameDuck:
		e.view.TellEnd("LAMEDUCK")
		e.broker.Step(in)
	case event.Answer:
		body := in.Frames
		if in.N != 0 {
			body = e.view.Sign(body)
		}
		e.accountNamed[e.config.SystemAccount].Send([]byte(in.Text), nil, body)
	case event.Ask:
		if a := e.accountNamed[in.Request.Account]; a != nil { // a reload may have removed the account
			a.Ask(in.Request)
		}
	case event.Reloaded:
		e.reload(in.Reload)
	case event.Leave:
		e.groups.Leave()
	case event.Shutdown:
		e.shutdown()
	case event.PeerUp:
		e.peerUp(in)
	case event.PeerDown:
		e.peerDown(in.Peer)
	case event.FromPeer:
		e.fromPeer(in)
	default:
		assert.Unreachable("kind of input", uint64(in.Kind))
	}
}

// setTime sets the time of the step.
func (e *Engine) setTime(now event.Time) {
	e.now, e.wall = now, e.groups.Begin(now)
}

func (e *Engine) done(c *event.Completion) {
	switch c.Kind {
	case event.Hold, event.Pack, event.Unpack:
		e.archives.packed(c)
	default:
		e.groups.Done(c)
	}
}

// Finish emits the outputs of all inputs since the last Finish.
func (e *Engine) Finish(now event.Time, out *event.Outputs) {
	e.setTime(now)
	e.broker.Tick()
	e.fire()
	e.groups.Resume()
	e.groups.EachNewLeader(e.leaderFound) // servers without JetStream track leaders too
	if e.desk != nil {
		e.awaits.Check(e.now.Mono)
		e.proposePending()
		// Stop panicked replicas before Flush can checkpoint their state.
		if e.groups.Fence() {
			e.stepAgain = true
		}
		out.Storage = append(out.Storage, e.archives.holds...)
		clear(e.archives.holds)
		e.archives.holds = e.archives.holds[:0]
		if e.groups.Flush(out) {
			e.stepAgain = true
		}
	}
	e.workFor(nil)
	e.turns.EndStep()
	e.groups.EndStep()
	e.peers.Flush(out)
	e.broker.Finish(out)
	out.Logs = append(out.Logs, e.logs...)
	clear(e.logs)
	e.logs = e.logs[:0]
	out.WakeAt = timers.Earliest(e.timers.Next(), e.broker.Deadline(), e.mirrors.Deadline(), e.groups.Deadline())
	if e.desk != nil {
		out.WakeAt = timers.Earliest(out.WakeAt, e.desk.Deadline())
	}
	if e.stepAgain {
		out.WakeAt = e.now.Mono
	}
}

// proposeRoundsMax bounds the rounds of proposals in one Finish.
const proposeRoundsMax = 16

// proposePending proposes all pending commands. Memory streams apply their entries immediately, which can produce further commands; those left
// after proposeRoundsMax rounds wait for the next step.
func (e *Engine) proposePending() {
	e.stepAgain = false
	for range proposeRoundsMax {
		told := e.broker.TellInterest()
		more := e.mirrors.Flush()
		e.stepAgain = e.stepAgain || told || more
		e.desk.Flush(e.now.Mono)
		if !e.groups.ProposeAll() {
			return
		}
		if e.groups.Crowded() || e.turns.Over() {
			break
		}
	}
	e.stepAgain = true
}

func (e *Engine) logf(level event.Level, text string) {
	e.logs = append(e.logs, event.LogLine{Level: level, Text: text})
}

// noteReadPanic logs a panic in a read-only request. No state has changed.
func (e *Engine) noteReadPanic(subject string, cause any) {
	if e.config.ReadPanicked != nil {
		e.config.ReadPanicked(cause)
	}
	e.logf(event.Error, fmt.Sprintf("The request %.1000q could not be answered, because of a defect: %v", subject, cause))
}
