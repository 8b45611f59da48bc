package mirror

import (
	"slices"
	"strings"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/ident"
)

// An interest or work queue stream keeps a message until its consumers have acknowledged it. A stream that copies it therefore has a
// consumer there, its feed, created by the first request. Each request acknowledges the messages stored so far, so nothing leaves the
// origin before it is durable in the copy. Messages still travel in responses, never on the feed's deliver subject.
//
// The configuration may name an existing consumer instead, for any retention policy. Its filter then selects the messages.

// usedNanos is how long a feed counts as in use after a request.
const usedNanos = int64(2e9)

// feedKey names a consumer of an origin.
type feedKey struct {
	group    ident.Group
	consumer uint64
}

// feeds tracks the sourcing consumers of the streams led here.
type feeds struct {
	// used is when each was last asked for.
	used map[feedKey]int64
	// abandoned holds the names of unused feeds by origin. The origin's leader removes them.
	abandoned map[ident.Group][]string
	// burst counts the feeds that were abandoned at the time burstAt.
	burst   int
	burstAt int64
}

// abandonedMax is the number of abandoned names of one origin at which those without a consumer are dropped. The others are bounded by the
// origin's consumers, and must stay: a forgotten feed would keep messages for ever.
const abandonedMax = 256

// Feeds reports whether a stream is copied by the consumer now.
func (c *Copier) Feeds(group ident.Group, consumer uint64) bool {
	used, ok := c.feeds.used[feedKey{group, consumer}]
	if !ok {
		return false
	}
	waits := func(q *request) bool { return q.feed == consumer }
	return c.step.Mono-used < usedNanos || slices.ContainsFunc(c.waiting[group], waits)
}

// feed returns the requester's sourcing consumer, or nil if the origin's retention needs none. ready is false if the request has been
// answered or deferred.
func (c *Copier) feed(q *request, origin *stream.Machine) (state *consumer.State, ready bool) {
	copier := c.env.Copier(q.mirror)
	source := q.sourceOf(copier)
	if source == nil {
		c.respond(q, &response{unknown: true}) // the two servers' catalogs differ
		return nil, false
	}
	if source.Consumer == nil && origin.Config().Retention == jsapi.LimitsRetention {
		return nil, true
	}
	wanted := copier.Consumer(source)
	state = origin.ConsumerByName(wanted.Name)
	switch {
	case state == nil && wanted.Own:
		c.respond(q, &response{failed: "consumer not found"})
	case state == nil:
		c.makeFeed(q, copier, source)
	case state.Config().AckPolicy != jsapi.AckFlowControl:
		c.respond(q, &response{failed: reasonAckPolicy})
	case !c.env.CanPropose(q.group):
		c.postpone(q)
	default:
		q.feed = state.ID()
		c.feeds.used[feedKey{q.group, q.feed}] = c.step.Mono
		if wanted.Own {
			q.patterns = subject.NewPatterns(state.Filters())
		}
		return state, true
	}
	return nil, false
}

// reasonAckPolicy is a failure reason that maps to its own API error.
const reasonAckPolicy = "consumer requires flow control ack policy"

// sourceOf returns the requester's configuration of this origin.
func (q *request) sourceOf(copier *jsapi.Copier) *jsapi.StreamSource {
	switch {
	case copier == nil:
		return nil
	case q.source == "":
		return copier.Config.Mirror
	}
	for _, source := range copier.Config.Sources {
		// IndexName allocates, so rule out most sources without it.
		if strings.HasPrefix(q.source, source.Name) && strings.Contains(q.source, source.FilterSubject) && source.IndexName() == q.source {
			return source
		}
	}
	return nil
}

// makeFeed creates the sourcing consumer at the copy's start position.
func (c *Copier) makeFeed(q *request, copier *jsapi.Copier, source *jsapi.StreamSource) {
	config := copier.ConsumerConfig(source)
	start := q.start
	if q.incarnation == c.env.Incarnation(uint64(q.group)) {
		start = q.after + 1
	}
	switch {
	case start > 1:
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, start
	case start == 0 && q.startTime != 0:
		at := jsapi.Time(q.startTime)
		config.DeliverPolicy, config.OptStartTime = jsapi.DeliverByStartTime, &at
	}
	if err := config.Normalize(c.env.Stream(q.group).Config(), &jsapi.Limits{}, false); err != nil {
		c.respond(q, &response{failed: err.Description})
		return
	}
	config.InactiveThreshold = 0 // its messages wait for the copy, however long that takes
	put := command.PutConsumerArgs{Name: config.Name, Action: command.CreateOnly, Config: config.AppendJSON(nil)}.Command()
	c.env.Propose(q.group, &put, func(result *effect.Effect) {
		if result != nil && result.Err != nil && !jsapi.CodeConsumerAlreadyExists.Is(result.Err) {
			c.respond(q, &response{failed: result.Err.Description})
			return
		}
		c.due = append(c.due, q)
	})
}

