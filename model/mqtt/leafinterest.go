package mqtt

import (
	"maps"
	"slices"
)

// This file works out which MQTT messages this system should ask for over its leaf connections (links).
//
// The system at the far end of a link keeps a message for us only if we have asked for its subject. We ask on behalf
// of our own clients, and on behalf of our other links, as far as messages could go on to them. For example, a hub asks
// the site north for:
//
//	pattern    because                                                the Want, a set of bits that says who is asking
//	status     a clean session at the hub subscribes                  none: a linked site sends everything anyway
//	alarms.*   a persistent session at the hub subscribes at QoS 1    WantedBySession
//	orders.>   a persistent session at the site south has asked       WantedBySession
//
// A site asks its hub in the same way, and also for the subjects of its clean sessions, with WantedWhileLinked. What a
// far end has asked of us is stored in our leaf queue for it. That queue is a Session, and has one Subscription for
// each pattern.
//
// Thousands of clients may subscribe to one pattern, and the far end needs to hear only of the first and the last. So
// an InterestIndex counts the subscriptions of each pattern, and notes the patterns whose answer may have changed. The
// Raft leader collects those, and passes them to the servers that have the links.

// isPersistent reports whether a session outlives its connection.
func (s *Session) isPersistent() bool { return s.expiry != 0 }

// InterestIndex counts the subscriptions of clients by their patterns, and notes which patterns change. It is not
// replicated. The leader builds it with Table.Interest, and frees it with Close. At other times the table has a nil
// index, whose updates do nothing.
type InterestIndex struct {
	table     *Table
	byPattern map[string]subscriberCount
	changed   map[string]bool
}

// subscriberCount counts the subscriptions to a pattern, and those among them that get messages while their client is
// offline.
type subscriberCount struct{ all, persistent int32 }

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

// count records that a subscription begins (sign 1) or ends (sign -1). It does nothing if the index is nil.
func (x *InterestIndex) count(sub *Subscription, sign int32) {
	if x == nil {
		return
	}
	pattern := sub.Filter.Pattern
	if sub.session.IsLeafQueue() {
		x.changed[pattern] = true // the filters of links are not counted, because WantToSend looks at each of them
		return
	}

	before := x.byPattern[pattern]
	after := subscriberCount{all: before.all + sign, persistent: before.persistent}
	if sub.session.countedAsPersistent && sub.Options.QoS > 0 {
		after.persistent += sign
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

// countAll is count for all subscriptions of a session. The session remembers whether it was counted as persistent, so
// that the same numbers can be subtracted after that has changed.
func (x *InterestIndex) countAll(s *Session, sign int32) {
	if x == nil {
		return
	}
	if sign > 0 {
		s.countedAsPersistent = s.isPersistent()
	}
	for _, sub := range s.subscriptions {
		x.count(sub, sign)
	}
}

// recount updates the counts for a session that may have become persistent, or ceased to be. The index may be nil.
func (x *InterestIndex) recount(s *Session) {
	if s.countedAsPersistent != s.isPersistent() {
		x.countAll(s, -1)
		x.countAll(s, 1)
	}
}

// want returns who wants a pattern with these counts.
func (c subscriberCount) want() (want Want) {
	if c.all > 0 {
		want |= WantedWhileLinked
	}
	if c.persistent > 0 {
		want |= WantedBySession
	}
	return want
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
	for f := range x.table.leafQueues.routes.byFilter { // order-free: sorted below
		patterns = append(patterns, f.Pattern)
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// WantToSend returns the Want that this system has to send over one link, in order to get the messages of a pattern
// from there. s is the session of that link's leaf queue.
func (x *InterestIndex) WantToSend(s *Session, pattern string) Want {
	want := x.byPattern[pattern].want()
	allLinks := &x.table.leafQueues.routes
	if entry := allLinks.byFilter[Filter{Pattern: pattern}]; entry != nil {
		for _, sub := range entry.members {
			want |= s.leaf.relayedWant(sub)
		}
	}

	if toLeafNode := !s.leaf.farEnd.IsHub; toLeafNode {
		// A leaf node sends its hub everything while the link is up, so it has to learn only what to keep during an
		// outage.
		want &= wantedDurably // the bits of persistent sessions and of streams
	}
	return want
}

// relayedWant returns what to ask of this queue's far end, given that another link has asked us for sub's pattern.
func (q *leafQueue) relayedWant(sub *Subscription) Want {
	other := sub.session.leaf
	origin := q.farEnd.MessageOrigin // says whether our far end's messages count as coming from a hub or a leaf node
	if other == q || !other.acceptsOrigin(origin) {
		return unwanted // no message from our far end could go on to that link
	}
	if q.farEnd.Isolated && !other.farEnd.IsHub {
		return unwanted // an isolated leaf node learns nothing of the other leaf nodes
	}
	// Only those wants are passed on that would get the message. For example, a stream at south is not owed the
	// messages of north, so north is not asked to keep them for it.
	flagsOnOtherLink := other.flagsForOrigin(origin)
	eligible := durableWants(flagsOnOtherLink) | WantedWhileLinked
	return sub.want & eligible
}
