package mirror

import (
	"cmp"
	"time"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
)

// If the copy's server has a replica of an origin that is led elsewhere, each message would cross the route twice: for the replica and for
// the copy. The publisher does not wait for that route, since its majority can use the others, so the copy would get half of its rate.
//
// While that replica grows, only the first response of a round therefore comes from the leader, which checks the position and knows the
// lag. The others are read from the replica, which has applied nothing but committed entries.

// replicaPatience is how long the replica may get no message before whole rounds come from the leader again.
const replicaPatience = 2 * time.Second

// replicaRoundTime ends a round at a replica, so that the leader is heard again and other followers get their share of the memory.
const replicaRoundTime = 5 * time.Second

// replicaProgress is what a follower has seen of its origin's replica on this server.
type replicaProgress struct {
	// staleThrough is the first last sequence that the leader has named, or 0. Until the replica is beyond it, it may hold messages that
	// were deleted before the copy began.
	staleThrough uint64
	// last is the last sequence of the replica, and grewAt the monotonic time at which that was first seen.
	last   uint64
	grewAt int64
}

// usableReplica notes the progress of the origin's replica on this server. It returns the replica if that has reached a sequence and
// rounds should go on there, or nil.
func (c *Copier) usableReplica(f *follower, seq uint64) *stream.Machine {
	p := &f.replica
	if p.staleThrough == 0 || !c.env.Readable(f.origin) || c.env.Incarnation(f.origin) != f.incarnation {
		return nil
	}

	replica := c.env.Stream(f.origin)
	if last := replica.State().LastSeq; last != p.last {
		p.last = last
		p.grewAt = c.step.Mono
	}
	trails := p.last < seq || p.last <= p.staleThrough
	stalled := time.Duration(c.step.Mono-p.grewAt) > replicaPatience
	// Only the leader knows what a feed selects now.
	needsFeed := f.config.Consumer != nil || replica.Config().Retention != jsapi.LimitsRetention
	// A window that slides is all that a commit gets, so a smaller one would be slower than asking the leader for each response.
	tooSmall := min(c.wantedWindow(f), c.memoryShare(f)) < c.fullResponse(f)
	if trails || stalled || needsFeed || tooSmall {
		return nil
	}
	return replica
}

// continueAtReplica hands a round over to the replica on this server, if that has messages beyond the leader's only response. It reports
// whether it did.
func (c *Copier) continueAtReplica(f *follower, r *response) bool {
	if r.last == 0 || r.incarnation != f.role.copied(c.env.Stream(f.group)).Incarnation {
		return false
	}
	f.replica.staleThrough = cmp.Or(f.replica.staleThrough, r.last)
	replica := c.usableReplica(f, r.through+1)
	if replica == nil || f.round.window > 0 || r.more {
		return false
	}

	window := c.growWindow(f, max(c.backlogWindow(f), c.fullResponse(f)))
	filters := f.config.Filters()
	c.openRequest(f, f.token, c.config.Server)
	f.round.besideBefore = c.lastBeside(f)
	c.rounds = append(c.rounds, &request{
		from: c.config.Server, mirror: f.group, source: f.source, token: f.token, group: f.origin, incarnation: r.incarnation,
		after: r.through, follows: r.through, filters: filters, patterns: subject.NewPatterns(filters),
		window: window, bytes: furtherBytes(window), replica: replica, leaderLast: r.last, endsAt: c.step.Mono + int64(replicaRoundTime),
	})
	return true
}

// awaitsReplica reports whether a round at a replica has to wait for new messages, or for room in its window, which slides.
//
// The publisher does not wait for this server's disk either, so a commit of the copy can take as long as many of the origin. A copy that
// read nothing meanwhile would fall behind.
func (c *Copier) awaitsReplica(q *request) bool {
	if q.replica == nil || !c.hasOrigin(q) {
		return false
	}
	f, open := c.requests[q.token].(*follower)
	if !open {
		return false
	}
	unapplied := f.round.unapplied(f.proposed)
	if f.proposed == 0 {
		return false
	}
	if q.replica.Behind(q.after) == 0 {
		return true
	}

	if unapplied >= q.window {
		// Only what arrives during a commit enlarges it, so that a backlog makes no long queue, behind which the copy's readers wait.
		allowed := c.backlogWindow(f) + 2*c.storedBeside(f, f.round.open[0].besideBefore)
		q.window = c.growWindow(f, min(unapplied+BytesMax, allowed))
		q.bytes = furtherBytes(q.window)
	}
	return unapplied >= q.window
}

// hasOrigin reports whether this server still has the origin with which it began to answer a request.
func (c *Copier) hasOrigin(q *request) bool {
	same := c.env.Term(q.group) == q.term
	if q.replica != nil {
		same = c.env.Readable(q.group) && c.env.Stream(q.group) == q.replica
	}
	return same && c.env.Incarnation(q.group) == q.incarnation
}
