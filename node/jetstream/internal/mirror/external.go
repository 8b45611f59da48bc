package mirror

import (
	"sort"
	"strconv"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
	"weir/node/broker/bridge"
	"weir/spec/assert"
)

// An external origin, in another account or domain, is read through the JetStream API as a client would. A push consumer delivers its
// messages, which are buffered here until the follower requests them. The follower treats it like any other origin.
//
// On an interest or work queue stream the consumer is durable, and flow control responses acknowledge its messages (ADR-60). A response is
// sent only after the copy has committed those messages. external_consumer.go creates and deletes the consumer,
// external_flow.go paces it, and external_probe.go finds out whether it still exists.

// Limits for external origins.
const (
	// keptMax and keptBytesMax bound the buffer that a follower can always have. On overflow it disconnects until that has been copied.
	keptMax      = 8192
	keptBytesMax = 8 << 20
	// With flow control the buffer may take the largest window of an origin, 32 MiB and a message, while those of all followers together
	// are below allKeptBytesMax.
	windowBytesMax  = 40 << 20
	allKeptBytesMax = 256 << 20
	// heartbeatNanos is the consumer's idle heartbeat interval, the only one that ack policy flow_control allows.
	// silenceNanos is the time without one after which the origin is probed.
	heartbeatNanos = int64(1e9)
	silenceNanos   = int64(7e9)
)

// external is the state of a follower that reads an external origin.
type external struct {
	f *follower
	// waiting is the open request of the follower; nil without one.
	waiting *request
	// unsubscribe ends the subscription to the API response or, once ready is set, to the deliveries. It is nil while disconnected.
	unsubscribe func()
	ready       bool
	// heard is the time of the API request or of the last delivery.
	heard int64
	// deliveredAt is the time of the last message, heartbeat or flow control request of any consumer.
	deliveredAt int64
	// began is the time of the first API request, and responseNanos how long the last one took.
	began, responseNanos int64
	probe                probe
	gap                  gapCheck

	// incarnation identifies the origin; 0 until it has responded. recreated is set while the copy's position belongs to an earlier one.
	incarnation uint64
	recreated   bool
	// legacy is set for a server older than ADR-60.
	legacy bool
	// consumer is the name of the consumer if it takes acknowledgements, otherwise "". userOwned is set if the user created it.
	consumer  string
	userOwned bool
	// mayBeQueue is set if the consumer takes acknowledgements, unless the origin has said that it is no work queue. Only Weir says so.
	mayBeQueue bool
	// requested is the name that was asked for, unless the origin is legacy.
	requested string
	// name is the one that the origin has given the consumer, whatever its kind, and deliver its subject.
	name, deliver string

	// The buffer covers the stream sequences (base, through]. Everything up to base is committed in the copy.
	base, through uint64
	kept          []keptMessage
	keptBytes     int
	lag           uint64

	// last is the last delivery since connecting.
	last  position
	flow  flowRequest
	burst burst
	// withoutFlow is set once answers to flow control have turned out not to reach the origin.
	withoutFlow bool
	// seen is the stream sequence of the last delivery or, before the first one, the ack floor of the consumer.
	seen uint64
	// connectedFor is the request with which it has connected.
	connectedFor request
	// archivedThrough is the sequence up to which a restored copy has the messages already, unless they are newer than its copiedAt.
	archivedThrough uint64
	// startsBySequence is set once the origin has shown that it has not used those sequences again.
	startsBySequence bool
	overlap          overlap
	succession       succession
	// shared is the sequence up to which the origin may have messages of an earlier incarnation.
	shared uint64
	// lineage is that of the origin, or "". resumesByTime is set once it has turned out not to tell a restored copy where to go on.
	lineage       stream.Lineage
	resumesByTime bool
	// ackFloor and ackPendingMax are those of a consumer that takes acknowledgements, when the copy connected.
	ackFloor, ackPendingMax uint64
	// released is a sequence up to which the origin has got the acknowledgements.
	released uint64
}

// position holds the sequences of a delivery.
type position struct{ consumer, stream uint64 }

// keptMessage is a message of the stream, as a command.
type keptMessage struct {
	seq, lag uint64
	command  []byte
}

