package mqtt

import (
	"maps"
	"slices"
)

// Each end of a leaf connection tells the other what it wants: the filters of its own clients, and those of its other leaf connections as
// far as messages could go on to them. The leader finds that with an InterestIndex, and tells the gateway that holds the leaf queue.

// lasts reports whether a session outlives its connection.
func (s *Session) lasts() bool { return s.expiry != 0 }

// InterestIndex counts the subscriptions of clients by their patterns, and notes which patterns change. It is not replicated, and exists
// only while a leader asks for it.
type InterestIndex struct {
	table     *Table
	byPattern map[string]subscriberCount
	changed   map[string]bool
}

// subscriberCount counts the subscriptions to a pattern, and those among them that get messages while their client is away.
type subscriberCount struct{ all, lasting int32 }

// Interest returns the index, which it builds if necessary. It stays current until it is closed.
func (t *Table) Interest() *InterestIndex {
	if t.interest == nil {
		t.interest = &InterestIndex{table: t, byPattern: map[string]subscriberCount{}, changed: map[string]bool{}}
		for _, s := range t.sessions.items {
			if s != nil {
				t.interest.countAll(s, 1)
			}
		}
		clear(t.interest.changed)
	}
	return t.interest
}

// Close frees the index.
func (x *InterestIndex) Close() { x.table.interest = nil }

// count follows a subscription that begins (sign 1) or ends (-1). The index may be nil.
func (x *InterestIndex) count(sub *Subscription, sign int32) {
	if x == nil {
		return
	}
	pattern := sub.Filter.Pattern
	if sub.session.leaf != nil {
		x.changed[pattern] = true
		return
	}

	before := x.byPattern[pattern]
	after := subscriberCount{all: before.all + sign, lasting: before.lasting}
	if sub.session.countedLasting && sub.Options.QoS > 0 {
		after.lasting += sign
	}
	if after.all == 0 {
		delete(x.byPattern, pattern)
	} else {
		x.byPattern[pattern] = after
	}
	if before.want() != after.want() {
		x.changed[pattern] = true
	}
}

func (x *InterestIndex) countAll(s *Session, sign int32) {
	if x == nil {
		return
	}
	if sign > 0 {
		s.countedLasting = s.lasts()
	}
	for _, sub := range s.subscriptions {
		x.count(sub, sign)
	}
}

// recount follows a session whose expiry may have changed. The index may be nil.
func (x *InterestIndex) recount(s *Session) {
	if s.countedLasting != s.lasts() {
		x.countAll(s, -1)
		x.countAll(s, 1)
	}
}

func (c subscriberCount) want() Want {
	return Want(bit(c.all > 0))*WantedLive | Want(bit(c.lasting > 0))*WantedBySession
}

// Changed reports whether TakeChanged would return anything.
func (x *InterestIndex) Changed() bool { return len(x.changed) > 0 }

// TakeChanged returns the patterns that may be wanted differently since the last call, in ascending order.
func (x *InterestIndex) TakeChanged() []string {
	patterns := slices.Sorted(maps.Keys(x.changed))
	x.changed = map[string]bool{}
	return patterns
}

// Patterns returns all patterns that anybody wants, in ascending order.
func (x *InterestIndex) Patterns() []string {
	patterns := slices.Sorted(maps.Keys(x.byPattern))
	for f := range x.table.leafs.routes.byFilter { // order-free: sorted below
		patterns = append(patterns, f.Pattern)
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// Asked returns who wants a pattern from the far end of the leaf queue s.
func (x *InterestIndex) Asked(s *Session, pattern string) Want {
	l := s.leaf
	want := x.byPattern[pattern].want()
	if r := x.table.leafs.routes.byFilter[Filter{Pattern: pattern}]; r != nil {
		for _, sub := range r.members {
			// An isolated leaf node learns nothing of the others.
			other := sub.session.leaf
			if other != l && other.admits(l.Sends) && (other.Up || !l.Isolated) {
				want |= wantOf(sub) & (keptFor(other.passageOf(l.Sends)) | WantedLive)
			}
		}
	}

	if !l.Up {
		want &= wantedLasting // a hub gets everything while it is linked
	}
	return want
}
