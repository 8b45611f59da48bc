// Package reads schedules disk reads of stored messages, a bounded number at a time.
//
// Each callback runs exactly once, in a later step: with the message, with nil if it has been removed, or with an error if it is unreadable
// or this server no longer holds the stream. An unavailable message is never reported as removed.
package reads

import (
	"errors"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

// Limits on reads. Reads in flight are bounded in number and, beyond the first, in bytes; the rest are queued. At WaitingMax callers must
// reject requests, except consumers, which have their own bounds.
const (
	Max        = 1024
	BytesMax   = 32 << 20
	WaitingMax = 100_000
)

// ErrGone reports that a message has been removed.
var ErrGone = errors.New("the message has been removed")

// World is the part of the server that this package uses.
type World interface {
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
	world    World
	most     int
	inFlight map[event.Ticket]read
	bytes    int    // of inFlight
	wanted   []read // queued
	missing  []read // reads whose message could not be located
}

type read struct {
	group ident.Group
	seq   uint64
	bytes int
	done  func(m *msgstore.Msg, err error)
	err   error // why the message is not here
}

// answer calls back without a message.
func (r *read) answer(err error) {
	if errors.Is(err, ErrGone) {
		err = nil
	}
	r.done(nil, err)
}

// New returns a queue with at most the given number of reads in flight.
func New(world World, most int) *Queue {
	return &Queue{world: world, most: most, inFlight: map[event.Ticket]read{}}
}

// Waiting returns the number of queued reads.
func (q *Queue) Waiting() int { return len(q.wanted) }

// InFlight returns the number of reads in flight.
func (q *Queue) InFlight() int { return len(q.inFlight) }

// Add queues a read of the given size. The message passed to done is read-only and valid only during the call.
func (q *Queue) Add(group ident.Group, seq uint64, bytes int, done func(m *msgstore.Msg, err error)) {
	q.wanted = append(q.wanted, read{group: group, seq: seq, bytes: bytes, done: done})
}

// Flush appends the next reads to ops. missing reports that AnswerMissing has work to do.
func (q *Queue) Flush(ops []event.Op) (_ []event.Op, missing bool) {
	n := 0
	for n < len(q.wanted) && len(q.inFlight) < q.most && (q.bytes == 0 || q.bytes+q.wanted[n].bytes <= BytesMax) {
		r := q.wanted[n]
		n++
		loc, err := q.world.Locate(r.group, r.seq) // as late as possible, since blocks may be rewritten
		if err != nil {
			r.err = err
			q.missing = append(q.missing, r)
			continue
		}
		ticket := q.world.Ticket()
		q.inFlight[ticket] = r
		q.bytes += r.bytes
		ops = append(ops, event.Op{Kind: event.Fetch, Ticket: ticket, Group: r.group, Loc: loc})
	}
	rest := copy(q.wanted, q.wanted[n:])
	clear(q.wanted[rest:])
	q.wanted = q.wanted[:rest]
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
	delete(q.inFlight, c.Ticket)
	q.bytes -= r.bytes
	if c.Err == nil {
		q.world.Succeeded(r.group)
		r.done(&c.Message, nil)
		return
	}
	if _, err := q.world.Locate(r.group, r.seq); err != nil {
		r.answer(err) // its block may have been removed under the read
		return
	}
	q.world.Failed(r.group, r.seq, c.Err)
	r.done(nil, c.Err)
}
