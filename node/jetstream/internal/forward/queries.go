package forward

import (
	"maps"
	"slices"

	"weir/node/jetstream/internal/api"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// A query addresses one server or the leader of a group. Its callback runs exactly once: with the response, or with nil on timeout or if
// the target is gone. A query may be executed by several servers in turn, so it must be idempotent. Only the response of the server asked
// last is accepted.

// QueriesMax bounds the outstanding queries of one account. The server's own queries have a bound of the same size, so that clients cannot make
// them fail.
const QueriesMax = 1 << 16

// queryEnv is the part of the server that this package uses.
type queryEnv interface {
	// Leader returns the server that leads a group, 0 when none is known that can be reached.
	Leader(group ident.Group) ident.Server
	// Deleted reports whether a group is not, or no longer, in the catalog.
	Deleted(group ident.Group) bool
	// Reachable reports whether there is a session with another server.
	Reachable(server ident.Server) bool
	// Send sends a frame to another server.
	Send(to ident.Server, f *peerwire.Frame)
	// Handle answers a query for this server; with nil when it can not.
	Handle(q *api.Query, done func(answer []byte))
}

// Queries tracks the outstanding queries of one server. It is not safe for concurrent use.
type Queries struct {
	env    queryEnv
	self   ident.Server
	open   map[uint64]*query // by token
	counts map[string]int    // of open, by account
	// leaderless are the tokens of the queries about groups whose leader is not known.
	leaderless map[ident.Group][]uint64
	last       uint64 // token
}

// query is an outstanding query.
type query struct {
	*api.Query
	token    uint64
	done     func([]byte)
	deadline int64        // monotone
	to       ident.Server // the server asked; 0: none yet, or it could not answer
}

// newQueries returns empty Queries for the server self.
func newQueries(env queryEnv, self ident.Server) *Queries {
	return &Queries{env: env, self: self, open: map[uint64]*query{}, counts: map[string]int{}, leaderless: map[ident.Group][]uint64{}}
}

// Waiting returns how many queries wait for an answer. As long as there are any, Tick has to be called.
func (qs *Queries) Waiting() int { return len(qs.open) }

// Start asks a query and calls done with the answer, or with nil.
func (qs *Queries) Start(now int64, q *api.Query, done func(answer []byte)) {
	if qs.counts[q.Account] >= QueriesMax {
		done(nil)
		return
	}
	qs.counts[q.Account]++
	qs.last++
	asked := &query{Query: q, token: qs.last, done: done, deadline: now + q.WaitNanos}
	qs.open[asked.token] = asked
	qs.send(asked)
}

// send sends a query to its target, or keeps it until the leader is known.
func (qs *Queries) send(q *query) {
	if q.Group != 0 && qs.env.Deleted(q.Group) {
		qs.finish(q, nil)
		return
	}
	q.to = q.Server
	if q.Group != 0 {
		q.to = qs.env.Leader(q.Group)
	}
	switch {
	case q.to == qs.self:
		qs.env.Handle(q.Query, func(answer []byte) { qs.HandleResponse(qs.self, q.token, answer) })
	case qs.env.Reachable(q.to):
		qs.env.Send(q.to, &peerwire.Frame{
			Kind: peerwire.Ask, Token: q.token, Topic: []byte(q.Topic), Group: q.Group, Account: []byte(q.Account), Version: q.Version, Payload: q.Body,
		})
	case q.Group == 0:
		qs.finish(q, nil)
	default:
		q.to = 0
		qs.leaderless[q.Group] = append(qs.leaderless[q.Group], q.token)
	}
}

// HandleResponse handles a response. A nil answer means that the server could not answer, and the next Tick retries. Late responses are
// ignored.
func (qs *Queries) HandleResponse(from ident.Server, token uint64, answer []byte) {
	q := qs.open[token]
	switch {
	case q == nil || q.to != from:
	case answer != nil:
		qs.finish(q, answer)
	default:
		q.to = 0
	}
}

func (qs *Queries) finish(q *query, answer []byte) {
	delete(qs.open, q.token)
	qs.counts[q.Account]--
	if qs.counts[q.Account] == 0 {
		delete(qs.counts, q.Account)
	}
	q.done(answer)
}

// ServerDown redirects the queries that were sent to a disconnected server.
func (qs *Queries) ServerDown(server ident.Server) {
	for _, token := range slices.Sorted(maps.Keys(qs.open)) {
		if q := qs.open[token]; q != nil && q.to == server {
			qs.send(q)
		}
	}
}

// LeaderKnown sends the queries that were waiting for the group's leader.
func (qs *Queries) LeaderKnown(group ident.Group) {
	tokens := qs.leaderless[group]
	delete(qs.leaderless, group)
	for _, token := range tokens {
		if q := qs.open[token]; q != nil && q.to == 0 {
			qs.send(q)
		}
	}
}

// Tick retries unanswered queries and expires overdue ones.
func (qs *Queries) Tick(now int64) {
	for _, token := range slices.Sorted(maps.Keys(qs.open)) {
		switch q := qs.open[token]; {
		case q == nil: // completed by an earlier callback
		case q.deadline <= now:
			qs.finish(q, nil)
		case q.to == 0:
			qs.send(q)
		}
	}
	clear(qs.leaderless)
	for _, token := range slices.Sorted(maps.Keys(qs.open)) {
		if q := qs.open[token]; q.to == 0 { // also those whose server could not answer: a new leader may
			qs.leaderless[q.Group] = append(qs.leaderless[q.Group], token)
		}
	}
}
