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
//	Item.At           north's 907   The stream is offered this position, and skips the message if it already has 907.
//	Item.AckPosition  3             The reader acknowledges this position to the parked queue, which deletes the message.
//
// If the leader crashes between those two steps, the next leader offers 907 again, and the stream skips it.

// parkedReader moves the parked messages of one stream into that stream.
type parkedReader struct {
	// queueName names the queue; see parkedQueueName.
	queueName string
	// queue is the handle that makes this reader the only user of the parked queue. The queue's messages wait in inbox,
	// and a pipeline in streams offers them to the stream until it has committed them.
	queue   queueHandle
	inbox   crossing.Inbox
	streams streamPipelines
	// scheduled is set while the reader is in Server.scheduled.
	scheduled bool
}

// ReadParked makes sure that a queue of parked messages in a session stream has a reader. The leader of that stream
// calls it again and again for as long as the queue has messages. The reader ends by itself.
func (srv *Server) ReadParked(sessions *multiraft.Group, queueName string) {
	a := srv.account(sessions.Account.Name())
	a.ensureGateway()
	readsQueue := func(r *parkedReader) bool { return r.queue.account == a && r.queueName == queueName }
	if slices.ContainsFunc(srv.parkedReaders, readsQueue) {
		return
	}

	r := &parkedReader{queueName: queueName}
	r.queue = queueHandle{account: a, owner: r}
	r.streams = streamPipelines{queue: &r.queue, schedule: r.schedule}
	srv.parkedReaders = append(srv.parkedReaders, r)
	r.schedule()
}

// schedule has flush called at the end of the step.
func (r *parkedReader) schedule() {
	if !r.scheduled {
		r.scheduled = true
		srv := r.queue.account.server
		srv.scheduled = append(srv.scheduled, r)
	}
}

// isNeeded reports whether this server still leads the session table, and the queue still has messages.
func (r *parkedReader) isNeeded() bool {
	a := r.queue.account
	table := a.server.tableIfLeader(a.name)
	if table == nil {
		return false
	}
	for queue := range table.ParkedQueues() {
		if queue.Stream == r.queueName {
			return true
		}
	}
	return false
}

// flush takes the queue, moves its messages on, or ends the reader.
func (r *parkedReader) flush() {
	srv := r.queue.account.server
	r.scheduled = false
	if !r.isNeeded() {
		r.queue.release()
		r.streams.restart()
		srv.parkedReaders = slices.DeleteFunc(srv.parkedReaders, func(other *parkedReader) bool { return other == r })
		return
	}

	if !r.queue.isHeldOrRequested() {
		r.queue.take(&mqtt.LeafLogin{ParkedStream: r.queueName})
	} else if r.queue.canDeliver() {
		r.moveMessages()
	}
	// A stream does not say when it has room again, so the reader polls. Each review of the server's links flushes it.
	srv.ReviewAfter(gateway.WatchInterval)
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
		args := &mqtt.LeafArgs{AckedThrough: through.Number, WindowBytes: mqtt.LeafWindowBytesMax}
		r.queue.submit(&mqtt.Op{Kind: mqtt.AckLeaf, Leaf: args})
	}
}

// confirmed implements handleOwner.
func (r *parkedReader) confirmed(op *mqtt.Op, _ gateway.Result) {
	if hasEnded := op.Kind == mqtt.Disconnect; !hasEnded {
		r.schedule()
	}
}

// handleEvent implements handleOwner. It puts a delivery of the queue into the inbox.
func (r *parkedReader) handleEvent(ev *gatewaywire.Event) {
	if ev.Kind != gatewaywire.DeliverLeaf {
		return
	}

	// The position in the original sender's queue was saved in the message's header when it was parked. A message that
	// has expired since then comes without a header, and only has to be deleted.
	d, it := &ev.Delivery, crossing.Item{AckPosition: ev.Envelope.At}
	if offer, hdr, found := marks.CutHeader(d.Header); found {
		it.At, it.Message = offer.At, mqtt.Message{Subject: d.Subject, Header: hdr, Payload: d.Payload}
		byteslices.Own(&it.Subject, &it.Header, &it.Payload)
	}
	r.inbox.Add(&it)
	r.schedule()
}

// queueLost implements handleOwner. It empties the inbox, because the next take may find a new queue, in which the same
// numbers mean other messages.
func (r *parkedReader) queueLost() {
	r.streams.restart()
	r.inbox, r.streams.all = crossing.Inbox{}, nil
	r.schedule()
}
