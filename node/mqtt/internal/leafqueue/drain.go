package leafqueue

// This file lets a stopping server send its last MQTT messages over its leaf connections.
//
// When a site's only server shuts down, it publishes the last wills of its clients, such as "device 17 is offline"
// (node/mqtt/stop.go). A will that the hub wants enters the site's queue for the hub. If the server exited at once, the
// will would stay in that queue, and the hub would learn that the device is offline only when the site comes back.
//
// So the server waits a moment for the hub's acknowledgements. It cannot wait for the queue to be empty, because other
// publishers may keep filling it. Instead it notes the last sequence of the stream that stores the queued messages, say
// 4,200, and waits until the queue has nothing up to 4,200. Giving up early loses nothing, since the queue is on disk.

// Drain is the wait for one link's far end to acknowledge all queued messages up to lastSeq.
type Drain struct {
	link    *link
	lastSeq uint64
}

// Drains returns a Drain for each link that may have a queue. They cover all messages that this server has seen
// committed so far.
func (srv *Server) Drains() (drains []Drain) {
	for _, l := range srv.links {
		g := l.account.sessionStream()
		hasReplica := g != nil && g.Stream != nil
		if l.hasDataPath() && hasReplica {
			drains = append(drains, Drain{link: l, lastSeq: g.Stream.LastSeq()})
		}
	}
	return drains
}

// Pending reports whether waiting may still get one of the Drain's messages across the link.
func (d Drain) Pending() bool {
	if d.link.isClosed() {
		return false
	}
	h := &d.link.data.queue
	if h.state == requested {
		return true // what the queue has is not known yet
	}
	_, queue := h.queueIfLeader()
	if queue == nil {
		return false // either this link does not hold the queue, or this server is not the leader and cannot see what is acknowledged
	}
	return queue.HasUnackedThrough(d.lastSeq)
}
