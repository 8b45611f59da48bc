package api

import (
	"encoding/json"
	"slices"
	"strconv"

	"weir/model/archive"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/jetstream/internal/backup"
	"weir/spec/ident"
)

// Package backup explains what a moment is. The server that gets the client's request leads all servers through its steps, so the client's
// link adds nothing to the time for which writes wait. A probe comes first, so that no write waits for a server that is frozen, or that
// leads none of the account's streams.

// momentStep is what a QueryMoment asks for. It is the first byte of the body, and the id of the moment follows.
type momentStep byte

const (
	stepProbe   momentStep = 'p'
	stepHold    momentStep = 'h'
	stepRelease momentStep = 'r'
	stepKeep    momentStep = 'k'
	stepEnd     momentStep = 'e'
)

const (
	// momentWaitNanos is how long a server may take for a step. After a hold that one server has not answered, the release must still reach
	// the others before their holds end by themselves.
	momentWaitNanos = int64(backup.HoldTime) * 2 / 3
	// momentIDBytesMax bounds the ids that clients make the servers pass on. Real ones have at most 13 bytes.
	momentIDBytesMax = 64
)

// momentAnswer is a server's answer to a QueryMoment.
type momentAnswer struct {
	// Agreed says that the server has taken the step. For a probe, it says that the server leads a stream and may hold.
	Agreed bool `json:"agreed,omitempty"`
	// Busy says that the server may not hold the account's writes now.
	Busy bool `json:"busy,omitempty"`
	// Marked are the groups that a hold has marked.
	Marked []ident.Group `json:"marked,omitempty"`
}

// momentRound sums up the answers of several servers to one step.
type momentRound struct {
	// agreed are the servers that have taken the step, and others those that have declined or not answered.
	agreed, others []ident.Server
	busy           bool
	marked         map[ident.Server][]ident.Group
}

// manageMoment answers a STREAM.SNAPSHOT that begins, keeps or ends a moment.
func (c *call) manageMoment(request *archive.Moment) {
	switch {
	case len(request.ID) > momentIDBytesMax:
		c.refuse(jsapi.CodeBadRequest.Err())
	case request.Action == archive.MomentBegin:
		c.beginMoment(strconv.FormatUint(c.api.step.Random.Uint64(), 36))
	case request.Action == archive.MomentKeep:
		c.tellMoment(c.backend.Servers(), stepKeep, request.ID)
		c.succeed()
	case request.Action == archive.MomentEnd:
		c.tellMoment(c.backend.Servers(), stepEnd, request.ID)
		c.succeed()
	default:
		c.refuse(jsapi.CodeBadRequest.Err())
	}
}

func (c *call) beginMoment(id string) {
	c.askMoment(c.backend.Servers(), stepProbe, id, func(probe *momentRound) {
		if probe.busy {
			c.refuse(jsapi.CodeStreamSnapshot.With(archive.MomentBusy))
			return
		}
		c.askMoment(probe.agreed, stepHold, id, func(hold *momentRound) { c.releaseMoment(id, hold) })
	})
}

// releaseMoment ends the holds of a moment, and answers the request.
func (c *call) releaseMoment(id string, hold *momentRound) {
	// A server that has not answered may begin its hold after the others have ended theirs. It is never released, so its marks do not count.
	c.tellMoment(hold.others, stepEnd, id)
	if hold.busy { // the hold for another client has overtaken this one
		c.tellMoment(hold.agreed, stepEnd, id)
		c.refuse(jsapi.CodeStreamSnapshot.With(archive.MomentBusy))
		return
	}

	groups := groupsOf(c.backend.Catalog().Streams(c.account))
	c.askMoment(hold.agreed, stepRelease, id, func(release *momentRound) {
		marked := map[ident.Group]bool{}
		for _, server := range release.agreed {
			for _, group := range hold.marked[server] {
				marked[group] = true
			}
		}

		response := archive.MomentResponse{Response: c.response(), ID: id, Streams: len(groups)}
		response.Missing = len(slices.DeleteFunc(groups, func(group ident.Group) bool { return marked[group] }))
		c.respond(response)
	})
}