// requestExternal serves a follower's request from its external consumer, and reconnects if that is at another position.
func (c *Copier) requestExternal(f *follower, q *request) {
	if f.external == nil {
		f.external = &external{f: f, began: c.step.Mono}
	}
	a := f.external
	a.waiting = q
	if q.incarnation == formerIncarnation && !a.recreated {
		c.drop(a, a.through) // the buffer does not begin where the origin does
		c.originRecreated(a)
		return
	}
	begun := q.incarnation != 0 && q.incarnation == a.incarnation
	elsewhere := begun && (q.after < a.base || q.after > a.through)
	a.recreated = a.recreated && !begun
	if begun && !elsewhere {
		c.drop(a, q.after)
	}
	c.setAlarm(f, silenceNanos)
	c.checkMissing(a)
	c.answerFlow(a)
	if f.token != q.token {
		return // publishing has led to a response
	}
	connected := a.unsubscribe != nil
	if elsewhere || !connected && len(a.kept) == 0 {
		c.connect(a, q)
	} else if connected {
		c.probeIfSilent(a)
	}
	c.serveBuffered(a)
}

// disconnect unsubscribes and keeps the buffer. An ephemeral consumer then expires.
func (a *external) disconnect() {
	if a.unsubscribe != nil {
		a.unsubscribe()
	}
	a.unsubscribe, a.ready = nil, false
	a.probe.cancel()
}

// reconnect disconnects, and connects again once the buffer has been copied.
func (c *Copier) reconnect(a *external) {
	a.disconnect()
	if a.waiting != nil {
		a.waiting = nil
		c.retry(a.f)
	}
}

// delivered handles a message, heartbeat or flow control request from the consumer.
func (c *Copier) delivered(a *external, m *bridge.Message) {
	a.f.heard = max(c.step.Mono, 1)
	a.deliveredAt, a.probe.undelivered = c.step.Mono, false
	if a.lag == 0 {
		a.probe.fruitless = 0
	}
	// The reply subject decides, because a stored message can have a status header, too.
	at, ok := jsapi.ParseAckReply(string(m.Reply))
	switch {
	case !ok || at.StreamSeq == 0:
		c.handleStatus(a, m)
		return
	case at.ConsumerSeq != a.last.consumer+1:
		c.reconnect(a) // deliveries were lost, or the consumer was reset
		return
	case at.StreamSeq <= a.seen:
		c.reconnect(a) // the origin may have started over under its consumers; if so, it has another identity
		return
	}
	a.noteAlive(c.step.Mono)
	a.burst.add(m, at.Pending, c.step.Mono)
	a.seen = at.StreamSeq
	a.last, a.lag = position{at.ConsumerSeq, at.StreamSeq}, at.Pending
	if a.succession != notChecking {
		c.checkSuccession(a, at.StreamSeq, at.TimeNanos)
		return
	}
	if c.checkOverlap(a, at.StreamSeq, at.TimeNanos) {
		return
	}

	copiedAt := a.connectedFor.copiedAt
	tooOld := at.TimeNanos < copiedAt && !a.overlap.sameStream
	switch {
	case at.StreamSeq <= a.through: // a durable consumer restarts at its ack floor
		c.serveBuffered(a)
		return
	case a.connectedFor.resumes() && a.base > 0 && at.StreamSeq > a.connectedFor.after && tooOld:
		// What follows the messages of a restored copy cannot be older than these, unless this is another stream.
		a.startsBySequence = true
		a.recreated = true
		c.reconnect(a)
		return
	}
	if len(a.kept) == 0 && at.StreamSeq <= a.archivedThrough && at.TimeNanos <= copiedAt {
		a.base = at.StreamSeq
		a.through = at.StreamSeq
		return
	}
	a.archivedThrough = 0
	if !subject.Storable(m.Subject) {
		// Skipping the message would lose it silently, and a backup that holds it could not be restored.
		c.failExternal(a, "message "+strconv.FormatUint(at.StreamSeq, 10)+" of the origin has a malformed subject; delete it there to continue")
		return
	}
	c.noteMissing(a, at.StreamSeq)
	a.through = at.StreamSeq
	message := command.Append(nil, &command.Command{
		Kind:    command.Copy,
		Origin:  command.Origin{Incarnation: a.incarnation, Seq: at.StreamSeq, Time: at.TimeNanos},
		Subject: m.Subject, Header: m.Header, Payload: m.Payload,
	})
	a.kept = append(a.kept, keptMessage{at.StreamSeq, at.Pending, message})
	a.keptBytes += len(message)
	c.keptBytes += len(message)
	if c.overflows(a) {
		a.disconnect()
	}
	c.serveBuffered(a)
}

