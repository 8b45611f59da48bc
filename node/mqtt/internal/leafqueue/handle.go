package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/spec/assert"
	"weir/spec/ident"
)

// This file makes sure that only one link at a time uses a queue of MQTT messages.
//
// The queue for another system is stored in the session table, which Raft replicates. Several leaf connections (links)
// may want it at once, typically a link that has died silently and its successor on another server. If both sent
// messages and recorded acknowledgements, they would get in each other's way.
//
// MQTT has the same problem when two clients use one client id, and the table solves both in the same way. The newest
// connection takes the session over, and the table ignores (fences) all later operations of the former one. A handle
// plays the part of such a connection:
//
//	server A                    session table                 server B
//	take      -- OpenLeaf -->   A has the queue
//	                            B has the queue   <-- OpenLeaf --   take
//	lose      <-- TakenOver --
//	          -- AckLeaf -->    Fenced, so no effect
//
// A handle submits its operations through the account's gateway, which brings them to the table's leader in order, and
// calls Confirmed with each outcome.

// handleState says whether a handle has its queue.
//
//	notHeld --take--> requested --OpenLeaf is confirmed--> held
//
// Both later states return to notHeld, either by release or by the loss of the queue. A queue is lost if the table
// refuses it, if another handle takes it over, if an operator deletes it, or if the table forgets the whole gateway
// (Account.Abandon).
type handleState uint8

const (
	notHeld handleState = iota
	requested
	held
)

const (
	// firstHandleConn is above the ids of all real connections, so that the ids of handles cannot collide with those.
	firstHandleConn = 1 << 38
	// filterBacklogOps bounds a handle's unconfirmed operations that take a queue or change which messages it wants.
	// The far end causes those, and could do so faster than the log commits them.
	filterBacklogOps = 256
)

// handleOwner is the user of a handle: a link, or a parkedReader, which empties the queue of a stream.
type handleOwner interface {
	// confirmed gives the outcome of an operation, unless that outcome means that the queue is lost. The result's
	// CorrelationID is the batch id that submitOffer was given. It is crossing.NoBatch for other operations, and for
	// those of an earlier take.
	confirmed(op *mqtt.Op, result gateway.Result)
	// handleEvent gives a message of the queue to send, or a change in what this system wants from the far end. It is
	// called only while the queue is held.
	handleEvent(ev *gatewaywire.Event)
	// queueLost says that the queue is no longer held, and that the pending operations may never be confirmed. It may
	// be called several times for one loss.
	queueLost()
}

// queueHandle is one server's claim to a queue. To the gateway and the table, it looks like the connection of a client.
type queueHandle struct {
	account *Account
	owner   handleOwner
	// merger keeps messages at QoS 0 in order with the deliveries. It is nil for a parkedReader, which gets no such
	// messages.
	merger *gateway.Merger

	// state is notHeld exactly if the gateway does not know conn. Each take uses a new conn, so that the outcomes and
	// deliveries for an earlier take cannot be mistaken for those of the present one.
	state handleState
	conn  ident.Conn
	// lastDelivery is the number of the last message that the queue has delivered to the owner since the take.
	lastDelivery uint64
	// pendingFilterOps is this handle's share of Account.pendingFilterOps.
	pendingFilterOps int

	// backoff delays the next take after a loss.
	backoff backoff
}

// take asks the table for the queue. Once that is confirmed, the table delivers all unacknowledged messages of the
// queue, from the oldest on.
//
// take reports false if it is too early for another attempt. It has then arranged for the links to be reviewed later,
// which calls take again.
func (h *queueHandle) take(login *mqtt.LeafLogin) bool {
	assert.True(h.state == notHeld, "a leaf queue is taken once", uint64(h.state))
	a := h.account
	if h.postponeDuringBackoff() {
		return false
	}
	if h.hasFilterBacklog() {
		a.server.ReviewAfter(gateway.WatchInterval)
		return false
	}

	h.state, h.lastDelivery = requested, 0
	h.conn = ident.Conn(firstHandleConn + a.server.NewAttempt()) // a new id for each take
	a.gateway.Add(h.conn, h)
	a.activeHandles++
	h.submit(&mqtt.Op{Kind: mqtt.OpenLeaf, Leaf: &mqtt.LeafArgs{Login: login}})
	return true
}

// postponeDuringBackoff requests a review for the time when the queue may be taken again, if that has yet to come.
func (h *queueHandle) postponeDuringBackoff() (postponed bool) {
	srv := h.account.server
	wait := h.backoff.remaining(srv.Step.Mono)
	if wait <= 0 {
		return false
	}
	srv.ReviewAfter(wait)
	return true
}

// isHeld reports whether the table has confirmed that this handle has the queue.
func (h *queueHandle) isHeld() bool { return h.state == held }

// isHeldOrRequested reports whether the handle has the queue, or has asked for it. The table applies operations in
// order, so either is enough to submit operations on the queue.
func (h *queueHandle) isHeldOrRequested() bool { return h.state != notHeld }

// submit sends an operation to the table, which commits it without delay. The owner gets the outcome.
func (h *queueHandle) submit(op *mqtt.Op) { h.submitAs(op, crossing.NoBatch, urgent) }

// submitLazily is submit for an operation that nothing waits for. It may wait a little, to share an fsync with others.
func (h *queueHandle) submitLazily(op *mqtt.Op) { h.submitAs(op, crossing.NoBatch, !urgent) }

// submitOffer is submit for a message that a crossing.Pipeline offers with an id. The owner gets that id back
// with the outcome.
func (h *queueHandle) submitOffer(op *mqtt.Op, batchID uint64) { h.submitAs(op, batchID, urgent) }

