package mqtt

import (
	"time"

	"weir/model/deadline"
	"weir/model/effect"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/containers"
	"weir/model/mqtt/internal/queue"
	"weir/model/mqtt/internal/window"
	"weir/model/rules"
)

// A client's session, the backlog of a shared subscription and a leaf queue all have messages that wait, and that count towards the same
// limits. So each of them contains a mailbox. Limits, expiry, checkpoints and archives deal with mailboxes, and ask the owner of a mailbox
// where the kinds differ.

// The bounds on what waits in mailboxes.
const (
	// QueuedMax bounds one queue, and PackedQueuedMax those of an account together. Beyond that, a queue with more than an equal share does
	// not grow. Before rules.MQTTPackedQueues, QueuedMax was the bound of the account too. Publishes are refused earlier; see bounds.go.
	QueuedMax       = queue.LengthMax
	PackedQueuedMax = 64 * QueuedMax
)

// Queued is a stored message on its way to a session.
type Queued = queue.Message

// mailbox is the messages for one receiver, and its place in the table.
type mailbox struct {
	table *Table
	owner owner
	// session is the Session that contains the mailbox, or nil if no connection can ever have the mailbox.
	session *Session
	// id is the client id, or the id of a leaf queue. It is empty for a backlog.
	id string
	// serial orders the mailboxes by age. slot is the place in Table.mailboxes.
	serial uint64
	slot   int

	queue queue.Queue
	// queueMax is the length of the queue beyond which its oldest message gives way.
	queueMax uint32
	// window is empty unless session is set.
	window window.Window

	// endAt is when the mailbox ends, or when the removal of one that has ended goes on. It is 0 if neither is planned.
	endAt int64
	// advanceAt is when a Tick goes on skipping messages that have expired, are gone or exceed queueMax, or 0.
	advanceAt int64
	// The deadline of the timer is the earliest of these two, of skipAt and of owner.nextTimer.
	containers.Timer
	// ended is set once the mailbox has given up its id, and removed once it has given up its queue and its slot too.
	ended, removed bool

	// droppedEver counts the messages that it has lost.
	droppedEver uint64
	refusing    refusing
	// refusal is nil unless a publish is known to have been refused for its queue.
	refusal *Refusal
	// hash is its share of Table.sum.
	hash uint64

	// touched and dropped concern the current command.
	touched    bool
	dropped    uint64
	dropReason DropReason
}

// owner is what contains a mailbox: a Session, a leafQueue, a backlog or an unroutedWill. The methods of mailbox itself are the defaults.
type owner interface {
	// layout returns what a checkpoint has of the owner. It has the fields of a session for each kind, and the number of a backlog's shared
	// subscription. The result is valid until the next call.
	layout() (state *sessionState, shared uint32)
	// advance turns as many messages into deliveries as the window admits.
	advance()
	// noteGivenUp follows a message that is given up without having been delivered.
	noteGivenUp(m Queued)

	// absent reports whether nobody is there to take the messages. lastLeft returns when the last connection for them has ended, or 0.
	absent() bool
	lastLeft() int64
	// escapesEviction reports whether a planned eviction has become unnecessary. It may give up other messages to that end.
	escapesEviction(reason DropReason) bool
	// applyLimits follows a change of Table.limits, which are still the former ones.
	applyLimits(next Limits)

	// nextTimer returns the earliest deadline of the owner's own timers, or 0. runDueTimer runs one, and reports whether one was due.
	nextTimer() int64
	runDueTimer(now int64) bool
	// stepTimers corrects all timers after a step of the clock. lifetimeStays says that the end of a session must not move.
	stepTimers(step deadline.Step, lifetimeStays bool)
}

// addMailbox gives a new mailbox its serial and its slot. It cannot be found by its id yet.
func (t *Table) addMailbox(box *mailbox, o owner, id string) {
	t.serial++
	t.stream.Changed(codec.HeadSection)

	box.table, box.owner, box.id, box.serial = t, o, id, t.serial
	box.slot = t.mailboxes.Add(box)
	box.queue, box.window = t.queues.New(box.slot, box.queueKind()), window.New(&t.windows)
	t.bytes += sessionBytes + len(id)
	box.markChanged()
}

func (box *mailbox) queueKind() queue.Kind {
	return queue.Kind{Leaf: box.session != nil && box.session.leaf != nil}
}

func (box *mailbox) advance()               {}
func (box *mailbox) noteGivenUp(Queued)     {}
func (box *mailbox) absent() bool           { return !box.ended }
func (box *mailbox) lastLeft() int64        { return 0 }
func (box *mailbox) applyLimits(Limits)     {}
func (box *mailbox) nextTimer() int64       { return 0 }
func (box *mailbox) runDueTimer(int64) bool { return false }

// A receiver that has come back since the eviction was planned does not pay for storage.
func (box *mailbox) escapesEviction(reason DropReason) bool {
	return reason == StorageShort && !box.owner.absent()
}

// markChanged notes that the mailbox is about to change.
func (box *mailbox) markChanged() {
	if !box.touched {
		box.touched = true
		box.table.touched = append(box.table.touched, box)
	}
}

// messageCount counts those that are queued or in flight.
func (box *mailbox) messageCount() int { return box.queue.Len() + len(box.window.Deliveries()) }

// charged returns the bytes that are held against the mailbox, for its queue and its deliveries.
func (box *mailbox) charged() int64 { return box.queue.Counters().Charge + box.window.Usage().Charge }

// push adds a message to the end of the queue, which becomes a holder.
func (box *mailbox) push(m Queued) {
	box.markChanged()
	box.queue.Push(m)
}

// pop takes the oldest message from the queue. The caller becomes its holder.
func (box *mailbox) pop() Queued {
	box.markChanged()
	return box.queue.Pop()
}

