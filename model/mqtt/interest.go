package mqtt

import (
	"maps"
	"slices"

	"weir/model/mqtt/internal/codec"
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

// subscriberCount counts the subscriptions to a pattern, and those among them that get messages while their client is offline.
type subscriberCount struct{ all, lasting int32 }

// Interest returns the index, which it builds if necessary. It stays current until it is closed.
func (t *Table) Interest() *InterestIndex {
	if t.interest == nil {
		t.interest = &InterestIndex{table: t, byPattern: map[string]subscriberCount{}, changed: map[string]bool{}}
		for _, box := range t.mailboxes.Items() {
			if box != nil && box.session != nil {
				t.interest.countAll(box.session, 1)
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
	return Want(codec.Bit(c.all > 0))*WantedLive | Want(codec.Bit(c.lasting > 0))*WantedBySession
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
	login := &s.leaf.login
	want := x.byPattern[pattern].want()
	if r := x.table.leafs.routes.byFilter[Filter{Pattern: pattern}]; r != nil {
		for _, sub := range r.members {
			// An isolated leaf node learns nothing of the others.
			other := sub.session.leaf
			if other != s.leaf && other.acceptsOrigin(login.Sends) && (other.login.Up || !login.Isolated) {
				want |= sub.want & (durableWants(other.passageFrom(login.Sends)) | WantedLive)
			}
		}
	}

	if !login.Up {
		want &= wantedDurably // a hub sends everything while the link is up, so it has to learn only what to keep during an outage
	}
	return want
}