// urgent is the argument of gateway.Submit for an operation that must not wait for others.
const urgent = true

func (h *queueHandle) submitAs(op *mqtt.Op, batchID uint64, isUrgent bool) {
	op.Conn = h.conn
	h.account.gateway.Submit(op, h, batchID, isUrgent)
	h.countPending(op.Kind, +1)
}

// countPending records that an operation has been submitted (sign +1) or confirmed (sign -1).
func (h *queueHandle) countPending(kind mqtt.OpKind, sign int) {
	h.account.pendingOps += sign
	if kind.MayAddLeafFilters() {
		h.account.pendingFilterOps += sign
		h.pendingFilterOps += sign
	}
}

// hasFilterBacklog reports whether the far end has caused so many unconfirmed operations that further ones have to
// wait.
func (h *queueHandle) hasFilterBacklog() bool { return h.pendingFilterOps >= filterBacklogOps }

// Confirmed implements gateway.Submitter. It handles the outcome of an operation that the table has committed.
func (h *queueHandle) Confirmed(op *mqtt.Op, result gateway.Result) {
	h.countPending(op.Kind, -1)

	switch {
	case worksWithoutQueue(op.Kind):
		// The outcome says nothing about who holds the queue.
	case op.Conn != h.conn || h.state == notHeld:
		// The operation belongs to an earlier take. The owner has forgotten its batch, and will offer the message
		// again.
		result.CorrelationID = crossing.NoBatch
	case meansQueueIsLost(op.Kind, result.Outcome):
		h.lose()
		return
	case op.Kind == mqtt.OpenLeaf:
		assert.True(h.state == requested, "a take is confirmed once", uint64(h.state))
		h.state = held
	}
	h.owner.confirmed(op, result)
}

// worksWithoutQueue reports whether an operation may be submitted by a handle that does not have the queue. These
// operations create a queue, stop it from filling, or ask whether it is filling.
func worksWithoutQueue(kind mqtt.OpKind) bool {
	return kind == mqtt.PrepareLeaf || kind == mqtt.IdleLeaf || kind == mqtt.ProbeLeaf
}

// meansQueueIsLost reports whether an outcome means that the handle does not have the queue.
func meansQueueIsLost(kind mqtt.OpKind, outcome mqtt.Outcome) bool {
	takeRefused := kind == mqtt.OpenLeaf && outcome == mqtt.Refused
	// Before rules.MQTTSendersKeepOverflow, a table that had no room to park a message ended the connection.
	parkRefused := kind == mqtt.Park && outcome == mqtt.Refused
	return outcome == mqtt.Fenced || takeRefused || parkRefused
}

// abandonOperation handles an operation that will never be confirmed, because the table has forgotten this server's
// gateway. All pending operations are abandoned together, so the count starts again from zero.
func (h *queueHandle) abandonOperation() {
	h.pendingFilterOps = 0
	if h.state == notHeld {
		h.owner.queueLost() // even without the queue, the owner may be waiting for a PrepareLeaf or a ProbeLeaf
	}
}

// TakenOver implements gateway.Conn. The reason makes no difference to a handle.
func (h *queueHandle) TakenOver(uint64) { h.lose() }

// Merger implements gateway.Conn.
func (h *queueHandle) Merger() *gateway.Merger { return h.merger }

// Event implements gateway.Conn. It passes the leader's events to the owner, and each delivery only once.
func (h *queueHandle) Event(ev *gatewaywire.Event) {
	if !ev.Kind.ForLeafQueue() || h.state != held {
		return
	}
	if ev.Kind == gatewaywire.DeliverLeaf {
		if ev.Number <= h.lastDelivery {
			return // a new leader repeats all deliveries that are in flight
		}
		h.lastDelivery = ev.Number
	}
	h.owner.handleEvent(ev)
}

// release gives the queue back to the table, if it is held or asked for.
func (h *queueHandle) release() {
	if h.state != notHeld {
		h.submit(&mqtt.Op{Kind: mqtt.Disconnect, SessionExpiry: mqtt.NeverExpires})
		h.releaseLocally()
	}
}

// lose handles the loss of the queue. It begins the backoff, and tells the owner.
func (h *queueHandle) lose() {
	h.backoff.begin(h.account.server.Step.Mono)
	h.releaseLocally()
	h.owner.queueLost()
}

// releaseLocally gives up the queue on this server, without telling the table.
func (h *queueHandle) releaseLocally() {
	wasActive := h.account.gateway.Remove(h.conn)
	assert.True(wasActive == (h.state != notHeld), "the gateway knows exactly the handles that have or want a queue", uint64(h.state))
	if wasActive {
		h.account.activeHandles--
	}
	h.state = notHeld
	if h.merger != nil {
		h.merger.Abandon()
	}
}

// canDeliver reports whether arriving messages can be given to their streams and sessions now. That needs the queue,
// and a table that has a leader. This server's list of streams (the catalog) also has to be as recent as the leader's.
// Otherwise a message could be acknowledged without going to a new stream that captures it.
func (h *queueHandle) canDeliver() bool {
	g := h.account.gateway
	return h.state == held && g.Works() && !g.CatalogLags()
}

// queueIfLeader returns the session table and the held queue in it, if this server leads the table. Otherwise both are
// nil.
func (h *queueHandle) queueIfLeader() (*mqtt.Table, *mqtt.Session) {
	if g, queue := h.account.gateway.LocalSession(h.conn); g != nil && g.Leads() {
		return g.Stream.MQTT(), queue
	}
	return nil, nil
}