// ackCopied acknowledges what the copy has stored, once for each request.
func (c *Copier) ackCopied(q *request, feed *consumer.State) {
	if q.acked || feed.LowestOwed() > q.after {
		return
	}
	q.acked = true
	ack := command.Command{Kind: command.AckCopied, Consumer: feed.ID(), StreamSeq: q.after}
	var done func(*effect.Effect)
	done = func(result *effect.Effect) {
		if result != nil && result.Err == nil && !result.Confirm && c.env.CanPropose(q.group) {
			c.env.Propose(q.group, &ack, done) // one command acknowledges only a bounded number
		}
	}
	c.env.Propose(q.group, &ack, done)
}

// Abandoned reports that a stream has stopped copying the group through the given consumer.
func (c *Copier) Abandoned(group ident.Group, by jsapi.CopyConsumer) {
	if state := c.env.Stream(group).ConsumerByName(by.Name); state != nil {
		delete(c.feeds.used, feedKey{group, state.ID()})
		c.Stored(group) // the requests of the stream end
	}
	if !by.Own {
		c.abandon(group, by.Name)
	}
}

// abandon schedules the removal of a feed, unless it is used again.
func (c *Copier) abandon(group ident.Group, name string) {
	origin := c.env.Stream(group)
	if names := c.feeds.abandoned[group]; origin != nil && !slices.Contains(names, name) {
		if len(names) >= abandonedMax {
			names = slices.DeleteFunc(names, func(name string) bool { return origin.ConsumerByName(name) == nil })
		}
		c.feeds.abandoned[group] = append(names, name)
	}
	if now := c.step.Mono; now != c.feeds.burstAt {
		c.feeds.burst, c.feeds.burstAt = 0, now
	}
	if delay := stagger(c.feeds.burst); delay == 0 {
		c.removeFeeds(group)
	} else {
		c.timers.Push(timer{at: c.step.Mono + delay, group: group, source: removal})
	}
	c.feeds.burst++
}

// removeFeeds deletes the unused feeds of a stream led here. It reads the catalog behind a barrier, because a stale one could miss a new
// user of a feed.
func (c *Copier) removeFeeds(group ident.Group) {
	if len(c.feeds.abandoned[group]) == 0 || c.env.Term(group) == 0 {
		return
	}
	c.env.CatalogReadBarrier(func(ok bool) {
		if c.env.Term(group) == 0 || len(c.feeds.abandoned[group]) == 0 {
			return // the next leader does it, or an earlier call has
		}
		origin, copiers := c.env.Stream(group), c.env.Copiers(group)
		if !ok || !c.env.CanPropose(group) || !allHaveFeeds(origin, copiers) {
			c.timers.Push(timer{at: c.step.Mono + retryMaxNanos, group: group, source: removal})
			return
		}
		names, used := c.feeds.abandoned[group], usedFeeds(copiers, origin.Name())
		delete(c.feeds.abandoned, group)
		for _, name := range names {
			state := origin.ConsumerByName(name)
			if state == nil || !state.Config().Sourcing || used[name] {
				continue
			}
			remove := command.DeleteConsumerArgs{Name: name, ID: state.ID()}.Command()
			c.env.Propose(group, &remove, func(result *effect.Effect) {
				if result == nil {
					c.abandon(group, name)
				}
			})
		}
	})
}

// removal is the source of the timer for the removal of feeds: no source has the name.
const removal = "removal"

// feedsOf yields each feed through which the copiers read the origin.
func feedsOf(copiers []*jsapi.Copier, origin string, yield func(jsapi.CopyConsumer) bool) bool {
	for _, copier := range copiers {
		for _, source := range copier.Config.Origins() {
			if source.Name == origin && !yield(copier.Consumer(source)) {
				return false
			}
		}
	}
	return true
}

// allHaveFeeds reports whether every copier of the origin has its feed. After an update the new feed must exist before the old one is
// removed, or messages in between would be dropped for lack of interest.
func allHaveFeeds(origin *stream.Machine, copiers []*jsapi.Copier) bool {
	return feedsOf(copiers, origin.Name(), func(f jsapi.CopyConsumer) bool { return f.Own || origin.ConsumerByName(f.Name) != nil })
}

// usedFeeds returns the names of the feeds through which the copiers read the origin.
func usedFeeds(copiers []*jsapi.Copier, origin string) map[string]bool {
	used := map[string]bool{}
	feedsOf(copiers, origin, func(f jsapi.CopyConsumer) bool {
		used[f.Name] = true
		return true
	})
	return used
}
