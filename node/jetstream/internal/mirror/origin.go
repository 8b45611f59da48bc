package mirror

import (
	"cmp"
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/rules"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/ident"
)

const (
	// CountMax is how many messages a response has at most.
	CountMax = 1024
	// scanMax bounds the messages scanned for one request in one step.
	scanMax = 4096
	// ReadsMax is how many responses are read at a time.
	ReadsMax = 16
	// busyNanos is the delay for a request while its server or the disk is overloaded.
	busyNanos = int64(50e6)
	// messageOverhead estimates the per-message overhead in a response.
	messageOverhead = 64
)

// take queues a request for Flush, replacing any earlier one from the same follower.
func (c *Copier) take(q *request) {
	q.patterns = subject.NewPatterns(q.filters)
	q.position = q.after
	if c.env.Term(q.group) == 0 {
		c.respond(q, &response{unknown: true})
		return
	}
	c.forget(q.group, func(o *request) bool { return o.from == q.from && o.mirror == q.mirror && o.source == q.source })
	c.due = append(c.due, q)
}

// forget drops the queued requests for an origin that match.
func (c *Copier) forget(group ident.Group, matches func(*request) bool) {
	if waiting, ok := c.waiting[group]; ok {
		c.waiting[group] = slices.DeleteFunc(waiting, matches)
	}
	c.due = slices.DeleteFunc(c.due, matches)
}

// wait keeps a request until its origin has changed; see Stored.
func (c *Copier) wait(q *request) { c.waiting[q.group] = append(c.waiting[q.group], q) }

// Flush answers the requests that can be answered now. It reports whether there is more to do at once, in another step.
func (c *Copier) Flush() (more bool) {
	for budget := len(c.due); budget > 0 && len(c.due) > 0 && c.reads < ReadsMax; budget-- {
		q := c.due[0]
		c.due[0] = nil
		c.due = c.due[1:]
		if q.from != c.config.Server && !c.env.KeepsUp(q.from) || !c.env.Synced(q.group) {
			c.postpone(q)
			continue
		}
		more = c.answer(q) || more
	}
	return more
}

// postpone answers a request a little later.
func (c *Copier) postpone(q *request) {
	c.due = append(c.due, q)
	if !c.armed {
		c.armed = true
		c.timers.Push(timer{at: c.step.Mono + busyNanos, group: postponed})
	}
}

// answer answers a request, or keeps it until there is something new. It reports whether the search for messages has to go
// on in another step.
func (c *Copier) answer(q *request) (more bool) {
	term := c.env.Term(q.group)
	if term == 0 {
		c.respond(q, &response{unknown: true})
		return false
	}
	origin, incarnation := c.env.Stream(q.group), c.env.Incarnation(q.group)
	if origin.Config().Restoring() {
		c.wait(q) // the catalog shows it already, but only the end of the restore says what it shares with an earlier stream
		return false
	}
	if q.source == releaserName {
		return c.release(q, origin)
	}
	feed, ready := c.feed(q, origin)
	if !ready {
		return false
	}
	if q.incarnation != incarnation {
		begin := c.startOf(q, feed)
		out := response{incarnation: incarnation, through: begin, lag: origin.Behind(begin), continues: c.continues(q)}
		if origin.Version().Has(rules.SourcesKeepHistory) {
			out.shared = origin.Epoch().Shared
		}
		if q.lineage != "" {
			out.lineage = c.env.Lineage(q.group)
		}
		c.respond(q, &out)
		return false
	}
	if q.lineage == lineageWanted && c.env.Lineage(q.group) != "" {
		c.respond(q, &response{incarnation: incarnation, lag: origin.Behind(q.after), lineage: c.env.Lineage(q.group)})
		return false
	}
	if !q.verify(origin, feed) {
		c.respond(q, &response{incarnation: formerIncarnation, through: q.position})
		return false
	}
	r := &reading{request: q, term: term, incarnation: incarnation, feed: feed}
	if feed != nil {
		c.ackCopied(q, feed)
		if feed.Paused() {
			c.wait(q)
			return false
		}
	}
	r.through = origin.Scan(q.patterns, q.after+1, origin.Scale().Of(scanMax), r.add)
	switch {
	case len(r.known) > 0:
		c.read(r)
	case r.through > q.after && origin.Behind(r.through) > 0:
		q.after = r.through
		c.due = append(c.due, q) // behind the others
		return true
	case q.behind:
		c.respond(q, &response{incarnation: incarnation, through: max(q.after, r.through)})
	default:
		q.after = max(q.after, r.through)
		c.wait(q)
	}
	return false
}

