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

// retryNanos is the retry interval of queries to other servers.
const retryNanos = int64(50e6)

// Query sends a query to a server or to the leader of a group. It calls done with the response, or with nil on timeout.
func (fw *Forwarder) Query(q *api.Query, done func([]byte)) {
	fw.Queries.Start(fw.Step.Mono, q, done)
	fw.armRetry()
}

// HandleQuery answers a query from another server.
func (fw *Forwarder) HandleQuery(from ident.Server, f *peerwire.Frame) {
	token, session := f.Token, fw.Peers.Get(from)
	answer := func(answer []byte) {
		if fw.Peers.Get(from) == session { // a server that has restarted uses the token for another query
			fw.Peers.Send(from, &peerwire.Frame{Kind: peerwire.Answer, Token: token, OK: answer != nil, Payload: answer})
		}
	}

	group, _ := binary.Uvarint(f.Payload) // 0, which is no group, if empty or malformed
	switch topic := string(f.Topic); {
	case topic == barrierQuery:
		answer(fw.handleBarrier(session, ident.Group(group)))
	case topic == outcomeQuery:
		fw.awaitOutcome(fw.Groups.Get(ident.Group(group)), session, func() { answer([]byte{}) })
	case topic == probeQuery:
		fw.handleProbe(from, f.Payload, answer)
	case topic == inquiryQuery:
		fw.handleInquiry(from, f.Payload, answer)
	case topic == passedQuery:
		fw.Outlets.handlePassed(from, f.Payload, answer)
	case topic == deletionQuery:
		fw.Readers.handleDeletion(f.Payload)
		answer([]byte{})
	case topic == confirmQuery:
		fw.handleConfirm(from, ident.Group(group), answer)
	case !fw.JetStream:
		answer(nil)
	default:
		fw.Handler.HandleQuery(&api.Query{
			Topic: topic, Group: f.Group, Account: string(f.Account), Version: f.Version, Body: slices.Clone(f.Payload),
		}, answer)
	}
}

// HandleQueryResponse handles the response to a query.
func (fw *Forwarder) HandleQueryResponse(from ident.Server, f *peerwire.Frame) {
	var answer []byte
	if f.OK {
		answer = append([]byte{}, f.Payload...) // not nil, though it may be empty
	}
	fw.Queries.HandleResponse(from, f.Token, answer)
}

func (fw *Forwarder) armRetry() {
	if !fw.retryArmed {
		fw.retryArmed = true
		fw.Step.Timers.Set(fw.Step.Mono+retryNanos, step.TimerAsk, 0)
	}
}

// Retry retries or expires queries and relayed messages.
func (fw *Forwarder) Retry() {
	fw.retryArmed = false
	fw.Queries.Tick(fw.Step.Mono)
	fw.Relay.Tick(fw.Step.Mono)
	fw.Readers.retry()
	if fw.Queries.Waiting() > 0 || fw.Relay.NeedsTicks() {
		fw.armRetry()
	}
}

// quorumNanos is the timeout of QueryQuorum.
const quorumNanos = int64(1e9)

// QueryQuorum asks the leader of a stream whether a majority answers it. done gets false on timeout.
func (fw *Forwarder) QueryQuorum(g *multiraft.Group, done func(heard bool)) {
	q := &api.Query{Topic: api.QueryQuorum, Group: g.ID, WaitNanos: quorumNanos}
	fw.Query(q, func(answer []byte) { done(answer != nil) })
}

// interestNanos is the time allowed for a server to process one batch of subscription interest.
const interestNanos = int64(10e9)

// FlushPeer calls done once a server has processed everything that was sent to it, has disconnected, or has timed out.
func (fw *Forwarder) FlushPeer(server ident.Server, done func()) {
	fw.Query(&api.Query{Topic: barrierQuery, Server: server, WaitNanos: interestNanos}, func([]byte) { done() })
}

// RoundTrip is FlushPeer without a timeout, because a slow route loses nothing. It tells whether the server has answered.
func (fw *Forwarder) RoundTrip(server ident.Server, done func(answered bool)) {
	q := &api.Query{Topic: barrierQuery, Server: server, WaitNanos: sessionNanos}
	fw.Query(q, func(answer []byte) { done(answer != nil) })
}

// queryTransport adapts Deps to queryEnv.
type queryTransport struct{ *Deps }

func (w queryTransport) Leader(group ident.Group) ident.Server {
	return w.Groups.Leader(group)
}

func (w queryTransport) Deleted(group ident.Group) bool {
	return w.Groups.Catalog().ByGroup(group) == nil
}

func (w queryTransport) Reachable(server ident.Server) bool { return w.Peers.Get(server) != nil }

func (w queryTransport) Send(to ident.Server, f *peerwire.Frame) {
	if string(f.Topic) != probeQuery {
		w.Peers.Send(to, f)
		return
	}

	// Send may begin another buffer, and so divide the publishes around a probe, which the leader should propose together.
	out := w.Peers.Frames(to)
	*out = peerwire.Append(*out, f)
}

func (w queryTransport) Handle(q *api.Query, done func([]byte)) { w.Handler.HandleQuery(q, done) }
