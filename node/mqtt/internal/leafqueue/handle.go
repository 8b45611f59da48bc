package leafqueue

import (
	"time"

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
// calls Confirmed with each outcome. A handle never retries by itself. Its owner calls take again in a review, the
// periodic pass in which the server checks all its links (review.go).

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

// handleOwner is the user of a handle: a link, or a parkedReader. The latter takes a queue of parked messages, which
// are stored in the table until their stream has room.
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
	// merger keeps a link's messages at QoS 0, which bypass the queue, in order with those that the queue delivers. It
	// is nil for a parkedReader.
	merger *gateway.Merger

	// state is notHeld exactly if the gateway does not know conn. Each take uses a new conn, so that the outcomes and
	// deliveries for an earlier take cannot be mistaken for those of the present one.
	state handleState
	conn  ident.Conn
	// lastDelivery is the number of the last message that the queue has delivered to the owner since the take.
	lastDelivery uint64
	// pendingFilterOps counts the unconfirmed operations that may change which messages the queue wants, including each
	// take. It is this handle's share of Account.pendingFilterOps.
	pendingFilterOps int

	// backoff delays the next take after a loss.
	backoff backoff
}

// take asks the table for the queue. Once that is confirmed, the table delivers all unacknowledged messages of the
// queue, from the oldest on.
//
// take reports false during the backoff after a loss, and while too many of the handle's operations are unconfirmed. It
// has then requested a review, in which the owner tries again.
func (h *queueHandle) take(login *mqtt.LeafLogin) bool {
	assert.True(h.state == notHeld, "only a handle without a queue takes one", uint64(h.state))
	a := h.account
	if wait := h.remainingBackoff(); wait > 0 {
		a.server.ReviewAfter(wait)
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

// remainingBackoff returns how long the next take still has to wait. The result is not positive if it need not wait.
func (h *queueHandle) remainingBackoff() time.Duration {
	return h.backoff.remaining(h.account.server.Step.Mono)
}

// isRequested reports whether the handle has asked for the queue, and the table has yet to answer.
func (h *queueHandle) isRequested() bool { return h.state == requested }

// isHeld reports whether the table has confirmed that this handle has the queue.
func (h *queueHandle) isHeld() bool { return h.state == held }

// isHeldOrRequested reports whether the handle has the queue, or has asked for it. The table applies operations in
// order, so either is enough to submit operations on the queue.
func (h *queueHandle) isHeldOrRequested() bool { return h.state != notHeld }

// submit sends an operation to the table, which commits it without delay. The owner gets the outcome.
func (h *queueHandle) submit(op *mqtt.Op) { h.submitAs(op, crossing.NoBatch, urgent) }

// submitLazily is submit for an operation that nothing waits for. It may wait a little, to share an fsync with others.
func (h *queueHandle) submitLazily(op *mqtt.Op) { h.submitAs(op, crossing.NoBatch, lazy) }

// submitOffer is submit for a received message, which is part of a batch. The owner gets batchID back with the outcome.
func (h *queueHandle) submitOffer(op *mqtt.Op, batchID uint64) { h.submitAs(op, batchID, urgent) }

// urgent and lazy are the two values of the last argument of gateway.Submit.
const (
	urgent = true
	lazy   = false
)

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
		h.owner.confirmed(op, result) // the outcome says nothing about who holds the queue
	case h.isOfEarlierTake(op):
		// The owner still needs the outcome, because a committed message must also reach the accounts that import it.
		// But the owner has forgotten the batch, and will submit it again.
		result.CorrelationID = crossing.NoBatch
		h.owner.confirmed(op, result)
	case meansQueueIsLost(op.Kind, result.Outcome):
		h.lose()
	case op.Kind == mqtt.OpenLeaf:
		assert.True(h.state == requested, "a take is confirmed once", uint64(h.state))
		h.state = held
		h.owner.confirmed(op, result)
	default:
		h.owner.confirmed(op, result)
	}
}

// isOfEarlierTake reports whether the handle has released or lost the queue since it submitted an operation.
func (h *queueHandle) isOfEarlierTake(op *mqtt.Op) bool {
	return op.Conn != h.conn || h.state == notHeld
}

// worksWithoutQueue reports whether an operation may be submitted by a handle that does not have the queue. These
// operations create a queue, stop it from collecting messages, or ask whether it collects any.
func worksWithoutQueue(kind mqtt.OpKind) bool {
	return kind == mqtt.PrepareLeaf || kind == mqtt.IdleLeaf || kind == mqtt.ProbeLeaf
}

// meansQueueIsLost reports whether an outcome means that the handle does not have the queue.
func meansQueueIsLost(kind mqtt.OpKind, outcome mqtt.Outcome) bool {
	takeRefused := kind == mqtt.OpenLeaf && outcome == mqtt.Refused
	// In a cluster that is too old for rules.MQTTSendersKeepOverflow, a table without room for a parked message also
	// ends the handle's claim.
	parkRefused := kind == mqtt.Park && outcome == mqtt.Refused
	return outcome == mqtt.Fenced || takeRefused || parkRefused
}

// forgetPendingOps is called when the table has forgotten this server's gateway, so that no pending operation will ever
// be confirmed. The caller, Account.Abandon, resets the account's counts. It has also called lose for each handle that
// had a queue.
func (h *queueHandle) forgetPendingOps() {
	h.pendingFilterOps = 0
	if h.state == notHeld {
		h.owner.queueLost() // an owner that never had the queue may be waiting for a PrepareLeaf or a ProbeLeaf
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
