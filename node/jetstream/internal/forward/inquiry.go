package forward

import (
	"maps"
	"slices"

	"weir/node/jetstream/internal/api"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file sends queries to other servers and retries them when leadership moves or a server is lost.
//
// A query addresses one server or the leader of a group. Its callback runs exactly once: with the response, or with nil on timeout or if
// the target is gone. A query may be executed by several servers in turn, so it must be idempotent. Only the response of the server asked
// last is accepted.

// QueriesMax bounds the outstanding queries of one account. The server's own queries have a bound of the same size, so that clients cannot make
// them fail.
const QueriesMax = 1 << 16

// QueryEnv is the part of the server that this package uses.
type QueryEnv interface {
	// Leader returns the server that leads a group, 0 when none is known that can be reached.
	Leader(group ident.Group) ident.Server
	// Ended reports whether a group is not, or no longer, in the catalog.
	Ended(group ident.Group) bool
	// Reachable reports whether there is a session with another server.
	Reachable(server ident.Server) bool
	// Send sends a frame to another server.
	Send(to ident.Server, f *peerwire.Frame)
	// Answer answers a question for this server; with nil when it can not.
	Answer(q *api.Question, done func(answer []byte))
}

// Queries tracks the outstanding queries of one server. It is not safe for concurrent use.
type Queries struct {
	world  QueryEnv
	self   ident.Server
	asked  map[uint64]*question // by token
	counts map[string]int       // of asked, by account
	// leaderless are the tokens of the questions about groups whose leader is not known.
	leaderless map[ident.Group][]uint64
	last       uint64 // token
}

// question is an outstanding query.
type question struct {
	*api.Question
	token    uint64
	done     func([]byte)
	deadline int64        // monotone
	to       ident.Server // the server asked; 0: none yet, or it could not answer
}

// NewQueries returns an empty Desk for the server self.
func NewQueries(world QueryEnv, self ident.Server) *Queries {
	return &Queries{world: world, self: self, asked: map[uint64]*question{}, counts: map[string]int{}, leaderless: map[ident.Group][]uint64{}}
}

// Waiting returns how many questions wait for an answer. As long as there are any, Tick has to be called.
func (d *Queries) Waiting() int { return len(d.asked) }

// Ask asks a question and calls done with the answer, or with nil.
func (d *Queries) Ask(now int64, q *api.Question, done func(answer []byte)) {
	if d.counts[q.Account] >= QueriesMax {
		done(nil)
		return
	}
	d.counts[q.Account]++
	d.last++
	asked := &question{Question: q, token: d.last, done: done, deadline: now + q.WaitNanos}
	d.asked[asked.token] = asked
	d.put(asked)
}

// put sends a query to its target, or parks it until the leader is known.
func (d *Queries) put(q *question) {
	if q.Group != 0 && d.world.Ended(q.Group) {
		d.finish(q, nil)
		return
	}
	q.to = q.Server
	if q.Group != 0 {
		q.to = d.world.Leader(q.Group)
	}
	switch {
	case q.to == d.self:
		d.world.Answer(q.Question, func(answer []byte) { d.Answered(d.self, q.token, answer) })
	case d.world.Reachable(q.to):
		d.world.Send(q.to, &peerwire.Frame{
			Kind: peerwire.Ask, Token: q.token, Topic: []byte(q.What), Group: q.Group, Account: []byte(q.Account), Version: q.Version, Payload: q.Body,
		})
	case q.Group == 0:
		d.finish(q, nil)
	default:
		q.to = 0
		d.leaderless[q.Group] = append(d.leaderless[q.Group], q.token)
	}
}

// Answered handles a response. A nil answer means that the server could not answer, and the next Tick retries. Late responses are ignored.
func (d *Queries) Answered(from ident.Server, token uint64, answer []byte) {
	q := d.asked[token]
	switch {
	case q == nil || q.to != from:
	case answer != nil:
		d.finish(q, answer)
	default:
		q.to = 0
	}
}

func (d *Queries) finish(q *question, answer []byte) {
	delete(d.asked, q.token)
	if d.counts[q.Account]--; d.counts[q.Account] == 0 {
		delete(d.counts, q.Account)
	}
	q.done(answer)
}

// Lost redirects the queries that were sent to a disconnected server.
func (d *Queries) Lost(server ident.Server) {
	for _, token := range slices.Sorted(maps.Keys(d.asked)) {
		if q := d.asked[token]; q != nil && q.to == server {
			d.put(q)
		}
	}
}

// LeaderKnown sends the queries that were waiting for the group's leader.
func (d *Queries) LeaderKnown(group ident.Group) {
	tokens := d.leaderless[group]
	delete(d.leaderless, group)
	for _, token := range tokens {
		if q := d.asked[token]; q != nil && q.to == 0 {
			d.put(q)
		}
	}
}

// Tick retries unanswered queries and expires overdue ones.
func (d *Queries) Tick(now int64) {
	for _, token := range slices.Sorted(maps.Keys(d.asked)) {
		switch q := d.asked[token]; {
		case q == nil: // completed by an earlier callback
		case q.deadline <= now:
			d.finish(q, nil)
		case q.to == 0:
			d.put(q)
		}
	}
	clear(d.leaderless)
	for _, token := range slices.Sorted(maps.Keys(d.asked)) {
		if q := d.asked[token]; q.to == 0 { // also those whose server could not answer: a new leader may
			d.leaderless[q.Group] = append(d.leaderless[q.Group], token)
		}
	}
}
