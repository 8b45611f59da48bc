package leafqueue

import (
	"slices"

	"weir/model/marks"
	"weir/model/mqtt"
	"weir/node/mqtt/internal/byteslices"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/node/multiraft"
)

// A message that has crossed a link is parked if its stream takes nothing at present (streams.go). The far end has then deleted it, so this
// system has to get it into the stream, even if the link is gone. The server that leads the session table does that, with one reader for
// each queue of parked messages.
//
// A reader works like the receiver of a link (receiver.go), with the queue in the place of the far end. A parked message has two positions:
//
//	crossing.Item.At    its position in the far end's queue. The stream is offered this one, and skips a repetition by it.
//	crossing.Item.Ack   its position in the queue of parked messages. The reader acknowledges this one, which deletes the message.
//
// The reader acknowledges a message only after the stream has committed it. doc.go defines the terms.

// parkedReader moves the parked messages of one stream into that stream.
type parkedReader struct {
	// queueName names the queue; see parkedQueueName.
	queueName string
	// hold owns the queue. Its deliveries wait in inbox until a pipeline of streams has settled them.
	hold    hold
	inbox   crossing.Inbox
	streams streamPipelines
	// scheduled is set while the reader is in Ends.scheduled.
	scheduled bool
}

// ReadParked makes sure that a queue of parked messages in a session stream has a reader. The leader of that stream calls it again and
// again for as long as the queue has messages. The reader ends by itself.
func (es *Ends) ReadParked(sessions *multiraft.Group, queueName string) {
	a := es.account(sessions.Account.Name()).withGateway()
	if slices.ContainsFunc(es.readers, func(r *parkedReader) bool { return r.hold.account == a && r.queueName == queueName }) {
		return
	}

	r := &parkedReader{queueName: queueName}
	r.hold = hold{account: a, holder: r}
	r.streams = streamPipelines{hold: &r.hold, schedule: r.schedule}
	es.readers = append(es.readers, r)
	r.schedule()
}

// schedule has flush called at the end of the step.
func (r *parkedReader) schedule() {
	if !r.scheduled {
		r.scheduled = true
		es := r.hold.account.ends
		es.scheduled = append(es.scheduled, r)
	}
}

// isNeeded reports whether this server still leads the session table, and the queue still has messages.
func (r *parkedReader) isNeeded() bool {
	a := r.hold.account
	table := a.ends.tableIfLeader(a.name)
	if table == nil {
		return false
	}
	for queue := range table.Parked() {
		if queue.Stream == r.queueName {
			return true
		}
	}
	return false
}

// flush takes the queue, moves its messages on, or ends the reader.
func (r *parkedReader) flush() {
	es := r.hold.account.ends
	r.scheduled = false
	if !r.isNeeded() {
		r.hold.release()
		r.streams.restart()
		es.readers = slices.DeleteFunc(es.readers, func(other *parkedReader) bool { return other == r })
		return
	}

	if r.hold.state == released {
		r.hold.take(&mqtt.LeafLogin{Stream: r.queueName})
	} else if r.hold.mayRoute() {
		r.moveMessages()
	}
	es.ReviewAfter(gateway.WatchInterval) // a stream does not say when it has room again, and a review schedules the reader
}

// moveMessages offers the delivered messages to their stream, and deletes from the queue those that the stream has committed.
func (r *parkedReader) moveMessages() {
	for _, it := range r.inbox.TakeUnrouted() {
		// A message that no stream captures any more enters no pipeline, and is thus deleted.
		if g := r.streamFor(it); g != nil {
			r.streams.pipelineTo(g).Add(it)
		}
	}
	r.streams.offer()
	if through, _ := r.inbox.TakeSettled(); through.Number != 0 {
		// The messages cross no link that they could clog, so the queue may deliver as many as it ever does.
		args := &mqtt.LeafArgs{Through: through.Number, WindowBytes: mqtt.LeafWindowBytesMax}
		r.hold.submit(&mqtt.Op{Kind: mqtt.AckLeaf, Leaf: args})
	}
}

// confirmed implements holder.
func (r *parkedReader) confirmed(op *mqtt.Op, _ gateway.Result) {
	if hasEnded := op.Kind == mqtt.Disconnect; !hasEnded {
		r.schedule()
	}
}

// handleEvent implements holder. It puts a delivery of the queue into the inbox.
func (r *parkedReader) handleEvent(ev *gatewaywire.Event) {
	if ev.Kind != gatewaywire.DeliverLeaf {
		return
	}

	// parkBatch has saved the position in the far end's queue in the header. A message that has expired has no header, and only needs
	// its ack.
	d, it := &ev.Delivery, crossing.Item{Ack: ev.Crossing.At}
	if offer, hdr, found := marks.CutHeader(d.Header); found {
		it.At, it.Message = offer.At, mqtt.Message{Subject: d.Subject, Header: hdr, Payload: d.Payload}
		byteslices.Own(&it.Subject, &it.Header, &it.Payload)
	}
	r.inbox.Add(&it)
	r.schedule()
}

// lost implements holder. It empties the inbox, because the next take may find a new queue, in which the same numbers mean other messages.
func (r *parkedReader) lost() {
	r.streams.restart()
	r.inbox, r.streams.all = crossing.Inbox{}, nil
	r.schedule()
}
