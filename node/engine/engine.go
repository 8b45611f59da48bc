// Package engine joins the broker, the Raft groups, JetStream, MQTT and the collector for monitoring into one deterministic function,
// Step(now, input) -> outputs.
//
// Equal inputs at equal times give equal outputs, byte for byte. No reply refers to anything that is not durable, and no step does work in
// proportion to the stored data. The engine has no goroutine, lock, clock, file or socket; package event defines its inputs and outputs.
//
// The engine only creates these subsystems (wire.go) and dispatches inputs, frames and timers to them. ARCHITECTURE.md follows a publish
// and a delivery through them.
//
// Other programs should start a server with package embedded. Assembling one from this package and its neighbours is deprecated: the names
// that release 0.4.0 exported keep working, and later ones are private.
package engine

import (
	"cmp"

	"weir/node/broker"
	"weir/node/event"
	"weir/node/internal/admission"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream"
	"weir/node/monitor/collector"
	"weir/node/mqtt"
	"weir/node/multiraft"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Engine is a server without its I/O. It is not safe for concurrent use.
type Engine struct {
	config    Config
	started   int64 // wall-clock time of the start
	stepAgain bool  // work is left over, so another step is needed immediately

	statisticsInterval int64 // nanoseconds from the last STATSZ broadcast to the next

	// removed are the accounts that wait to be released. releaseAt is the monotonic time of the next attempt, or 0.
	removed   map[string]bool
	releaseAt int64

	// What the subsystems share.
	step     step.Context
	accounts *multiraft.Accounts
	peers    *peers.Table
	gate     *admission.Gate // decides which servers enter peers

	// The subsystems, from the bottom up.
	broker    *broker.Broker
	groups    *multiraft.Groups
	jetstream *jetstream.Service
	mqtt      *mqtt.Service
	collector *collector.Collector
}

// New starts an engine from the recovered groups and writes its first outputs to out. Streams are served once those operations have
// completed.
func New(config Config, recovered []event.Group, now event.Time, out *event.Outputs) (*Engine, error) {
	if config.SystemAccount == "" {
		config.SystemAccount = systemAccount
	}
	config.JetStream.Limits.Clustered = config.Cluster.Name != ""
	e := &Engine{config: config, started: now.Wall, statisticsInterval: firstStatisticsNanos}
	e.wire(now)
	e.openAccounts()
	if config.Delegate != nil {
		e.step.Timers.Set(now.Mono+e.statisticsInterval, step.TimerStatistics, 0)
	}
	if !config.JetStream.Enabled {
		return e, nil
	}
	if err := e.groups.Open(e.mqtt.Observer(e.jetstream.Observer()), recovered); err != nil {
		return nil, err
	}
	if config.Now != nil {
		now = config.Now() // otherwise the replay would count as the time that the disk takes for the first append
	}
	e.Finish(now, out)
	return e, nil
}

// Ready reports whether all recovered groups are served; see multiraft.Groups.Ready.
func (e *Engine) Ready() bool { return e.groups.Ready() }

// Step handles one input. Finish emits the outputs, so that inputs that arrive together are proposed, persisted and answered together.
func (e *Engine) Step(now event.Time, in *event.Input, out *event.Outputs) {
	e.setTime(now)
	if in.Kind != event.Woke {
		e.accounts.NoteInput()
	}
	switch in.Kind {
	case event.Woke:
	case event.Opened, event.Greet, event.Secured, event.Ops, event.Receiving, event.AwaitsMemory, event.Refused, event.Part:
		e.broker.Step(in)
	case event.Packets, event.Malformed:
		e.mqtt.Receive(in)
	case event.Closed:
		e.mqtt.Closed(in)
	case event.Flushed:
		e.broker.Step(in)
		e.mqtt.Flushed(in.Conn)
	case event.Done:
		e.handleCompletion(&in.Done)
	case event.LameDuck:
		e.collector.AnnounceEnd("LAMEDUCK")
		e.groups.Leave()
		e.broker.Step(in)
	case event.Answer:
		r := in.Request
		e.accounts.OrDetached(cmp.Or(r.Account, e.config.SystemAccount)).Send([]byte(r.Subject), nil, r.Body)
	case event.Ask:
		if a := e.broker.Account(in.Request.Account); a != nil { // a reload may have removed the account
			a.Request(in.Request)
		}
	case event.Reloaded:
		e.reload(in.Reload)
	case event.Leave:
		e.jetstream.Leave()
		e.groups.Leave()
	case event.Shutdown:
		e.shutdown()
	case event.TwinMet:
		e.groups.MetTwin(in.Text)
	case event.HeapMeasured:
		e.collector.HeapMeasured(int64(in.N))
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
	e.groups.FollowClock()
}

// handleCompletion dispatches the end of a storage operation.
func (e *Engine) handleCompletion(c *event.Completion) {
	e.groups.DiskEnded(c.Queue(), c.Kind)
	switch c.Kind {
	case event.Hold, event.Pack, event.Unpack:
		e.jetstream.HandleCompletion(c)
	default:
		e.groups.HandleCompletion(c)
	}
}

// Finish emits the outputs of all inputs since the last Finish.
func (e *Engine) Finish(now event.Time, out *event.Outputs) {
	e.setTime(now)
	e.broker.Tick()
	e.handleTimers()
	e.releaseAccounts()
	e.groups.Resume()
	e.gate.FollowCatalog()
	e.groups.EachNewLeader(e.leaderFound) // servers without JetStream track leaders too
	if e.config.JetStream.Enabled {
		e.jetstream.CheckWaiters()
		e.proposePending()
		// Stop panicked replicas before Flush can checkpoint their state.
		if e.groups.Fence() {
			e.stepAgain = true
		}
		earlier := len(out.Storage)
		e.jetstream.Flush(out)
		if e.groups.Flush(out) {
			e.stepAgain = true
		}
		e.watchDisk(out.Storage[earlier:])
	} else {
		e.mqtt.Flush() // of clients that are refused
	}
	e.accounts.WorkFor(nil)
	e.accounts.Turns.EndStep()
	e.groups.EndStep()
	releaseAt := e.step.Backpressure.Release(e.step.Mono)
	e.gate.Flush(out)
	e.peers.Flush(out)
	e.broker.Finish(out)
	e.step.Flush(out)
	out.WakeAt = step.Earliest(e.step.Timers.Next(), e.broker.Deadline(), e.groups.Deadline(), e.jetstream.Deadline(), e.mqtt.Deadline(), releaseAt)
	out.WakeAt = step.Earliest(out.WakeAt, e.releaseAt)
	if e.stepAgain {
		out.WakeAt = e.step.Mono
	}
}

// leaderFound resumes what was waiting for the leader of a group.
func (e *Engine) leaderFound(id ident.Group) {
	e.jetstream.LeaderFound(id)
	e.mqtt.LeaderFound(id)
}

// proposeRoundsMax bounds the rounds of proposals in one Finish.
const proposeRoundsMax = 16

// proposePending proposes all pending commands. Memory streams and local consumers apply theirs immediately, which can produce further
// commands; those left after proposeRoundsMax rounds wait for the next step.
func (e *Engine) proposePending() {
	e.stepAgain = false
	for range proposeRoundsMax {
		e.mqtt.Flush()
		interestChanged := e.broker.TellInterest()
		more := e.jetstream.Propose()
		e.stepAgain = e.stepAgain || interestChanged || more
		delivered := e.jetstream.DeliverLocal()
		if !e.groups.ProposeAll() && !delivered {
			return
		}
		if e.groups.AppendFull() || e.accounts.Turns.Over() {
			break
		}
	}
	e.stepAgain = true
}