// reading is a response whose messages are being read.
type reading struct {
	request *request
	term    uint64 // in which the origin is led here
	// incarnation is the one to which known belongs.
	incarnation uint64
	feed        *consumer.State
	known       []stream.Meta
	msgs        []read
	bytes       int
	open        int    // reads that have not ended
	through     uint64 // the sequence up to which the response is complete
}

// read is the result of reading one message. With neither a message nor an error, it has been removed.
type read struct {
	msg   msgstore.Msg
	found bool
	err   error
}

// add adds a message to the response and reports false if the response is full.
func (r *reading) add(m stream.Meta) bool {
	// A run has no gaps, even if the source has changed to a feed that is ahead of it.
	if r.feed != nil && r.request.runFirst == 0 && !r.feed.Owes(m.Seq) {
		return true // before the consumer's start, or already acknowledged
	}
	if len(r.known) >= CountMax || len(r.known) > 0 && r.bytes+m.Size > cmp.Or(r.request.bytes, BytesMax) {
		return false
	}
	r.known = append(r.known, m)
	r.bytes += m.Size
	return true
}

// read reads the messages of a response.
func (c *Copier) read(r *reading) {
	if !c.env.CanFetch(r.request.group) {
		c.postpone(r.request)
		return
	}
	c.reads++
	r.msgs = make([]read, len(r.known))
	r.open = len(r.known) + 1 // this call holds one count, since reads may complete immediately
	for i := range r.known {
		c.env.Fetch(r.request.group, r.known[i].Seq, func(m *msgstore.Msg, err error) {
			r.msgs[i].err = err
			if m != nil {
				r.msgs[i].msg, r.msgs[i].found = *m, true
			}
			c.wasRead(r)
		})
	}
	c.wasRead(r)
}

// wasRead notes the end of one read, and sends the response after the last one.
func (c *Copier) wasRead(r *reading) {
	r.open--
	if r.open > 0 {
		return
	}
	c.reads--
	group := r.request.group
	if c.env.Term(group) != r.term || c.env.Incarnation(group) != r.incarnation {
		// The stream has left this server meanwhile, or has started over. What was not found here may well exist elsewhere.
		c.respond(r.request, &response{unknown: true})
		return
	}
	out := response{incarnation: r.incarnation, through: r.through}
	out.batch = command.AppendHeader(make([]byte, 0, command.HeaderSize+r.bytes+len(r.known)*messageOverhead), 0, 0)
	for i := range r.msgs {
		read, known := &r.msgs[i], &r.known[i]
		if read.err != nil {
			// A message that cannot be read is not gone: the response ends before it.
			out.through = known.Seq - 1
			if i == 0 {
				out.failed = "a message of the stream cannot be read"
			}
			break
		}
		if !read.found {
			continue
		}
		out.batch = command.Append(out.batch, &command.Command{
			Kind: command.Copy, Origin: command.Origin{Incarnation: out.incarnation, Seq: known.Seq, Time: known.Time},
			Subject: []byte(known.Subject), Header: read.msg.Header, Payload: read.msg.Payload,
		})
	}
	out.lag = c.env.Stream(group).Behind(out.through)
	c.respond(r.request, &out)
}

// respond gives a response to the server that asked.
func (c *Copier) respond(q *request, r *response) {
	if q.done != nil {
		q.done(!r.unknown)
		return
	}

	r.token = q.token
	if q.from == c.config.Server {
		c.receive(q.from, r)
		return
	}
	if !c.env.Send(q.from, r.frame()) {
		c.postpone(q)
	}
}
