// Package fetch schedules disk reads of stored messages, a bounded number at a time and fairly among accounts.
//
// Each callback runs exactly once, in a later step: with the message, with nil if it has been removed, or with an error if it is unreadable
// or this server no longer holds the stream. An unavailable message is never reported as removed.
//
// The reads of a stream run side by side, but call back in the order of their requests, unless one has to be repeated.
package fetch

import (
	"cmp"
	"errors"
	"slices"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

// Limits on reads. Reads in flight are bounded in number and, beyond the first, in bytes; the rest are queued. WaitingMax bounds the queue of
// one account; see Queue.Admits.
const (
	Max        = 1024
	BytesMax   = 32 << 20
	WaitingMax = 100_000
)

// ErrGone reports that a message has been removed.
var ErrGone = errors.New("the message has been removed")

// Env is the part of the server that this package uses.
type Env interface {
	// Locate returns the location of a message, ErrGone, or another error if its existence is unknown.
	Locate(group ident.Group, seq uint64) (msgstore.Loc, error)
	// Ticket returns a new ticket for an operation of the storage.
	Ticket() event.Ticket
	// Succeeded and Failed report the outcome of each disk read.
	Succeeded(group ident.Group)
	Failed(group ident.Group, seq uint64, err error)
}

// Queue holds the reads of one server. It is not safe for concurrent use.
type Queue struct {
	env       Env
	most      int
	mostBytes int
	inFlight  map[event.Ticket]read
	bytes     int                      // of inFlight
	waiting   int                      // in all lines
	accounts  map[string]*accountQueue // by account, while it has reads queued or in flight
	ready     []*accountQueue          // those with queued reads, least recently served first
	missing   []read                   // reads whose message could not be located

	order map[ident.Group][]event.Ticket     // the reads in flight of each stream, oldest first
	early map[event.Ticket]*event.Completion // those that have ended before an older one
}

// accountQueue holds the reads of one account.
type accountQueue struct {
	account         string
	queued          []read
	inFlight, bytes int
}

type read struct {
	line  *accountQueue
	group ident.Group
	seq   uint64
	bytes int
	done  func(m *msgstore.Msg, err error)
	err   error // why the message is not here
	// ordered makes it wait for the writes of its stream, after it has failed beside them.
	ordered bool
}

// answer calls back without a message.
func (r *read) answer(err error) {
	if errors.Is(err, ErrGone) {
		err = nil
	}
	r.done(nil, err)
}

// New returns a queue with at most the given number and size of reads in flight.
func New(env Env, most, mostBytes int) *Queue {
	return &Queue{
		env: env, most: most, mostBytes: mostBytes, inFlight: map[event.Ticket]read{}, accounts: map[string]*accountQueue{},
		order: map[ident.Group][]event.Ticket{}, early: map[event.Ticket]*event.Completion{},
	}
}

// Waiting returns the number of queued reads.
func (q *Queue) Waiting() int { return q.waiting }

// Admits reports whether an account may queue more reads. All callers ask first, except consumers, which have their own bounds.
func (q *Queue) Admits(account string) bool {
	l := q.accounts[account]
	return l == nil || len(l.queued) < WaitingMax
}

// InFlight returns the number of reads in flight.
func (q *Queue) InFlight() int { return len(q.inFlight) }

// Bytes returns the size of the reads in flight.
func (q *Queue) Bytes() int { return q.bytes }

// Request names a message to read.
type Request struct {
	Account string
	Group   ident.Group
	Seq     uint64
	Bytes   int // size on disk
}

// Add queues a read. The message passed to done is read-only and valid only during the call.
func (q *Queue) Add(r Request, done func(m *msgstore.Msg, err error)) {
	l := q.accounts[r.Account]
	if l == nil {
		l = &accountQueue{account: r.Account}
		q.accounts[r.Account] = l
	}
	q.enqueue(read{line: l, group: r.Group, seq: r.Seq, bytes: r.Bytes, done: done})
}

func (q *Queue) enqueue(r read) {
	if len(r.line.queued) == 0 {
		q.ready = append(q.ready, r.line)
	}
	r.line.queued = append(r.line.queued, r)
	q.waiting++
}

// next dequeues the oldest read of the account with the fewest bytes in flight, if the limits allow it.
func (q *Queue) next() (read, bool) {
	if len(q.ready) == 0 || len(q.inFlight) >= q.most {
		return read{}, false
	}
	l := slices.MinFunc(q.ready, func(a, b *accountQueue) int { return cmp.Compare(a.bytes, b.bytes) })
	r := l.queued[0]
	if q.bytes > 0 && q.bytes+r.bytes > q.mostBytes {
		return read{}, false // smaller reads must not overtake, or this one could starve
	}
	l.queued[0] = read{}
	l.queued = l.queued[1:]
	q.waiting--
	q.ready = slices.DeleteFunc(q.ready, func(other *accountQueue) bool { return other == l })
	if len(l.queued) > 0 {
		q.ready = append(q.ready, l)
	}
	return r, true
}

// release forgets a line that has become idle.
func (q *Queue) release(l *accountQueue) {
	if l.inFlight == 0 && len(l.queued) == 0 {
		delete(q.accounts, l.account)
	}
}

// Flush appends the next reads to ops. missing reports that AnswerMissing has work to do.
func (q *Queue) Flush(ops []event.Op) (_ []event.Op, missing bool) {
	for r, ok := q.next(); ok; r, ok = q.next() {
		loc, err := q.env.Locate(r.group, r.seq) // as late as possible, since blocks may be rewritten
		if err != nil {
			r.err = err
			q.missing = append(q.missing, r)
			q.release(r.line)
			continue
		}
		if r.ordered {
			loc = loc.Ordered()
		}
		ticket := q.env.Ticket()
		q.order[r.group] = append(q.order[r.group], ticket)
		q.inFlight[ticket] = r
		q.bytes += r.bytes
		r.line.inFlight++
		r.line.bytes += r.bytes
		ops = append(ops, event.Op{Kind: event.Fetch, Ticket: ticket, Group: r.group, Loc: loc})
	}
	return ops, len(q.missing) > 0
}

// AnswerMissing completes the reads whose message could not be located.
func (q *Queue) AnswerMissing() {
	missing := q.missing
	q.missing = nil
	for i := range missing {
		missing[i].answer(missing[i].err)
	}
}

// Done handles the end of a read.
func (q *Queue) Done(c *event.Completion) {
	r, ok := q.inFlight[c.Ticket]
	if !ok {
		return
	}
	if q.order[r.group][0] != c.Ticket {
		q.early[c.Ticket] = new(*c)
		return
	}

	q.finish(c)
	for len(q.order[r.group]) > 0 {
		next := q.order[r.group][0]
		done, ended := q.early[next]
		if !ended {
			return
		}
		delete(q.early, next)
		q.finish(done)
	}
	delete(q.order, r.group)
}

// finish ends the oldest read of a stream.
func (q *Queue) finish(c *event.Completion) {
	r := q.inFlight[c.Ticket]
	q.order[r.group] = q.order[r.group][1:]
	delete(q.inFlight, c.Ticket)
	q.bytes -= r.bytes
	r.line.inFlight--
	r.line.bytes -= r.bytes
	if c.Err != nil && c.Unordered { // a rewrite or an erase may have overtaken it
		r.ordered = true
		q.enqueue(r)
		return
	}

	q.release(r.line)
	if c.Err == nil {
		q.env.Succeeded(r.group)
		r.done(&c.Message, nil)
		return
	}
	if _, err := q.env.Locate(r.group, r.seq); err != nil {
		r.answer(err) // its block may have been removed under the read
		return
	}
	q.env.Failed(r.group, r.seq, c.Err)
	r.done(nil, c.Err)
}
