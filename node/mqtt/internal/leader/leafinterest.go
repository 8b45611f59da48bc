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
// The order matters. Suppose that a client at the site north subscribes to "reply.17", and then publishes a request for
// a device at the site south. North's leader sends the new filter before the request, so both cross the link in that
// order, and the hub already knows where the reply has to go when it arrives.

// interestsPerEvent bounds the filters in one event of the kind Wanted.
const interestsPerEvent = 256

// leafInterest is what the leader of a session stream tracks of the sessions' interest in messages from links.
type leafInterest struct {
	// index says who wants each pattern, and which patterns have changed. It is nil while no gateway holds the queue of
	// a link.
	index *mqtt.InterestIndex
	// lastChange is the last batch of proposals that may change which messages a leaf queue takes, or 0.
	lastChange uint64
	ops        []byte // scratch space of withoutUnwanted
}

// sendAllInterest sends the complete list of filters to the connection that holds a leaf queue, unless the connection
// has got the list.
func (a *attachment) sendAllInterest(conn ident.Conn, queue *mqtt.Session) {
	at, hasList := slices.BinarySearch(a.interestSentTo, conn)
	// The queue of a stream's parked messages is a leaf queue too, but has no far end to ask.
	if hasList || !queue.LinksSystem() {
		return
	}

	interest := &a.stream.interest
	if interest.index == nil {
		interest.index = a.stream.group.Stream.MQTT().Interest()
	}
	a.interestSentTo = slices.Insert(a.interestSentTo, at, conn)
	a.add(&gatewaywire.Event{Kind: gatewaywire.Wanted, Conn: conn, BeginsList: true, QueueID: []byte(queue.ClientID()), Received: queue.Received()})
	a.addInterest(conn, queue, interest.index.Patterns(), false)
	a.add(&gatewaywire.Event{Kind: gatewaywire.Wanted, Conn: conn, EndsList: true})
}

// addInterest adds the events that say who wants each of some patterns from the far end of a queue. A pattern that
// nobody wants is left out of a complete list. In a change it is included, and withdraws the filter.
func (a *attachment) addInterest(conn ident.Conn, queue *mqtt.Session, patterns []string, isChange bool) {
	for chunk := range slices.Chunk(patterns, interestsPerEvent) {
		e := gatewaywire.Event{Kind: gatewaywire.Wanted, Conn: conn}
		for _, pattern := range chunk {
			if want := a.stream.interest.index.Asked(queue, pattern); want != 0 || isChange {
				e.Interests = append(e.Interests, mqtt.Interest{Pattern: pattern, Want: want})
			}
		}
		a.add(&e)
	}
}

// changed reports whether sendInterestChanges has something to do.
func (i *leafInterest) changed() bool { return i.index != nil && i.index.Changed() }

// sendInterestChanges sends the filters that have changed to each connection that has the complete list.
func (ls *ledStream) sendInterestChanges() {
	if !ls.interest.changed() {
		return
	}

	patterns, holders := ls.interest.index.TakeChanged(), 0
	for _, a := range ls.attachments {
		hasLostQueue := func(conn ident.Conn) bool { return a.session(conn) == nil }
		a.interestSentTo = slices.DeleteFunc(a.interestSentTo, hasLostQueue)
		for _, conn := range a.interestSentTo {
			a.addInterest(conn, a.session(conn), patterns, true)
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