// removeWaitingIf removes the messages from the queue for which take returns true.
func (box *mailbox) removeWaitingIf(take func(Queued) bool) {
	if box.queue.Len() > 0 {
		box.markChanged()
		box.queue.Extract(take)
	}
}

// setQueueMax changes the bound of the queue, and leaves it to a Tick to shorten the queue.
func (box *mailbox) setQueueMax(length uint32) {
	box.markChanged()
	box.queueMax = length
	if box.queue.Len() > int(length) {
		box.advanceAt = box.table.stream.Now()
	}
}

// enforceBounds makes a queue that has got a message give up its oldest one, if it is too long.
func (box *mailbox) enforceBounds() {
	if !box.overflows() {
		return
	}

	box.sweep()
	if box.overflows() {
		box.dropOldest(QueueFull)
	}
	box.owner.advance() // the next one may have another QoS
}

func (box *mailbox) overflows() bool {
	t := box.table
	most := t.queues.LengthMax
	if t.queues.Len() > most && t.has(rules.MQTTPackedQueues) {
		most *= PackedQueuedMax / QueuedMax
	}
	crowded := t.queues.Len() > most && box.queue.Len() > max(most/len(t.byClientID), 1)
	return crowded || box.queue.Len() > int(box.queueMax)
}

// dropOldest gives up the first message of the queue, which is a loss unless it has expired.
func (box *mailbox) dropOldest(reason DropReason) {
	oldest := box.pop()
	box.table.held.Release(oldest.Seq)
	box.owner.noteGivenUp(oldest)
	if !oldest.Expired(box.table.stream.Now()) {
		box.noteDrop(reason)
	}
}

// noteDrop counts a message that the mailbox loses.
func (box *mailbox) noteDrop(reason DropReason) {
	box.markChanged()
	box.dropped++
	box.dropReason = reason
}

// reportDrops emits what the mailbox has lost in the current command.
func (box *mailbox) reportDrops() {
	t := box.table
	e := t.stream.Emit(effect.MQTTDropped)
	e.Name, e.Count = box.id, box.dropped
	if t.has(rules.MQTTControls) {
		box.droppedEver += box.dropped
		t.anyDropped = true
		e.Reason, e.Seq = string(box.dropReason), box.droppedEver
	}
	if r := t.routes.byShared[box.sharedNumber()]; r != nil {
		e.Payload = r.filter.Append(nil)
	}
	box.dropped = 0
}

// sharedNumber returns the number of the shared subscription whose backlog has the mailbox, or 0.
func (box *mailbox) sharedNumber() uint32 {
	_, shared := box.owner.layout()
	return shared
}

// trim gives up the messages at the front of the queue that have expired or exceed its bound, as far as the command may.
func (box *mailbox) trim() {
	t := box.table
	now := t.stream.Now()
	if box.queue.Len() > int(box.queueMax) {
		box.sweep()
	}

	for box.queue.Len() > 0 {
		first := Queued{Expires: t.held.Get(box.queue.Front().Seq).Expires()}
		if !first.Expired(now) && box.queue.Len() <= int(box.queueMax) {
			return
		}
		if t.meter.Spent() {
			box.advanceAt = now
			return
		}
		box.dropOldest(QueueFull)
	}
}

// sweep takes all expired messages out of a queue that is at its bound, so that they displace no others. To keep the cost linear, it does
// so only when an eighth of the queue is new.
func (box *mailbox) sweep() {
	due := box.queue.MayExpire() && 8*(box.queue.Enqueued()-box.queue.Counters().Swept) >= uint64(box.queue.Len())
	if due && box.table.has(rules.MQTTExpiryFrees) {
		box.markChanged()
		box.queue.RemoveExpired()
	}
}

// skipAt returns when a Tick takes the first message out of the queue because it has expired, or 0. Whole seconds let one Tick do so for many.
func (box *mailbox) skipAt() int64 {
	if !box.queue.MayExpire() || !box.table.has(rules.MQTTExpiryFrees) {
		return 0
	}
	const second = int64(time.Second)
	return (box.table.held.Get(box.queue.Front().Seq).Expires() + second - 1) / second * second
}

// runTimers does what is due.
func (box *mailbox) runTimers() {
	t := box.table
	if box.ended {
		box.remove()
	} else if ran := box.owner.runDueTimer(t.stream.Now()); !ran && (box.advanceAt != 0 || box.skipAt() != 0) {
		box.markChanged()
		box.advanceAt = 0
		if t.has(rules.MQTTExpiryFrees) {
			box.trim()
		}
		box.owner.advance()
	}
	box.schedule()
}

// schedule sets the timer to the earliest deadline.
func (box *mailbox) schedule() {
	at := int64(0)
	for _, due := range [...]int64{box.endAt, box.advanceAt, box.skipAt(), box.owner.nextTimer()} {
		at = deadline.Earliest(at, due)
	}
	if at != box.Deadline() {
		box.table.timers.Set(box, at, box.serial)
	}
}

// retire marks the mailbox as ended, and begins to remove it.
func (box *mailbox) retire() {
	box.ended, box.advanceAt = true, 0
	box.remove()
	box.schedule()
}

// remove gives up the queue of a mailbox that has ended, as far as the command may, and then its slot.
func (box *mailbox) remove() {
	t := box.table
	box.markChanged()
	for box.queue.Len() > 0 && !t.meter.Spent() {
		m := box.pop()
		t.handOver(m)
		t.held.Release(m.Seq)
	}
	if box.queue.Len() > 0 {
		box.endAt = t.stream.Now()
		return
	}

	box.endAt = 0
	t.mailboxes.Remove(box.slot)
	t.bytes -= sessionBytes + len(box.id)
	box.removed = true
}
