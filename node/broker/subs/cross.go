package subs

import "slices"

// A service import routes a message again, in another table. If that is too much for one step, the rest remains part of the original
// message: its publisher is not read, or later messages of the server wait in the backlog of the publisher's account. This keeps the order,
// and the other account's own messages do not wait.

// Cross is Route for a copy of a message that a receiver passes on. If rest is not nil, more subscriptions may take it in later steps. The
// table in which the message was published continues rest; the caller may only set its Untaken.
//
// The server's own subscriptions always get the message at once, because their guards against cycles last only for the call.
func (t *Table) Cross(to []byte, m *Message) (taken int, rest *Fanout) {
	root := m.root
	if root == nil || t.tooDeep() {
		return t.Route(to, m), nil
	}
	before, base := t.work, len(root.rests)
	var result *Result
	if root.work < m.rootWorkMax {
		result = t.lookup(to, GroupsMax)
	}
	if result == nil {
		rest = t.keep(to, m)
		t.matched = slices.DeleteFunc(t.internal.Match(to, t.matched[:0]), func(s *Sub) bool { return !s.ofServer() })
		rest.crossed, result = true, t.spare()
		result.set(t.matched)
	}
	before = root.bill(t, before) // further imports must see what has been spent
	taken = t.hand(result, to, m)
	root.bill(t, before)
	if rest == nil && len(root.rests) > base {
		rest = &Fanout{table: t, matched: true}
	}
	if rest != nil {
		rest.taken, rest.rests = taken, root.rests.take(base)
		root.rests = append(root.rests, rest)
	}
	return taken, rest
}

// ofServer reports whether the subscription is a plain one of this server itself.
func (s *Sub) ofServer() bool { return s.Conn == 0 && s.remote == nil && s.Queue == "" }

// allowRests lets Cross put off parts of a message that is published in a table. The caller must take them from base on afterwards.
func (m *Message) allowRests(t *Table) (base int) {
	if t.backlog.pacer != nil {
		m.root, m.rootWorkMax = t, t.work+FanoutMax
	}
	return len(t.rests)
}

// restStack holds what Cross has put off of the messages that a table is routing.
type restStack []*Fanout

// take removes and returns the rests from base on.
func (s *restStack) take(base int) []*Fanout {
	if len(*s) == base {
		return nil
	}
	rests := slices.Clone((*s)[base:])
	*s = slices.Delete(*s, base, len(*s))
	return rests
}

// bill counts the work that another table has done since its Work was before, and returns the present value.
func (t *Table) bill(other *Table, before uint64) uint64 {
	if other != t {
		t.work += other.work - before
	}
	return other.work
}

// continueRest does a slice of the first rest in another table.
func (f *Fanout) continueRest() {
	rest := f.rests[0]
	before := rest.table.work
	if !rest.Continue() {
		f.taken += rest.taken
		f.rests = slices.Delete(f.rests, 0, 1)
	}
	f.table.bill(rest.table, before)
}
