package subs

import "slices"

// A service import routes a message again, in another table. If that is too much for one step, the rest remains part of the original
// message: its publisher is not read, or later messages of the server wait in the backlog of the publisher's account. This keeps the order,
// and the other account's own messages do not wait.

// Cross is Route for a copy of a message that a receiver passes on. If remainder is not nil, more subscriptions may take it in later steps. The
// table in which the message was published continues remainder; the caller may only set its Untaken.
//
// The server's own subscriptions always get the message at once, because their guards against cycles last only for the call.
func (r *router) Cross(to []byte, m *Message) (taken int, remainder *Fanout) {
	root := m.root
	if root == nil || r.index.depth >= depthMax {
		return r.Route(to, m), nil
	}
	before, base := r.Work(), len(root.remainders)
	var result *Result
	if root.Work() < m.rootWorkMax {
		result = r.index.lookup(to, GroupsMax)
	}
	if result == nil {
		remainder = r.keep(to, m)
		remainder.crossed = true
		result = r.index.matchOfServer(to)
	}
	before = root.bill(r, before) // further imports must see what has been spent
	taken = r.deliver(result, to, m)
	root.bill(r, before)
	if remainder == nil && len(root.remainders) > base {
		remainder = &Fanout{router: r, matched: true}
	}
	if remainder != nil {
		remainder.taken = taken
		remainder.remainders = root.remainders.take(base)
		root.remainders = append(root.remainders, remainder)
	}
	return taken, remainder
}

// allowRemainders lets Cross put off parts of a message that is published in a table. The caller must take them from base on afterwards.
func (m *Message) allowRemainders(r *router) (base int) {
	if r.backlog.owner != nil {
		m.root = r
		m.rootWorkMax = r.Work() + uint64(FanoutMax)
	}
	return len(r.remainders)
}

// remainderStack holds what Cross has put off of the messages that a table is routing.
type remainderStack []*Fanout

// take removes and returns the remainders from base on.
func (s *remainderStack) take(base int) []*Fanout {
	if len(*s) == base {
		return nil
	}
	remainders := slices.Clone((*s)[base:])
	*s = slices.Delete(*s, base, len(*s))
	return remainders
}

// bill counts the work that another table has done since its Work was before, and returns the present value.
func (r *router) bill(other *router, before uint64) uint64 {
	if other != r {
		r.work += other.Work() - before
	}
	return other.Work()
}

// continueRemainder does a slice of the first remainder in another table.
func (f *Fanout) continueRemainder() {
	remainder := f.remainders[0]
	before := remainder.router.Work()
	if !remainder.Continue() {
		f.taken += remainder.taken
		f.remainders = slices.Delete(f.remainders, 0, 1)
	}
	f.router.bill(remainder.router, before)
}
