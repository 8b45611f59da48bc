package leader

import (
	"slices"

	"weir/model/mqtt"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/spec/ident"
)

// This file tells the servers with leaf connections (links) which MQTT messages to ask for.
//
// The system at the far end of a link chooses the messages for us by our filters, the subject patterns that somebody
// here wants. An account's subscriptions are in its session table, the replicated state of its MQTT sessions. Only the
// leader of that table tracks who wants what, while the link may be on any server. So the leader tells that server what
// to ask for: first the complete list, and then each change.
//
// The table also has a queue of outgoing messages for each far end, which is stored as a session. The link that sends
// from a queue is the connection of that session, and is the link that needs the filters.
//
// A ledStream is the leader's state for one session table. It has an attachment for each server that uses the table,
// through which it sends events to that server.

// filtersPerEvent bounds the filters in one event of the kind LinkFilters.
const filtersPerEvent = 256

// leafInterest tracks which messages from links the sessions of one table want.
type leafInterest struct {
	// index says who wants each pattern, and which patterns have changed. Keeping it current costs work for each
	// subscription, so it is nil while no link needs filters.
	index *mqtt.InterestIndex
}

// open starts tracking the subscriptions of a table, unless they are tracked already.
func (i *leafInterest) open(table *mqtt.Table) {
	if i.index == nil {
		i.index = table.Interest() // the table updates the index until it is closed
	}
}

// close stops tracking the subscriptions.
func (i *leafInterest) close() {
	if i.index != nil {
		i.index.Close()
		i.index = nil
	}
}

// changed reports whether sendFilterChanges has something to do.
func (i *leafInterest) changed() bool { return i.index != nil && i.index.Changed() }

// sendAllFilters sends the complete list of filters to conn, the connection of a session, if that session is the queue
// of a link. Each connection gets the list once.
func (a *attachment) sendAllFilters(conn ident.Conn, queue *mqtt.Session) {
	at, hasList := slices.BinarySearch(a.filtersSentTo, conn)
	if hasList || !queue.IsLinkQueue() {
		return
	}
	a.filtersSentTo = slices.Insert(a.filtersSentTo, at, conn)

	interest := &a.stream.interest
	interest.open(a.stream.group.Stream.MQTT())
	a.add(&gatewaywire.Event{
		Kind:       gatewaywire.LinkFilters,
		Conn:       conn,
		BeginsList: true,
		// The link names its queue to operators by this id.
		QueueID: []byte(queue.ClientID()),
		// The link reports how far we have received the far end's messages, so that the far end notices if we have
		// lost some.
		ReceivedPositions: queue.ReceivedPositions(),
	})
	a.addFilterEvents(conn, queue, interest.index.Patterns(), omitUnwanted)
	a.add(&gatewaywire.Event{Kind: gatewaywire.LinkFilters, Conn: conn, EndsList: true})
}

// sendFilterChanges sends the filters that have changed to each link that has the complete list.
//
// It must be called before messages are sent to the links. Suppose that a client of a leaf node subscribes to
// "reply.17", and then publishes a request. The filter has to cross the link first, or the hub might get the reply
// before it knows that the leaf node wants it.
func (ls *ledStream) sendFilterChanges() {
	if !ls.interest.changed() {
		return
	}

	patterns, links := ls.interest.index.TakeChanged(), 0
	for _, a := range ls.attachments {
		hasLostQueue := func(conn ident.Conn) bool { return a.session(conn) == nil }
		a.filtersSentTo = slices.DeleteFunc(a.filtersSentTo, hasLostQueue)
		for _, conn := range a.filtersSentTo {
			a.addFilterEvents(conn, a.session(conn), patterns, withdrawUnwanted)
			links++
		}
	}
	if links == 0 {
		ls.interest.close()
	}
}

// unwantedPolicy says what addFilterEvents does with a pattern that nobody wants.
type unwantedPolicy bool

const (
	// omitUnwanted leaves the pattern out, as a complete list does.
	omitUnwanted unwantedPolicy = false
	// withdrawUnwanted includes the pattern, so that the far end removes its filter.
	withdrawUnwanted unwantedPolicy = true
)

// addFilterEvents adds the events that tell the link of a queue who wants each of some patterns.
func (a *attachment) addFilterEvents(conn ident.Conn, queue *mqtt.Session, patterns []string, policy unwantedPolicy) {
	const nobody mqtt.Want = 0
	index := a.stream.interest.index
	for chunk := range slices.Chunk(patterns, filtersPerEvent) {
		e := gatewaywire.Event{Kind: gatewaywire.LinkFilters, Conn: conn}
		for _, pattern := range chunk {
			// The answer differs between links. A hub also asks one leaf node for what its other leaf nodes want.
			want := index.WantToSend(queue, pattern)
			if want != nobody || policy == withdrawUnwanted {
				e.Filters = append(e.Filters, mqtt.LinkFilter{Pattern: pattern, Want: want})
			}
		}
		a.add(&e)
	}
}