// overflows reports whether a follower's buffer is full.
func (c *Copier) overflows(a *external) bool {
	if !a.withoutFlow && c.keptBytes < allKeptBytesMax {
		return a.keptBytes >= windowBytesMax
	}
	return len(a.kept) >= keptMax || a.keptBytes >= keptBytesMax
}

// sequencesReused tells the follower that the origin has other messages under sequences that it has passed.
func (c *Copier) sequencesReused(a *external) {
	a.disconnect()
	a.incarnation = 0
	a.startsBySequence = false
	a.overlap.reused = true
	if q := a.waiting; q != nil { // otherwise the next connection shows it again
		a.waiting = nil
		c.respond(q, &response{incarnation: formerIncarnation, through: q.after})
	}
}

// serveBuffered answers the follower's request from the buffer.
func (c *Copier) serveBuffered(a *external) {
	q := a.waiting
	if q == nil || a.incarnation == 0 {
		return
	}
	if q.incarnation != a.incarnation {
		// The first message reveals where the stream starts.
		if len(a.kept) > 0 {
			a.waiting = nil
			first := a.kept[0]
			c.respond(q, &response{incarnation: a.incarnation, through: first.seq - 1, lag: first.lag + 1, shared: a.shared, lineage: a.lineage})
		}
		return
	}
	if q.lineage == lineageWanted && a.lineage != "" {
		a.waiting = nil
		c.respond(q, &response{incarnation: a.incarnation, lag: a.lag, lineage: a.lineage})
		return
	}
	if len(a.kept) == 0 {
		if q.behind && a.ready && a.lag == 0 {
			a.waiting = nil
			c.respond(q, &response{incarnation: a.incarnation, through: max(q.after, a.through)})
		}
		return
	}
	a.waiting = nil
	q.external = a
	c.respondFromBuffer(a, q)
}

// respondFromBuffer sends the next response of a round. The buffer only grows during a round, because only a request drops messages.
func (c *Copier) respondFromBuffer(a *external, q *request) {
	if a.f.token != q.token {
		return // the follower has given the round up
	}
	if a.incarnation != q.incarnation {
		c.respond(q, &response{unknown: true})
		return
	}

	rest := a.kept[sort.Search(len(a.kept), func(i int) bool { return a.kept[i].seq > q.follows }):]
	assert.True(len(rest) > 0, "the buffer keeps the rest of a round", uint64(a.f.group))
	countMax := min(len(rest), c.env.Stream(a.f.group).Scale().Of(CountMax))
	count, bytes := 0, command.HeaderSize
	for ; count < countMax && bytes <= q.responseBytes(); count++ {
		bytes += len(rest[count].command)
	}

	out := response{incarnation: a.incarnation, withheld: a.ackFloor, through: rest[count-1].seq}
	out.lag = uint64(len(rest)-count) + rest[len(rest)-1].lag
	out.batch = command.AppendHeader(make([]byte, 0, bytes), 0, 0)
	for _, k := range rest[:count] {
		out.batch = append(out.batch, k.command...)
	}
	c.charge(count, bytes)
	c.respondInRound(q, &out, count, count < len(rest))
}

// drop forgets messages that have been copied.
func (c *Copier) drop(a *external, through uint64) {
	n := 0
	for n < len(a.kept) && a.kept[n].seq <= through {
		a.keptBytes -= len(a.kept[n].command)
		c.keptBytes -= len(a.kept[n].command)
		n++
	}
	clear(a.kept[:n])
	a.kept = a.kept[n:]
	if len(a.kept) == 0 {
		a.kept = nil // a whole window may have been in it
	}
	a.base = max(a.base, through)
}
