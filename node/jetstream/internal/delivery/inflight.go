package delivery

import (
	"bytes"

	"weir/spec/ident"
)

// A reader gives up a fetch while the messages 1 to 3 wait in a stalled route, and fetches again. If the leader answered with 4 to 6, the
// reader would get those first. Under the ack policy "all", their ack would cover the three that are being given back (giveback.go). Under
// "none", the consumer would have to go back, and 4 to 6 would come twice.
//
// So once the reader of the latest delivery has left, the next delivery waits for a round trip to that reader's server. Whatever that server
// gives back arrives before its answer. The round trip begins right behind the last delivery of a fetch, so its answer normally precedes the
// next fetch, and nobody waits.

// inFlight is the latest delivery of a consumer that delivers in order, for as long as another server may give it back. The zero value
// stands for none.
type inFlight struct {
	server Session
	// to is the inbox of the request, or the deliver subject.
	to     []byte
	sentAt moment
	// through is the highest stream sequence that has been sent that way.
	through uint64
	// returning says that a delivery has been given back since, so that its successors are on their way back too.
	returning bool
}

// note records a delivery that has been sent. server is the zero value if the delivery cannot be given back.
func (f *inFlight) note(server Session, to []byte, streamSeq uint64, sentAt moment) {
	if server == (Session{}) {
		f.forget()
		return
	}
	*f = inFlight{server: server, to: append(f.to[:0], to...), sentAt: sentAt, through: max(f.through, streamSeq)}
}

func (f *inFlight) forget() { *f = inFlight{to: f.to[:0]} }

// mayFollow reports whether a message may be sent now, by way of another server or of none. If not, a round trip is under way.
func (o *outbox) mayFollow(it *item, via ident.Server) bool {
	c := o.consumer
	f := &c.inFlight
	if f.server == (Session{}) {
		return true
	}

	var readerStays bool
	switch r := it.request; {
	case f.returning:
	case r == nil:
		// If the reader subscribes again on the same server, that server keeps the order (forward/giveback.go).
		readerStays = via == f.server.Server
	default:
		readerStays = bytes.Equal(r.inbox, f.to) || o.env.HasInterest(c.key.group, f.to)
	}
	if readerStays {
		return true
	}

	if state := c.state(); state == nil || !c.withoutAcks() && state.AckFloor().Stream >= f.through {
		return true // the reader has acknowledged all that could come back
	}
	switch o.trips.ask(f.server, f.sentAt) {
	case tripPending:
		return false
	case tripFailed:
		// A silent server may yet give back what it has, and would then pass this message on. All other failures lead to a repetition.
		peer := o.env.Peer(via)
		return peer.Session != f.server || !peer.Silent
	}
	return true
}

// prepareNextFetch begins the round trip for which the next pull request would have to wait.
func (c *activeConsumer) prepareNextFetch() {
	if f := &c.inFlight; f.server != (Session{}) && c.push == nil && c.pull.waiting.len() == 0 && c.out.len() == 0 {
		c.trips.ask(f.server, f.sentAt)
	}
}
