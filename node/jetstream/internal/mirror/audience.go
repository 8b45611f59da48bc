package mirror

import (
	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// An interest stream drops what no consumer wants, and a program can create the consumers only after the stream. If copying began at once,
// the origin's backlog would be gone by then. So a new copy into an interest stream begins after a second.
//
// That is not enough for a work queue, which removes each job that is copied. Its jobs stay there for as long as the interest stream has no
// consumer, and for a second after the first one, so that the program can create the others.
//
// No other origin is held back beyond the first second. Its publishers could be stopped, and a later reader would get old messages as new.
//
// A follower waits by discarding a response. It still sends requests, because they create its consumer at the origin, and acknowledge what
// it has stored before.

const (
	// consumersNanos is how long a program has to create its consumers.
	consumersNanos = int64(1e9)
	// unreadNanos is how often a follower whose jobs wait for a consumer looks whether they are still there.
	unreadNanos = int64(10e9)
)

// audience is what a follower knows about the arrival of its stream's consumers. Times are monotonic.
type audience struct {
	// newUntil is when the follower may begin, if its stream has no position in the origin yet.
	newUntil int64
	// jobsFrom is when the jobs of a work queue may follow the stream's first consumer.
	jobsFrom int64
	// awaited is set from when jobs have found the stream without a consumer until it gets one.
	awaited bool
}

func (a *audience) begin(now int64) { a.newUntil = now + consumersNanos }

// awaitConsumers reports whether a response comes too early for the consumers of an interest stream. If so, the follower asks again later.
func (c *Copier) awaitConsumers(f *follower, r *response) bool {
	into, a := c.env.Stream(f.group), &f.audience
	if into.Config().Retention != jsapi.InterestRetention || r.incarnation == formerIncarnation {
		return false
	}
	followed := f.role.copied(into).Incarnation
	hasMessages := len(r.batch) > command.HeaderSize || r.incarnation != followed && r.lag > 0
	hasJobs := hasMessages && c.copiesQueue(f)

	until := int64(0)
	if followed == 0 {
		until = a.newUntil
	}
	if hasJobs {
		until = max(until, a.jobsFrom)
	}
	switch {
	case c.step.Mono < until:
		f.err = nil
	case hasJobs && !into.HasConsumers():
		a.awaited, until = true, c.step.Mono+unreadNanos
		f.block(f.role.failure("the jobs stay in stream '" + f.config.Name + "', because this interest stream has no consumer and would " +
			"drop them; create a consumer"))
	default:
		return false
	}
	c.closeRequest(f)
	c.setAlarm(f, until-c.step.Mono)
	return true
}

// copiesQueue reports whether the origin of a follower may be a work queue.
func (c *Copier) copiesQueue(f *follower) bool {
	if f.external != nil {
		return f.external.mayBeQueue
	}
	// An origin that is missing from the catalog has just been deleted, and its messages are nowhere else either.
	origin := c.env.Entry(f.origin)
	return origin == nil || origin.Config.Retention == jsapi.WorkQueueRetention
}

// ConsumerCreated must follow the creation of a consumer on a stream that is led here.
func (c *Copier) ConsumerCreated(group ident.Group) {
	followers := c.followers(group)
	if len(followers) == 0 || c.env.Stream(group).Config().Retention != jsapi.InterestRetention {
		return
	}
	isFirst := c.env.Stream(group).State().Consumers == 1
	for _, f := range followers {
		a := &f.audience
		// One entry can create several consumers, and then none of them looks like the first.
		if isFirst || a.awaited || c.step.Mono < a.newUntil && a.jobsFrom == 0 {
			a.jobsFrom = c.step.Mono + consumersNanos
		}
		if a.awaited && f.note(resumed) {
			f.err = nil
			c.setAlarm(f, consumersNanos)
		}
		a.awaited = false
	}
}
