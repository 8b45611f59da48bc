package mirror

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/ident"
)

// An interest or work queue stream keeps a message until its consumers have acknowledged it. A stream that copies it therefore has a
// consumer there, its feed; see reconcile.go. Each request acknowledges the messages stored so far, so nothing leaves the
// origin before it is durable in the copy. Messages still travel in responses, never on the feed's deliver subject.
//
// A request acknowledges by position, which is only right if the feed selects exactly what the copy does. So it waits until the feed has
// the filters of its source, and while any change of the origin's feeds is on its way.
//
// The configuration may name an existing consumer instead, for any retention policy. Its filter then selects the messages.

// usedNanos is how long a feed counts as in use after a request.
const usedNanos = int64(2e9)

// feeds is what the leader of an origin knows of its feeds.
type feeds struct {
	// usedAt is when the last request for a feed was looked at, by consumer.
	usedAt map[uint64]int64
	// filters are those that a consumer of the user had then. They go by its name, since the user may also replace it.
	filters map[string][]string
	// changing counts the changes that are proposed and not applied, and deleting holds the consumers that they delete. failed is set once
	// one of them has failed.
	changing int
	deleting []uint64
	failed   bool
	// superseded holds the copies of a work queue that have a feed which they no longer use. Their acknowledgements wait for its deletion,
	// since a job that it still waits for would stay in the queue for good.
	superseded map[ident.Group]bool
	// scheduled is set while the timer of reconcileLater runs.
	scheduled bool
}

// feedsOf returns the state of the feeds of a stream that is led here.
func (c *Copier) feedsOf(group ident.Group) *feeds {
	f := c.feeds[group]
	if f == nil {
		f = &feeds{usedAt: map[uint64]int64{}, filters: map[string][]string{}}
		c.feeds[group] = f
	}
	return f
}

// Feeds reports whether a stream is copied by the consumer now.
func (c *Copier) Feeds(group ident.Group, consumer uint64) bool {
	f := c.feeds[group]
	if f == nil {
		return false
	}
	at, ok := f.usedAt[consumer]
	waits := func(q *request) bool { return q.feed == consumer }
	return ok && (c.step.Mono-at < usedNanos || slices.ContainsFunc(c.waiting[group], waits))
}

// feed returns the requester's sourcing consumer, or nil if the origin's retention needs none. ready is false if the request has been
// answered or deferred.
func (c *Copier) feed(q *request, origin *stream.Machine) (state *consumer.State, ready bool) {
	entry, requester := c.env.Entry(q.group), c.env.Entry(q.mirror)
	source := q.sourceOf(requester)
	if source == nil || entry == nil {
		c.respond(q, &response{unknown: true}) // the two servers' catalogs differ
		return nil, false
	}
	if source.Consumer == nil && origin.Config().Retention == jsapi.LimitsRetention {
		return nil, true
	}
	wanted := &wantedFeed{c.copier(requester).Consumer(source), requester, source}
	state = origin.ConsumerByName(wanted.Name)
	// The feeds of a work queue are created side by side. That of an interest stream may be among the changes already.
	creates := state == nil && origin.Config().Retention == jsapi.WorkQueueRetention
	switch {
	case !c.env.CanPropose(q.group):
		c.postpone(q)
	case c.feedsOf(q.group).changing > 0 && !creates:
		c.wait(q)
	case state == nil && wanted.Own:
		c.respond(q, &response{failed: "consumer not found"})
	case state == nil:
		c.awaitFeed(q, func(failed func(*jsapi.Error)) { c.createFeed(entry, wanted, c.feedStart(q), failed) })
	case state.Config().AckPolicy != jsapi.AckFlowControl:
		c.respond(q, &response{failed: reasonAckPolicy})
	case wanted.Own:
		return state, c.useOwnConsumer(q, state)
	case wanted.selects(state) && cmp.Or(stampOf(entry, state).copy, q.mirror) == q.mirror:
		c.use(q, state)
		return state, true
	case !state.Config().Sourcing:
		c.respond(q, &response{failed: "consumer '" + wanted.Name + "' has other filters; delete it"})
	case stampOf(entry, state).after(wanted.stamp()):
		c.reconcileLater(q.group, busyNanos)
		c.postpone(q)
	default:
		c.awaitFeed(q, func(failed func(*jsapi.Error)) { c.updateFeed(entry, wanted, state, failed) })
	}
	return nil, false
}

