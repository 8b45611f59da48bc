package jetstream

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/marks"
	"weir/model/readrules"
	"weir/node/broker/bridge"
	"weir/node/internal/backpressure"
	"weir/node/internal/budget"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/node/replica"
)

// A held stream refuses a publish with a temporary error, and the publisher tries again. But nobody repeats a message without a PubAck, such
// as one that another stream republishes. So that message waits in memory, on the first server that knows of the hold.
//
// For example, A republishes the messages 1 and 2 while S is held. The leader of A keeps both, and passes them to the successor of S before
// it passes message 3. If the leader of A stops meanwhile, they are lost, as any republished message on its way would be.

// heldBytesMax bounds the messages that wait on one server. They leave in one step, and so must fit into the backlog of a leader.
const heldBytesMax = replica.WaitingBytesMax / 2

// heldMessages are the messages that wait for the end of a hold. The zero value is empty.
type heldMessages struct {
	// queues has at most one queue for each stream, and none that is empty.
	queues []*heldQueue
	// bytes is the cost of all messages, and is at most heldBytesMax.
	bytes int
}

// heldQueue has the messages for one stream, the oldest first. It names the stream, because an exchange replaces the group.
type heldQueue struct {
	account, stream string
	messages        []heldMessage
}

// heldMessage has the fields of a bridge.Message that a stream needs.
type heldMessage struct{ to, subject, header, payload []byte }

func (m *heldMessage) cost() int {
	return len(m.to) + len(m.subject) + len(m.header) + len(m.payload) + backpressure.MessageBytes
}

// add appends a copy of a message to the queue of a stream, and reports whether there was room under a memory limit.
func (h *heldMessages) add(memory budget.Budget, account, stream string, m heldMessage) bool {
	// No publisher is slowed down meanwhile, and the messages are copied several times when they leave.
	if h.bytes+m.cost() > memory.Fit(budget.Publishes, heldBytesMax) {
		return false
	}
	at := slices.IndexFunc(h.queues, func(q *heldQueue) bool { return q.account == account && q.stream == stream })
	if at < 0 {
		at, h.queues = len(h.queues), append(h.queues, &heldQueue{account: account, stream: stream})
	}
	q := h.queues[at]
	q.messages = append(q.messages, heldMessage{bytes.Clone(m.to), bytes.Clone(m.subject), bytes.Clone(m.header), bytes.Clone(m.payload)})
	h.bytes += m.cost()
	return true
}

// take removes the first queue that is ready and returns it, or returns nil.
func (h *heldMessages) take(ready func(*heldQueue) bool) *heldQueue {
	at := slices.IndexFunc(h.queues, ready)
	if at < 0 {
		return nil
	}
	q := h.queues[at]
	h.queues = slices.Delete(h.queues, at, at+1)
	for i := range q.messages {
		h.bytes -= q.messages[i].cost()
	}
	return q
}

// refusesForHold reports whether a hold would refuse a message that this server passes on or proposes now. A server whose catalog is ahead
// can send a message to a successor that is still hidden here.
func refusesForHold(g *multiraft.Group) bool {
	return g.Entry.Config.Held() || g.Leads() && g.Stream.Config().Held() || g.IsSuccessor()
}

// keptForHold keeps a message without a PubAck if its stream is held, and reports whether the caller is done with it. Otherwise, the
// messages that have waited go first.
func (in *ingest) keptForHold(g *multiraft.Group, m *bridge.Message) bool {
	if len(in.held.queues) > 0 {
		in.releaseHeld()
	}
	if !refusesForHold(g) {
		return false
	}

	getsPubAck := forward.Answers(g.Entry.Config, m.Reply) && !jsapi.IsAck(forward.ClientReply(m.Reply))
	// The commit of a batch is refused, and the queue of a link repeats its own messages, which a later one must not overtake.
	if getsPubAck || header.Has(m.Header, header.BatchID) || marks.HasOffer(m.Header) {
		return false
	}
	if !in.held.add(in.step.Budget, g.Entry.Account, g.Entry.Name, heldMessage{m.To, m.Subject, m.Header, m.Payload}) {
		in.step.Reached(limits.HeldMessages, g.Entry.Account, g.Entry.Name)
	}
	return true
}

// holdHasEnded reports whether the stream of a queue takes messages again, or is gone.
func (in *ingest) holdHasEnded(q *heldQueue) bool {
	g := in.groups.Named(q.account, q.stream)
	return g == nil || !refusesForHold(g)
}

// releaseHeld publishes the messages whose holds have ended.
func (in *ingest) releaseHeld() {
	for q := in.held.take(in.holdHasEnded); q != nil; q = in.held.take(in.holdHasEnded) {
		g := in.groups.Named(q.account, q.stream)
		for _, m := range q.messages {
			if g != nil && readrules.Captures(g.Entry.Config, m.to) {
				in.publishOrReport(g, &bridge.Message{To: m.to, Subject: m.subject, Header: m.header, Payload: m.payload})
			}
		}
	}
}

// heldDeadline returns the present time if releaseHeld has work to do, and otherwise 0.
func (in *ingest) heldDeadline() int64 {
	if slices.ContainsFunc(in.held.queues, in.holdHasEnded) {
		return in.step.Mono
	}
	return 0
}