func groupsOf(streams []*meta.Stream) []ident.Group {
	groups := make([]ident.Group, len(streams))
	for i, entry := range streams {
		groups[i] = entry.Group
	}
	return groups
}

// tellMoment is askMoment for a step whose outcome does not matter, because a moment that misses it ends by itself.
func (c *call) tellMoment(servers []ident.Server, step momentStep, id string) {
	c.askMoment(servers, step, id, func(*momentRound) {})
}

// askMoment asks servers to take a step, and calls done once all have answered or their time is up.
func (c *call) askMoment(servers []ident.Server, step momentStep, id string, done func(*momentRound)) {
	ask := c.api.HandleQuery
	if c.api.clustered() {
		ask = c.backend.Query
	}
	if len(servers) == 0 {
		done(&momentRound{})
		return
	}

	round := &momentRound{marked: map[ident.Server][]ident.Group{}}
	for _, server := range servers {
		q := &Query{Topic: QueryMoment, Account: c.account, Server: server, Body: append([]byte{byte(step)}, id...), WaitNanos: momentWaitNanos}
		ask(q, func(encoded []byte) {
			var answer momentAnswer
			if json.Unmarshal(encoded, &answer) == nil && answer.Agreed {
				round.agreed, round.marked[server] = append(round.agreed, server), answer.Marked
			} else {
				round.others, round.busy = append(round.others, server), round.busy || answer.Busy
			}
			if len(round.agreed)+len(round.others) == len(servers) {
				done(round)
			}
		})
	}
}

// handleMomentQuery answers QueryMoment.
func (a *API) handleMomentQuery(q *Query) momentAnswer {
	if len(q.Body) == 0 {
		return momentAnswer{}
	}
	moments, step, id := a.backend.Moments(), momentStep(q.Body[0]), string(q.Body[1:])

	switch step {
	case stepProbe, stepHold:
		groups := groupsOf(a.backend.Catalog().Streams(q.Account))
		a.backend.Charge(q.Account, cost.Of(len(groups), cost.Visit))
		switch {
		case !slices.ContainsFunc(groups, a.backend.Leads):
			return momentAnswer{}
		case !moments.MayHold(q.Account):
			return momentAnswer{Busy: true}
		case step == stepProbe:
			return momentAnswer{Agreed: true}
		}
		return momentAnswer{Agreed: true, Marked: moments.Hold(q.Account, id, groups, a.captureMarked)}
	case stepRelease:
		return momentAnswer{Agreed: moments.Release(q.Account, id)}
	case stepKeep:
		moments.Keep(q.Account, id)
	case stepEnd:
		moments.End(q.Account, id)
	}
	return momentAnswer{}
}

// captureMarked is the backup.CaptureFunc of moments. It captures all that a request can ask for, because the request may come later.
func (a *API) captureMarked(group ident.Group) (order *backup.Backup) {
	entry := a.backend.Catalog().ByGroup(group)
	s, ok := a.backend.Stream(group)
	if entry == nil || !ok || s.Config().Restoring() {
		return nil
	}
	everything := &archive.SnapshotRequest{Since: &archive.Since{}}
	a.guarded([]byte(QueryMoment), func() { order, _ = a.capture(entry, s, everything) }) // a request without the moment reports the error
	return order
}

// snapshotAt sends a stream as it was at the moment that the request names. The request has passed the stream's barrier.
func (c *call) snapshotAt(group ident.Group, request *archive.SnapshotRequest) {
	// A mark can be taken only once, so it must stay for the client's next attempt.
	if err := c.backend.CheckBackup(c.account); err != nil {
		c.refuse(jsapi.CodeStreamSnapshot.With(err.Error()))
		return
	}

	kept := c.backend.Moments().Take(c.account, request.Moment.ID, group, func(order *backup.Backup) {
		if request.Since == nil {
			order.State.Increment = nil
		}
		if request.NoConsumers {
			order.Consumers, order.Capture, order.State.Consumers = nil, nil, 0
		}
		c.sendArchive(order, request)
	})
	if !kept {
		c.refuse(jsapi.CodeStreamSnapshot.With(archive.MomentGone))
	}
}
