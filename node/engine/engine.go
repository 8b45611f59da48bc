// Package engine wires the broker, the Raft groups, the JetStream API and message delivery into one deterministic function, Step(now,
// input) -> outputs.
//
// Equal inputs at equal times give equal outputs, byte for byte. No reply refers to anything that is not durable, and no step does work in
// proportion to the stored data. The engine has no goroutine, lock, clock, file or socket; package event defines its inputs and outputs.
//
// The engine only connects the rooms (wire.go) and dispatches inputs, frames and timers to them. ARCHITECTURE.md follows a publish
// and a delivery through the rooms.
package engine

import (
	"cmp"
	"fmt"

	"weir/node/broker"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream"
	"weir/node/monitor/collector"
	"weir/node/multiraft"
	"weir/spec/assert"
)

// Engine is a server without its I/O. It is not safe for concurrent use.
type Engine struct {
	config    Config
	started   int64 // wall-clock time of the start
	stepAgain bool  // work is left over, so another step is needed immediately

	step    step.Context
	awaits  step.Awaits
	tenants *multiraft.Accounts
	peers   *peers.Table
	broker  *broker.Broker
	view    *collector.View

	groups   *multiraft.Groups
	api      *jetstream.API
	ingest   *jetstream.Ingest
	forward  *jetstream.Forwarder
	supply   *jetstream.Supply
	copies   *jetstream.Copies
	archives *jetstream.Archives
}

// New starts an engine from the recovered groups and writes its first outputs to out. Streams are served once those operations have
// completed.
func New(config Config, recovered []event.Group, now event.Time, out *event.Outputs) (*Engine, error) {
	if config.SystemAccount == "" {
		config.SystemAccount = systemAccount
	}
	config.JetStream.Limits.Clustered = config.Cluster.Name != ""
	e := &Engine{config: config, started: now.Wall}
	observer := e.wire(now)
	e.openAccounts()
	if config.Delegate != nil {
		e.step.Timers.Set(now.Mono+1e9, step.TimerStatistics, 0)
	}
	if !config.JetStream.Enabled {
		return e, nil
	}
	if err := e.groups.Open(observer, recovered); err != nil {
		return nil, err
	}
	e.Finish(now, out)
	return e, nil
}

// Ready reports whether all recovered groups are served; see multiraft.Groups.Ready.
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
		r := in.Request
		e.tenants.Account(cmp.Or(r.Account, e.config.SystemAccount)).Send([]byte(r.Subject), nil, r.Body)
	case event.Ask:
		if a := e.broker.Account(in.Request.Account); a != nil { // a reload may have removed the account
			a.Request(in.Request)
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
	e.step.Begin(now, e.groups.ClusterTime(now))
}

func (e *Engine) done(c *event.Completion) {
	switch c.Kind {
	case event.Hold, event.Pack, event.Unpack:
		e.archives.Done(c)
	default:
		e.groups.HandleCompletion(c)
	}
}

// Finish emits the outputs of all inputs since the last Finish.
func (e *Engine) Finish(now event.Time, out *event.Outputs) {
	e.setTime(now)
	e.broker.Tick()
	e.fire()
	e.groups.Resume()
	e.groups.EachNewLeader(e.leaderFound) // servers without JetStream track leaders too
	if e.config.JetStream.Enabled {
		e.awaits.Check(e.step.Mono)
		e.proposePending()
		// Stop panicked replicas before Flush can checkpoint their state.
		if e.groups.Fence() {
			e.stepAgain = true
		}
		e.archives.Flush(out)
		if e.groups.Flush(out) {
			e.stepAgain = true
		}
	}
	e.tenants.WorkFor(nil)
	e.tenants.Turns.EndStep()
	e.groups.EndStep()
	e.peers.Flush(out)
	e.broker.Finish(out)
	e.step.Flush(out)
	out.WakeAt = step.Earliest(e.step.Timers.Next(), e.broker.Deadline(), e.copies.Mirrors.Deadline(), e.groups.Deadline(), e.supply.Desk.Deadline())
	if e.stepAgain {
		out.WakeAt = e.step.Mono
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
		more := e.copies.Mirrors.Flush()
		e.stepAgain = e.stepAgain || told || more
		e.supply.Desk.Flush(e.step.Mono)
		if !e.groups.ProposeAll() {
			return
		}
		if e.groups.AppendFull() || e.tenants.Turns.Over() {
			break
		}
	}
	e.stepAgain = true
}

// noteReadPanic logs a panic in a read-only request. No state has changed.
func (e *Engine) noteReadPanic(subject string, cause any) {
	if e.config.ReadPanicked != nil {
		e.config.ReadPanicked(cause)
	}
	e.step.Log(event.Error, fmt.Sprintf("The request %.1000q could not be answered, because of a defect: %v", subject, cause))
}
