package forward

import (
	"encoding/binary"
	"slices"

	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// askRetryNanos is the retry interval of queries to other servers.
const askRetryNanos = int64(50e6)

// Ask sends a query to a server or to the leader of a group. It calls done with the response, or with nil on timeout.
func (fw *Forwarder) Ask(q *api.Question, done func([]byte)) {
	fw.Inquiries.Ask(fw.Step.Mono, q, done)
	fw.armAsks()
}

// HandleQuery answers a query from another server.
func (fw *Forwarder) HandleQuery(from ident.Server, f *peerwire.Frame) {
	token := f.Token
	if string(f.Topic) == barrierQuery {
		group, _ := binary.Uvarint(f.Payload) // 0, which is no group, if empty or malformed
		fw.Relay.Settles(from, ident.Group(group))
		fw.Peers.Send(from, &peerwire.Frame{Kind: peerwire.Answer, Token: token, OK: true})
		return
	}
	answer := func(answer []byte) {
		fw.Peers.Send(from, &peerwire.Frame{Kind: peerwire.Answer, Token: token, OK: answer != nil, Payload: answer})
	}
	if !fw.JetStream {
		answer(nil)
		return
	}
	fw.API.Answer(&api.Question{
		What: string(f.Topic), Group: f.Group, Account: string(f.Account), Version: f.Version, Body: slices.Clone(f.Payload),
	}, answer)
}

// HandleQueryResponse handles the response to a query.
func (fw *Forwarder) HandleQueryResponse(from ident.Server, f *peerwire.Frame) {
	var answer []byte
	if f.OK {
		answer = append([]byte{}, f.Payload...) // not nil, though it may be empty
	}
	fw.Inquiries.Answered(from, f.Token, answer)
}

func (fw *Forwarder) armAsks() {
	if !fw.askArmed {
		fw.askArmed = true
		fw.Step.Timers.Set(fw.Step.Mono+askRetryNanos, step.TimerAsk, 0)
	}
}

// Retry retries or expires queries and relayed messages.
func (fw *Forwarder) Retry() {
	fw.askArmed = false
	fw.Inquiries.Tick(fw.Step.Mono)
	fw.Relay.Tick(fw.Step.Mono)
	if fw.Inquiries.Waiting() > 0 || fw.Relay.Waiting() > 0 {
		fw.armAsks()
	}
}

// majorityNanos is the timeout of AskMajority.
const majorityNanos = int64(1e9)

// AskMajority implements multiraft.Server.
func (fw *Forwarder) AskMajority(g *multiraft.Group, done func(heard bool)) {
	q := &api.Question{What: api.AskMajority, Group: g.ID, WaitNanos: majorityNanos}
	fw.Ask(q, func(answer []byte) { done(answer != nil) })
}

// interestNanos is the time allowed for a server to process one batch of subscription interest.
const interestNanos = int64(10e9)

// Settled implements broker.Cluster.
func (fw *Forwarder) Settled(server ident.Server, done func()) {
	q := &api.Question{What: barrierQuery, Server: server, WaitNanos: interestNanos}
	fw.Ask(q, func([]byte) { done() })
}

// inquiryWorld adapts Parts to QueryEnv.
type inquiryWorld struct{ *Parts }

// Leader implements QueryEnv.
func (w inquiryWorld) Leader(group ident.Group) ident.Server {
	return w.Groups.Leader(group)
}

// Ended implements QueryEnv.
func (w inquiryWorld) Ended(group ident.Group) bool {
	return w.Groups.Catalog().ByGroup(group) == nil
}

// Reachable implements QueryEnv.
func (w inquiryWorld) Reachable(server ident.Server) bool { return w.Peers.Get(server) != nil }

// Send implements QueryEnv.
func (w inquiryWorld) Send(to ident.Server, f *peerwire.Frame) { w.Peers.Send(to, f) }

// Answer implements QueryEnv.
func (w inquiryWorld) Answer(q *api.Question, done func([]byte)) { w.API.Answer(q, done) }
