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
// here wants. Only the leader of the session table knows all subscriptions, while the link may be on any server. So the
// leader tells that server's gateway what to ask for: first the complete list, and then each change.
//
// In this package, a ledStream is a session table that this server leads, and an attachment is that leader's channel to
// the gateway of one server.
//
// The order matters. Suppose that a client at the site north subscribes to "reply.17", and then publishes a request for
// a device at the site south. North's leader sends the new filter before the request, so both cross the link in that
// order, and the hub already knows where the reply has to go when it arrives.

// filtersPerEvent bounds the filters in one event of the kind LinkFilters.
const filtersPerEvent = 256

// leafInterest is what the leader of a session stream tracks of the sessions' interest in messages from links.
type leafInterest struct {
	// index says who wants each pattern, and which patterns have changed. It is nil while no gateway holds the queue of
	// a link.
	index *mqtt.InterestIndex
	// lastFilterProposal is the last batch of proposals that may change which messages a leaf queue takes, or 0.
	lastFilterProposal uint64
	ops                []byte // scratch space of stripUnwantedMessages
}

// sendAllFilters sends the complete list of filters to the connection that holds a leaf queue, unless the connection
// has got the list.
func (a *attachment) sendAllFilters(conn ident.Conn, queue *mqtt.Session) {
	at, hasList := slices.BinarySearch(a.filtersSentTo, conn)
	// The queue of a stream's parked messages is a leaf queue too, but has no far end to ask.
	if hasList || !queue.IsLinkQueue() {
		return
	}

	interest := &a.stream.interest
	if interest.index == nil {
		table := a.stream.group.Stream.MQTT()
		interest.index = table.Interest()
	}
	a.filtersSentTo = slices.Insert(a.filtersSentTo, at, conn)
	a.add(&gatewaywire.Event{
		Kind:              gatewaywire.LinkFilters,
		Conn:              conn,
		BeginsList:        true,
		QueueID:           []byte(queue.ClientID()),
		ReceivedPositions: queue.ReceivedPositions(),
	})
	a.addFilterEvents(conn, queue, interest.index.Patterns(), asCompleteList)
	a.add(&gatewaywire.Event{Kind: gatewaywire.LinkFilters, Conn: conn, EndsList: true})
}

// The values for the last argument of addFilterEvents.
const (
	asCompleteList = false
	asChange       = true
)

// addFilterEvents adds the events that say who wants each of some patterns from the far end of a queue. A pattern that
// nobody wants is left out of a complete list. In a change it is included, and withdraws the filter.
func (a *attachment) addFilterEvents(conn ident.Conn, queue *mqtt.Session, patterns []string, isChange bool) {
	index := a.stream.interest.index
	for chunk := range slices.Chunk(patterns, filtersPerEvent) {
		e := gatewaywire.Event{Kind: gatewaywire.LinkFilters, Conn: conn}
		for _, pattern := range chunk {
			if want := index.WantToSend(queue, pattern); want != 0 || isChange {
				e.Filters = append(e.Filters, mqtt.LinkFilter{Pattern: pattern, Want: want})
			}
		}
		a.add(&e)
	}
}

// changed reports whether sendFilterChanges has something to do.
func (i *leafInterest) changed() bool { return i.index != nil && i.index.Changed() }

// sendFilterChanges sends the filters that have changed to each connection that has the complete list.
func (ls *ledStream) sendFilterChanges() {
	if !ls.interest.changed() {
		return
	}

	patterns, holders := ls.interest.index.TakeChanged(), 0
	for _, a := range ls.attachments {
		hasLostQueue := func(conn ident.Conn) bool { return a.session(conn) == nil }
		a.filtersSentTo = slices.DeleteFunc(a.filtersSentTo, hasLostQueue)
		for _, conn := range a.filtersSentTo {
			a.addFilterEvents(conn, a.session(conn), patterns, asChange)
			holders++
		}
	}
	if holders == 0 {
		ls.interest.close() // the index costs work for each subscription
	}
}

// close stops tracking the subscriptions.
func (i *leafInterest) close() {
	if i.index != nil {
		i.index.Close()
		i.index = nil
	}
}
