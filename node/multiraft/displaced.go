package multiraft

import (
	"weir/disk/msgstore"
	"weir/node/event"
)

// displacedReads are the reads of messages that an entry removes. They cannot wait in the fetch.Queue, which would find them gone. Instead
// they are emitted in the step of the entry, and run in order with the stream's other disk operations. So they precede any checkpoint
// that removes their blocks.
type displacedReads struct {
	ops  []event.Op
	done map[event.Ticket]func(*msgstore.Msg)
}

// FetchDisplaced reads a message during Observer.Displacing: immediately from the cache, or from disk in a later step. done gets nil if
// that fails, which starts no repair, because the stream no longer has the message. The message is valid only during the call. The caller
// must bound these reads.
func (gs *Groups) FetchDisplaced(g *Group, seq uint64, done func(*msgstore.Msg)) {
	if m, ok := g.Index.Cached(seq); ok {
		done(&m)
		return
	}
	loc, ok := g.Index.Lookup(seq)
	if !ok {
		done(nil)
		return
	}

	reads, ticket := &gs.displaced, gs.Ticket()
	if reads.done == nil {
		reads.done = map[event.Ticket]func(*msgstore.Msg){}
	}
	reads.done[ticket] = done
	reads.ops = append(reads.ops, event.Op{Kind: event.Fetch, Ticket: ticket, Group: g.ID, Loc: loc.Ordered()})
}

// complete handles the end of a read, and reports whether it was one of these.
func (r *displacedReads) complete(c *event.Completion) bool {
	done := r.done[c.Ticket]
	if done == nil {
		return false
	}
	delete(r.done, c.Ticket)
	if c.Err != nil {
		done(nil)
	} else {
		done(&c.Message)
	}
	return true
}
