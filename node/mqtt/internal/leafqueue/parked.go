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
//
// A reader does its work in flush, which the server calls at the end of a turn of its event loop if the reader has been
// scheduled. Deliveries and answers schedule the reader, and so does the server's periodic review of its links.

// parkedReader moves the parked messages of one stream into that stream.
type parkedReader struct {
	// queueName names the parked queue. It is the name of the stream, followed by the stream's account if that is not
	// the account of the table.
	queueName string
	// handle makes this reader the only user of the parked queue.
	handle queueHandle
	// inbox has the messages that the queue has delivered. A pipeline in streams offers each to its stream until the
	// stream has committed it. There is usually one pipeline, but a subject may have moved to another stream since its
	// message was parked.
	inbox   crossing.Inbox
	streams streamPipelines
	// scheduled is set while the reader is in Server.scheduled.
	scheduled bool
}

// ReadParked makes sure that a queue of parked messages has a reader. sessions is the Raft group of the session table
// that has the queue. The table's leader calls ReadParked again and again for as long as the queue has messages. The
// reader ends by itself.
func (srv *Server) ReadParked(sessions *multiraft.Group, queueName string) {
	a := srv.ensureAccount(sessions.Account.Name())
	a.ensureGateway()
	readsQueue := func(r *parkedReader) bool { return r.handle.account == a && r.queueName == queueName }
	if slices.ContainsFunc(srv.parkedReaders, readsQueue) {
		return
	}

	r := &parkedReader{queueName: queueName}
	r.handle = queueHandle{account: a, owner: r}
	r.streams = streamPipelines{handle: &r.handle, schedule: r.schedule}
	srv.parkedReaders = append(srv.parkedReaders, r)
	r.schedule()
}

// schedule has flush called at the end of the current turn of the event loop.
func (r *parkedReader) schedule() {
	if !r.scheduled {
		r.scheduled = true
		srv := r.handle.account.server
		srv.scheduled = append(srv.scheduled, r)
	}
}

// isNeeded reports whether this server still leads the session table, and the queue still has messages.
func (r *parkedReader) isNeeded() bool {
	a := r.handle.account
	table := a.server.tableIfLeader(a.name)
	if table == nil {
		return false
	}
	for queue := range table.ParkedQueues() {
		if name := queue.Stream; name == r.queueName {
			return true
		}
	}
	return false
}

// flush takes the reader's next step: it ends the reader, takes the queue, or moves messages on.
func (r *parkedReader) flush() {
	r.scheduled = false
	switch {
	case !slices.Contains(r.handle.account.server.parkedReaders, r):
		return // a late confirmation has scheduled a reader that has stopped, and its successor may have the queue
	case !r.isNeeded():
		r.stop()
		return
	case !r.handle.isHeldOrRequested():
		r.handle.take(&mqtt.LeafLogin{ParkedStream: r.queueName})
	case r.handle.canDeliver():
		r.moveMessages()
	}
	// The reader also polls, in case a stream is silent or the queue cannot be taken. The review schedules the reader.
	r.handle.account.server.ReviewAfter(gateway.WatchInterval)
}

// stop releases the queue, and removes the reader from its server.
func (r *parkedReader) stop() {
	r.handle.release()
	r.streams.restart() // forgets the batches in flight, so that their answers are ignored
	srv := r.handle.account.server
	srv.parkedReaders = slices.DeleteFunc(srv.parkedReaders, func(other *parkedReader) bool { return other == r })
}

// moveMessages offers the delivered messages to their stream, and deletes from the queue those that the stream has
// committed.
//
// The inbox returns each message twice. TakeUnrouted returns it when it is new. TakeSettled covers it once no pipeline
// has it any more, and a pipeline lets a message go when its stream has committed it.
func (r *parkedReader) moveMessages() {
	for _, it := range r.inbox.TakeUnrouted() {
		// A message without a destination enters no pipeline, so it counts as settled, and is deleted below.
		if stream, header := r.destination(it); stream != nil {
			it.Header = header
			r.streams.pipelineTo(stream).Add(it)
		}
	}
	r.streams.offer()
	for _, p := range r.streams.all {
		if retryAt := p.RetryAt(); retryAt > p.now() {
			p.server.wakeReadersAt(retryAt)
		}
	}
	if through, _ := r.inbox.TakeSettled(); through.Number != 0 {
		// The ack also sets how many bytes the queue may deliver ahead. There is no slow link to protect, so it asks
		// for the most.
		args := &mqtt.LeafArgs{AckedThrough: through.Number, WindowBytes: mqtt.LeafWindowBytesMax}
		r.handle.submit(&mqtt.Op{Kind: mqtt.AckLeaf, Leaf: args})
	}
}

// confirmed implements handleOwner.
func (r *parkedReader) confirmed(op *mqtt.Op, _ gateway.Result) {
	if op.Kind != mqtt.Disconnect { // only stop submits a Disconnect, and a stopped reader has nothing to do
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
	d := &ev.Delivery
	it := crossing.Item{AckPosition: ev.Envelope.At}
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
	r.streams.clear()
	r.inbox = crossing.Inbox{}
	r.schedule()
}
