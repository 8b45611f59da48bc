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

// This file moves parked MQTT messages into their stream.
//
// If a message arrives over a leaf connection while its stream is full, it is parked: it is committed to a queue for
// that stream in the replicated session table, and acknowledged (parking.go). The sender then deletes it, so from now
// on this system has to get it into the stream, even if the link is gone. The server that leads the session table does
// that, with one parkedReader for each such queue.
//
// The reader takes the queue, offers its messages to the stream, and deletes each one once the stream has committed it.
// A message has two numbers meanwhile. Suppose that the site north sent it as number 907, and that it was the third to
// be parked:
//
//	Item.At    north's 907   The stream is offered this position, and skips the message if it already has 907.
//	Item.Ack   3             The reader acknowledges this position to the parked queue, which deletes the message.
//
// If the leader crashes between those two steps, the next leader offers 907 again, and the stream skips it.

// parkedReader moves the parked messages of one stream into that stream.
type parkedReader struct {
	// queueName names the queue; see parkedQueueName.
	queueName string
	// hold makes this reader the only user of the queue. The queue's messages wait in inbox, and a pipeline in streams
	// offers them to the stream until it has committed them.
	hold    hold
	inbox   crossing.Inbox
	streams streamPipelines
	// scheduled is set while the reader is in Ends.scheduled.
	scheduled bool
}

// ReadParked makes sure that a queue of parked messages in a session stream has a reader. The leader of that stream
// calls it again and again for as long as the queue has messages. The reader ends by itself.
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
	} else if r.hold.canDeliver() {
		r.moveMessages()
	}
	// A stream does not say when it has room again, so the reader polls. Each review of the server's links flushes it.
	es.ReviewAfter(gateway.WatchInterval)
}

// moveMessages offers the delivered messages to their stream, and deletes from the queue those that the stream has
// committed.
func (r *parkedReader) moveMessages() {
	for _, it := range r.inbox.TakeUnrouted() {
		// A message that no stream captures any more enters no pipeline, and is thus deleted.
		if g := r.resolveAndRewrite(it); g != nil {
			r.streams.pipelineTo(g).Add(it)
		}
	}
	r.streams.offer()
	if through, _ := r.inbox.TakeSettled(); through.Number != 0 {
		// The ack also sets how many bytes the queue may deliver ahead. There is no slow link to protect, so it asks
		// for the most.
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

	// The position in the original sender's queue was saved in the message's header when it was parked. A message that
	// has expired since then comes without a header, and only has to be deleted.
	d, it := &ev.Delivery, crossing.Item{Ack: ev.Crossing.At}
	if offer, hdr, found := marks.CutHeader(d.Header); found {
		it.At, it.Message = offer.At, mqtt.Message{Subject: d.Subject, Header: hdr, Payload: d.Payload}
		byteslices.Own(&it.Subject, &it.Header, &it.Payload)
	}
	r.inbox.Add(&it)
	r.schedule()
}

// lost implements holder. It empties the inbox, because the next take may find a new queue, in which the same numbers
// mean other messages.
func (r *parkedReader) lost() {
	r.streams.restart()
	r.inbox, r.streams.all = crossing.Inbox{}, nil
	r.schedule()
}
