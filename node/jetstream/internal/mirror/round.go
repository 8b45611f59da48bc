package mirror

import (
	"slices"

	"weir/model/cost"
	"weir/model/stream"
	"weir/spec/assert"
)

// A follower asks again only when all that it has proposed is applied, because its request acknowledges its position. Such a round takes a
// sync, in which one publisher can store many megabytes. One response of that size would stall both servers and their route. So the origin
// sends many small responses to one request, in separate steps, and the follower proposes each as it arrives.
//
// This file is the origin's side of a round. window.go says how large a round may be.

const (
	// messageWeight is the memory that a proposed message takes beside its command.
	messageWeight = 128
	// leastWeight is what any response takes from a window, because even a nearly empty one may have needed a long scan.
	leastWeight = 16 << 10
	// windowResponses is the least number of responses into which a window is divided, unless they would fall below leastWeight.
	windowResponses = 32
	// stepWork is the work after which a step begins no further response of any round. A step applies as much for a publisher.
	stepWork = 2 * cost.Slice

	// A round reads so far ahead of the response that it sends next.
	aheadResponses = 64
	aheadBytes     = 8 << 20
	aheadMessages  = 2 * CountMax
)

// weight returns how many bytes of a window a batch of so many messages takes.
func weight(batch []byte, messages int) int { return len(batch) + messages*messageWeight }

// furtherBytes returns the size of the responses that follow the first. A small window means a slow route or little memory. Full responses
// would overshoot it, and keep other clients waiting.
func furtherBytes(window int) int { return min(max(window/windowResponses, leastWeight), BytesMax) }

// respondInRound sends a response with messages. If the origin has further messages ready and the window has room, another one follows.
func (c *Copier) respondInRound(q *request, r *response, messages int, hasMore bool) {
	if q.from == c.config.Server {
		f, open := c.requests[q.token].(*follower)
		if !open {
			return // the follower has given the round up
		}
		if q.follows == 0 && f.round.through != 0 {
			return // the request was repeated during a slow read, and the other attempt has begun the round
		}
		if q.follows == 0 && hasMore {
			q.window = c.openWindow(f)
		}
	}

	window := q.window
	if q.follows != 0 && q.replica == nil { // see awaitsReplica
		window -= max(weight(r.batch, messages), leastWeight)
	}
	r.follows = q.follows
	r.more = hasMore && window > 0
	if !c.respond(q, r) || !r.more {
		q.ahead = nil // if the response was postponed, it is read again
		return
	}

	assert.True(r.through > q.follows, "each response of a round moves it on", r.through, q.follows)
	if q.follows == 0 {
		q.bytes = min(q.responseBytes(), furtherBytes(window))
	}
	q.window = window
	q.after = r.through
	q.follows = r.through
	c.rounds = append(c.rounds, q)
}

// continueRounds lets the open rounds take turns with their next responses. It reports whether some have to wait for the next step.
func (c *Copier) continueRounds() (more bool) {
	for len(c.rounds) > 0 {
		if c.spent >= stepWork {
			return true
		}
		q := c.rounds[0]
		c.rounds = slices.Delete(c.rounds, 0, 1)

		switch {
		case q.external != nil:
			c.respondFromBuffer(q.external, q)
		case q.from != c.config.Server && !c.env.KeepsUp(q.from), c.awaitsReplica(q):
			c.postpone(q)
		default:
			c.continueRound(q)
		}
	}
	return false
}

// charge counts the work of a response against this step.
func (c *Copier) charge(messages, bytes int) {
	c.spent += cost.Of(messages, cost.Command/2) + cost.Of(bytes, cost.CopyByte)
}

// continueRound sends the next response of a round. It acknowledges nothing, because the copy may not have stored the earlier responses.
// Nor does it wait for anything: it ends the round instead, and leaves the matter to the next request.
func (c *Copier) continueRound(q *request) {
	if !c.hasOrigin(q) {
		c.respond(q, &response{unknown: true})
		return
	}

	origin := c.env.Stream(q.group)
	if c.env.Synced(q.group) {
		q.synced = origin.State().LastSeq
	}
	if c.selectsAsBefore(q, origin) {
		c.readAhead(q, origin)
	} else {
		q.ahead = nil
	}
	if len(q.ahead) == 0 {
		c.sendRead(&reading{request: q, through: q.after})
		return
	}

	r := q.ahead[0]
	if r.open > 0 {
		r.done = func() { c.rounds = append(c.rounds, q) }
		return
	}
	q.ahead = slices.Delete(q.ahead, 0, 1)
	c.sendRead(r)
}

// readAhead begins to read the next response of a round, and further ones while they come from the disk. Such a read may wait behind the
// writes of a busy origin, so a copy that read one response at a time would never get back into the cache.
func (c *Copier) readAhead(q *request, origin *stream.Machine) {
	for len(q.ahead) < aheadResponses && c.spent < stepWork {
		after, bytes, messages, cold := q.after, 0, 0, true
		for _, r := range q.ahead {
			after = r.through
			bytes += r.bytes
			messages += len(r.known)
			cold = r.open > 0
		}
		enough := !cold || bytes >= min(q.window, aheadBytes) || messages >= aheadMessages
		if enough || !c.env.CanFetch(q.group) {
			return
		}

		r := scan(q, origin, after)
		c.spent += cost.Of(min(r.through-after, scanMax), cost.Visit)
		if len(r.known) == 0 {
			return
		}
		q.ahead = append(q.ahead, r)
		c.fetch(r)
	}
}

// selectsAsBefore reports whether the feed of a round, if it has one, is still as its first response has found it.
func (c *Copier) selectsAsBefore(q *request, origin *stream.Machine) bool {
	feed := q.feedState
	if feed == nil {
		return true
	}

	replaced := origin.ConsumerByName(feed.Name()) != feed
	changed := c.feedsOf(q.group).changing > 0 || !slices.Equal(feed.Filters(), q.feedFilters)
	return !replaced && !changed && !feed.Paused()
}
