package forward

import (
	"slices"

	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/spec/ident"
)

// A message that is forwarded to a server which has exited gets no answer. So a stopping server follows each resignation with a barrier
// to the others. They forward nothing to a leader that has resigned, and their answers arrive behind all that they sent before.
//
// Each returned message is followed by a barrier too, which shows that it has arrived. So are the last answers of a former leader: what is
// still on a route when the process exits can be lost.

// Leave tells the Forwarder that the server is about to stop.
func (fw *Forwarder) Leave() {
	fw.flushAllIfLeaving() // it may have resigned a moment ago
}

// Shutdown tells the Forwarder that the server's clients have gone to other servers. From now on a barrier follows each answer that this
// server passes on to them from a leader.
func (fw *Forwarder) Shutdown() {
	fw.flushAllIfLeaving()
}

// Sending is Relay.Sending, but false if no server is connected that could lead a stream or vote for this one.
func (fw *Forwarder) Sending() bool {
	hasJetStream := func(p *peers.Peer) bool { return p.Hello.JetStream }
	return slices.ContainsFunc(fw.Peers.All(), hasJetStream) && fw.Relay.Sending()
}

// Left reports whether every server that is being heard has stopped forwarding messages for the groups that are no longer led here.
func (fw *Forwarder) Left() bool {
	for server := range fw.unflushed { // order-free: any one decides
		if fw.Alive(server) {
			return false
		}
	}
	return fw.answering == 0
}

// AwaitsAnswers reports whether a leader has yet to answer or confirm a publish, an ack or a read that this server has passed to it. Those
// answers return through this server (address.go), even if their clients have moved to another one. A pull request does not count,
// because it may wait for long.
func (r *Relay) AwaitsAnswers() bool {
	// The server's own publishes, such as republished messages, do not count either. They may go on for as long as it runs.
	awaitedByClient := func(c keptCommand) bool { return !c.done && c.from != 0 }
	for _, l := range r.queues { // order-free: any one decides
		if l.leaderless {
			continue
		}
		if slices.ContainsFunc(l.sent.commands.all(), awaitedByClient) || r.awaitsRead(&l.sent.requests) {
			return true
		}
	}
	return false
}

// awaitsRead reports whether q has a read whose answer is still expected. A leader drops a read that nobody waits for without an answer.
func (r *Relay) awaitsRead(q *requests) bool {
	for _, k := range q.byNumber { // order-free: any one decides
		if !k.isPull && r.env.Now() < k.expiresAt && r.env.HasInterest(&k.Message) {
			return true
		}
	}
	return false
}

// flushAfterAnswers follows the answers that a former leader still owes with a barrier, if the server is stopping by then.
func (fw *Forwarder) flushAfterAnswers(r *replica.Replica) {
	answered := func() bool { return r.Broken() != nil || r.Serving() || !r.HasWaiters() }
	if answered() {
		return
	}

	fw.answering++
	fw.Awaits.Add(fw.Step.Mono+RelayWaitNanos, answered, func(bool) {
		fw.answering--
		fw.flushAllIfLeaving()
	})
}

// RequestResumed tells the Forwarder that an API request has gone on after a wait, and so may have been answered.
func (fw *Forwarder) RequestResumed() { fw.flushIfStopping() }

// flushIfStopping is called after an answer has been sent to a client, which after Shutdown is on another server.
func (fw *Forwarder) flushIfStopping() {
	if fw.Step.Phase.Draining() {
		fw.flushAllIfLeaving()
	}
}

func (fw *Forwarder) flushAllIfLeaving() {
	for _, p := range fw.Peers.All() {
		fw.flushIfLeaving(p.ID)
	}
}

// flushIfLeaving has a server confirm all that it was sent so far. One barrier is under way at a time.
func (fw *Forwarder) flushIfLeaving(server ident.Server) {
	if !fw.Step.Phase.ShuttingDown() {
		return
	}
	fw.unflushed[server]++
	if fw.unflushed[server] > 1 {
		return
	}

	fw.FlushPeer(server, func() {
		sentMore := fw.unflushed[server] > 1
		delete(fw.unflushed, server)
		if sentMore {
			fw.flushIfLeaving(server)
		}
	})
}
