package leafqueue

// This file lets a stopping server send its last MQTT messages over its leaf connections.
//
// When a site's only server shuts down, it publishes the last wills of its clients, such as "device 17 is offline"
// (node/mqtt/stop.go). A will that the hub wants enters the site's queue for the hub. If the server exited at once, the
// will would stay in that queue, and the hub would learn that the device is offline only when the site comes back.
//
// So the server polls Drain.Pending until the hub has acknowledged the wills, or its time to stop is up. It cannot wait
// for the queue to be empty, because other publishers may keep filling it. Instead it notes the last sequence of the
// stream that stores the queued messages, say 4,200, and waits until the queue has nothing up to 4,200. Giving up early
// loses nothing, since the queue is on disk.
//
// Only the Raft leader of that stream can see what is acknowledged. So in a cluster, the other servers do not wait for
// acknowledgements, and the servers that remain send the messages.

// Drain is the wait for one link's far end to acknowledge all queued messages up to lastSeq.
type Drain struct {
	link    *link
	lastSeq uint64
}

// Drains returns a Drain for each link that may have a queue. They cover all messages that this server has seen
// committed so far.
func (srv *Server) Drains() (drains []Drain) {
	for _, l := range srv.links {
		if !l.hasDataPath() {
			continue // the link has never used a queue
		}
		group := l.account.sessionStream()
		if hasReplica := group != nil && group.Stream != nil; !hasReplica {
			continue // this server cannot be the leader
		}
		drains = append(drains, Drain{link: l, lastSeq: group.Stream.LastSeq()})
	}
	return drains
}

// Pending reports whether waiting may still get one of the Drain's messages across the link.
func (d Drain) Pending() bool {
	if d.link.isClosed() {
		return false
	}
	handle := &d.link.data.handle // a link keeps its data path for life
	if handle.isRequested() {
		return true // the link is about to get its queue, which may have such messages
	}
	_, queue := handle.queueIfLeader()
	if queue == nil {
		return false // this link does not hold the queue, or this server is not the leader
	}
	return queue.HasUnackedThrough(d.lastSeq)
}
