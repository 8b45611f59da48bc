package leader

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/spec/ident"
)

// The far end of a link (a leaf connection) queues messages for this system by the filters that this system has sent it. Those filters
// stand for the subscriptions of all sessions, which only the leader knows for certain, while the link may be on any server. So the leader
// tells the gateway that holds the link's queue what to ask for: first the complete list, and then each change.
//
// The changes precede the deliveries of the same flush. A filter therefore crosses the link before anything that its subscriber publishes
// after subscribing, such as a request whose response the filter has to match.
//
// The same knowledge lets the leader keep messages out of the log that have crossed a link and that no session wants; see withoutUnwanted.

// interestsPerEvent bounds the filters in one event of the kind Wanted.
const interestsPerEvent = 256

// leafInterest is what the leader of a session stream tracks of the sessions' interest in messages from links.
type leafInterest struct {
	// index says who wants each pattern, and which patterns have changed. It is nil while no gateway holds the queue of a link.
	index *mqtt.InterestIndex
	// lastChange is the last batch of proposals that may change which messages a leaf queue takes, or 0.
	lastChange uint64
	ops        []byte // scratch space of withoutUnwanted
}

// sendAllInterest sends the complete list of filters to the connection that holds a leaf queue, unless the connection has got the list.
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

// addInterest adds the events that say who wants each of some patterns from the far end of a queue. A pattern that nobody wants is left out
// of a complete list. In a change it is included, and withdraws the filter.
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

// withoutUnwanted returns a gateway's encoded operations, with a CrossBy in the place of each Cross whose message no session wants. A
// CrossBy has the position of the message but no content, so a message that has crossed only for a stream is not written to a second log.
// The result is valid until the next call.
func (ls *ledStream) withoutUnwanted(b *mqtt.Batch, ops []byte) []byte {
	interest, table := &ls.interest, ls.group.Stream.MQTT()
	gateway := table.Gateway(b.Server)
	unknownEpoch := gateway == nil || gateway.Epoch != b.Epoch
	// The gateway on the leader's server reads the table itself, and has not submitted such messages.
	alreadyFiltered := b.Server == ls.leader.Self
	// A filter that is proposed and not yet applied may want a message that the table does not want yet.
	tableIsBehind := interest.lastChange != 0 && !ls.group.Replica.Proposals.Decided(interest.lastChange)
	if unknownEpoch || alreadyFiltered || tableIsBehind {
		return ops
	}

	interest.ops = interest.ops[:0]
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		queue := gateway.Session(op.Conn)
		fromLink := op.Kind == mqtt.Cross && queue != nil && queue.IsLeafQueue()
		if fromLink && table.Ignores(queue, &op.Message, &op.Crossing) {
			op.Kind = mqtt.CrossBy
		}
		interest.ops = op.Append(interest.ops)
	}
	return interest.ops
}
