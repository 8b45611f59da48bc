package engine

import (
	"slices"

	"weir/model/jsapi"
	"weir/node/api"
	"weir/node/await"
	"weir/node/inquiry"
	"weir/node/relay"
	"weir/node/timers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// askRetryNanos is the retry interval of queries to other servers. stepDownNanos is the timeout of a leadership transfer.
const (
	askRetryNanos = int64(50e6)
	stepDownNanos = int64(3e9)
)

// inquiring holds the requests that wait for other servers or for a leader.
type inquiring struct {
	inquiries *inquiry.Desk
	askArmed  bool         // a timer is set
	relay     *relay.Relay // messages on their way to leaders
	awaits    await.List   // requests waiting for a local condition
	// returnedAt is the monotonic time at which a forwarded message was last returned because this server is not the leader.
	returnedAt int64
}

// inquiryWorld adapts the engine to inquiry.World.
type inquiryWorld struct{ e *Engine }

var _ inquiry.World = inquiryWorld{}

// Leader implements inquiry.World.
func (w inquiryWorld) Leader(group ident.Group) ident.Server {
	return w.e.groups.Leader(group)
}

// Ended implements inquiry.World.
func (w inquiryWorld) Ended(group ident.Group) bool {
	return w.e.groups.Catalog().ByGroup(group) == nil
}

// Reachable implements inquiry.World.
func (w inquiryWorld) Reachable(server ident.Server) bool { return w.e.peers.Get(server) != nil }

// Send implements inquiry.World.
func (w inquiryWorld) Send(to ident.Server, f *peerwire.Frame) { w.e.peers.Send(to, f) }

// Answer implements inquiry.World.
func (w inquiryWorld) Answer(q *api.Question, done func([]byte)) { w.e.api.Answer(q, done) }

// Ask implements api.Cluster.
func (b backend) Ask(q *api.Question, done func([]byte)) {
	b.e.inquiries.Ask(b.e.now.Mono, q, done)
	b.e.armAsks()
}

// endedNanos is the timeout of Ended.
const endedNanos = int64(5e9)

// Ended implements api.Cluster.
func (b backend) Ended(group ident.Group, index uint64, done func(bool)) {
	b.e.awaits.Add(b.e.now.Mono+endedNanos, func() bool {
		return b.e.groups.Catalog().Applied() >= index && !b.e.groups.Ending(group)
	}, done)
}

// LeasesEnd implements api.Cluster.
func (b backend) LeasesEnd(done func()) {
	over := b.e.groups.LeasesEnd()
	if over == 0 {
		done()
		return
	}
	b.e.awaits.Add(over, func() bool { return false }, func(bool) { done() })
}

// handleQuery answers a query from another server.
func (e *Engine) handleQuery(from ident.Server, f *peerwire.Frame) {
	token := f.Token
	if string(f.Topic) == barrierQuery {
		e.relay.Settles(from, ident.Group(f.Version))
		e.peers.Send(from, &peerwire.Frame{Kind: peerwire.Answer, Token: token, OK: true})
		return
	}
	answer := func(answer []byte) {
		e.peers.Send(from, &peerwire.Frame{Kind: peerwire.Answer, Token: token, OK: answer != nil, Payload: answer})
	}
	if e.api == nil {
		answer(nil)
		return
	}
	e.api.Answer(&api.Question{
		What: string(f.Topic), Group: f.Group, Account: string(f.Account), Version: f.Version, Body: slices.Clone(f.Payload),
	}, answer)
}

// handleQueryResponse handles the response to a query.
func (e *Engine) handleQueryResponse(from ident.Server, f *peerwire.Frame) {
	var answer []byte
	if f.OK {
		answer = append([]byte{}, f.Payload...) // not nil, though it may be empty
	}
	e.inquiries.Answered(from, f.Token, answer)
}

// leaderFound resumes everything that was waiting for the group's leader.
func (e *Engine) leaderFound(id ident.Group) {
	g := e.groups.Get(id)
	if g == nil || e.groups.Leader(g.ID) == 0 {
		return
	}
	e.inquiries.LeaderKnown(id)
	if g.Entry != nil {
		e.originFound(g.Entry)
	}
	e.relay.LeaderChanged(id)
}

func (e *Engine) armAsks() {
	if !e.askArmed {
		e.askArmed = true
		e.timers.Set(e.now.Mono+askRetryNanos, timers.Ask, 0)
	}
}

// retryQueries retries or expires queries and relayed messages.
func (e *Engine) retryQueries() {
	e.askArmed = false
	e.inquiries.Tick(e.now.Mono)
	e.relay.Tick(e.now.Mono)
	if e.inquiries.Waiting() > 0 || e.relay.Waiting() > 0 {
		e.armAsks()
	}
}

// StepDown implements api.Cluster.
func (b backend) StepDown(id ident.Group, to string, done func(*jsapi.Error)) {
	e := b.e
	g := e.groups.Get(id)
	if g == nil || g.Health.Stopped() || !g.Replica.IsLeader() {
		done(jsapi.CodeClusterNotAvail.Err())
		return
	}
	preferred := ident.Server(0)
	if to != "" {
		for _, s := range e.groups.Catalog().Servers() {
			if s.Name == to {
				preferred = s.ID
			}
		}
	}
	someone, begun := e.groups.StepDown(g, preferred)
	if !someone {
		done(jsapi.CodeClusterNoPeers.With("no replacement peer connected"))
		return
	}
	if !begun {
		done(jsapi.CodeRaftGeneral.With("the leadership can not be moved now"))
		return
	}
	e.awaits.Add(e.now.Mono+stepDownNanos, func() bool {
		leader := e.groups.Leader(g.ID)
		return leader != 0 && leader != e.config.Server
	}, func(moved bool) {
		if !moved {
			done(jsapi.CodeRaftGeneral.With("no other replica took the leadership over in time"))
			return
		}
		done(nil)
	})
}