// awaitFeed makes a change that a request needs, and looks at the request again afterwards. If it fails, the requester is told why.
func (c *Copier) awaitFeed(q *request, change func(failed func(*jsapi.Error))) {
	c.wait(q)
	change(func(err *jsapi.Error) {
		c.forget(q.group, func(o *request) bool { return o == q })
		c.respond(q, &response{failed: err.Description})
	})
}

// feedStart returns the first sequence that the requester needs, or 0 if its source decides that.
func (c *Copier) feedStart(q *request) uint64 {
	switch {
	case q.incarnation == c.env.Incarnation(q.group):
		return cmp.Or(q.runFirst, q.after+1) // its former feed may not have acknowledged all that it has
	case q.resumes() || c.continues(q):
		// Jobs before its run may be ones that it has passed over, and must not be acknowledged.
		next := c.startOf(q, nil) + 1
		return min(cmp.Or(q.runFirst, next), next)
	}
	return q.start
}

// use notes that a request is served through a feed.
func (c *Copier) use(q *request, feed *consumer.State) {
	q.feed = feed.ID()
	c.feedsOf(q.group).usedAt[q.feed] = c.step.Mono
}

// useOwnConsumer is use for a consumer of the user, who may change its filters at any time. It reports false if the request is deferred.
func (c *Copier) useOwnConsumer(q *request, feed *consumer.State) (ready bool) {
	filters := c.feedsOf(q.group).filters
	last, known := filters[feed.Name()]
	filters[feed.Name()] = feed.Filters()
	c.use(q, feed)
	q.patterns = subject.NewPatterns(feed.Filters())
	if !known || slices.Equal(last, feed.Filters()) || q.incarnation != c.env.Incarnation(q.group) {
		return true
	}
	q.after = q.position // what was passed over since then is looked at again
	if feed.LowestOwed() > q.after {
		return true
	}
	// The copy has come this far with the former filters, and cannot go back. What it has left out must not be acknowledged.
	c.changeFeed(q.group, &command.Command{Kind: command.Reset, Consumer: feed.ID(), StreamSeq: q.after + 1}, func(*effect.Effect) {})
	c.wait(q)
	return false
}

// ConsumerChanging must precede a proposal that updates the named consumer of a stream, and ended must follow its result. An
// acknowledgement by position that came between the two would apply to the new filters.
func (c *Copier) ConsumerChanging(group ident.Group, name string) (ended func()) {
	if c.env.Term(group) == 0 {
		return func() {}
	}
	state := c.env.Stream(group).ConsumerByName(name)
	if state == nil || state.Config().AckPolicy != jsapi.AckFlowControl {
		return func() {}
	}
	f := c.feedsOf(group)
	if _, known := f.filters[name]; !known {
		f.filters[name] = state.Filters()
	}
	f.changing++
	return func() { c.endChange(group, f) }
}

// reasonAckPolicy is a failure reason that maps to its own API error.
const reasonAckPolicy = "consumer requires flow control ack policy"

// sourceOf returns the requester's configuration of this origin.
func (q *request) sourceOf(copier *meta.Stream) *jsapi.StreamSource {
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

// ackCopied acknowledges what the copy has stored, once for each request.
func (c *Copier) ackCopied(q *request, feed *consumer.State) {
	if q.acked || feed.LowestOwed() > q.after || c.feedsOf(q.group).superseded[q.mirror] {
		return
	}
	q.acked = true
	group, filters := q.group, feed.Filters()
	// Beyond the end, it would apply to messages that are stored before it.
	through := min(q.after, c.env.Stream(group).State().LastSeq)
	ack := command.Command{Kind: command.AckCopied, Consumer: feed.ID(), StreamSeq: through}
	var done func(*effect.Effect)
	done = func(result *effect.Effect) {
		if result == nil || result.Err != nil || result.Confirm {
			return
		}
		// One command acknowledges only a bounded number.
		if c.env.CanPropose(group) && c.feedsOf(group).changing == 0 && slices.Equal(filters, feed.Filters()) {
			c.env.Propose(group, &ack, done)
		} else {
			q.acked = false
			c.Stored(group)
		}
	}
	c.env.Propose(group, &ack, done)
}
