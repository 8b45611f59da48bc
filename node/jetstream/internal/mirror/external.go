package mirror

import (
	"bytes"
	"slices"
	"strconv"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/bridge"
)

// An external origin, in another account or domain, is read through the JetStream API as a client would. A push consumer delivers its
// messages, which are buffered here until the follower requests them. The follower treats it like any other origin.
//
// On an interest or work queue stream the consumer is durable, and flow control responses acknowledge its messages (ADR-60). A response is
// sent only after the copy has committed those messages. external_consumer.go creates and deletes the consumer.

// Limits for external origins.
const (
	// keptMax and keptBytesMax bound the buffer. Flow control is not available across all accounts, so on overflow the follower disconnects
	// until the buffer has been copied.
	keptMax      = 8192
	keptBytesMax = 8 << 20
	// heartbeatNanos is the consumer's idle heartbeat interval, the only one that ack policy flow_control allows. silenceNanos is the timeout.
	heartbeatNanos = int64(1e9)
	silenceNanos   = int64(7e9)
	// flowSubjectBytesMax bounds the reply subject of a flow control request.
	flowSubjectBytesMax = 1024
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

	// incarnation identifies the origin; 0 until it has responded. recreated is set while the copy's position belongs to an earlier one.
	incarnation uint64
	recreated   bool
	// legacy is set for a server older than ADR-60.
	legacy bool
	// consumer is the name of the consumer if it takes acknowledgements, otherwise "". userOwned is set if the user created it.
	consumer  string
	userOwned bool
	// requested is the name that was asked for, unless the origin is legacy.
	requested string

	// The buffer covers the stream sequences (base, through]. Everything up to base is committed in the copy.
	base, through uint64
	kept          []keptMessage
	keptBytes     int
	lag           uint64

	// last is the last delivery since connecting. flowReply is the subject of an unanswered flow control request, which came after flowAt.
	last, flowAt position
	flowReply    string
	// seen is the stream sequence of the last delivery or, before the first one, the ack floor of the consumer.
	seen uint64
	// connectedFor is the request with which it has connected.
	connectedFor request
	// archivedThrough is the sequence up to which a restored copy has the messages already, unless they are newer than its copiedAt.
	archivedThrough uint64
	// startsBySequence is set once the origin has shown that it has not used those sequences again.
	startsBySequence bool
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
		f.external = &external{f: f}
	}
	a := f.external
	a.waiting = q
	if q.incarnation == formerIncarnation && !a.recreated {
		a.drop(a.through) // the buffer does not begin where the origin does
		c.originRecreated(a)
		return
	}
	begun := q.incarnation != 0 && q.incarnation == a.incarnation
	elsewhere := begun && (q.after < a.base || q.after > a.through)
	a.recreated = a.recreated && !begun
	if begun && !elsewhere {
		a.drop(q.after)
	}
	c.setAlarm(f, silenceNanos)
	c.answerFlow(a)
	if f.token != q.token {
		return // publishing has led to a response
	}
	connected := a.unsubscribe != nil
	if elsewhere || connected && c.step.Mono-a.heard >= silenceNanos || !connected && len(a.kept) == 0 {
		c.connect(a, q)
	}
	c.serveBuffered(a)
}

// disconnect unsubscribes and keeps the buffer. An ephemeral consumer then expires.
func (a *external) disconnect() {
	if a.unsubscribe != nil {
		a.unsubscribe()
	}
	a.unsubscribe, a.ready = nil, false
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
	a.heard, a.f.heard = c.step.Mono, max(c.step.Mono, 1)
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
	a.seen = at.StreamSeq
	a.last, a.lag = position{at.ConsumerSeq, at.StreamSeq}, at.Pending
	copiedAt := a.connectedFor.copiedAt
	switch {
	case at.StreamSeq <= a.through && a.connectedFor.incarnation != 0 && a.connectedFor.hasMissed(at.StreamSeq, at.TimeNanos):
		c.sequencesReused(a)
		return
	case at.StreamSeq <= a.through: // a durable consumer restarts at its ack floor
		c.serveBuffered(a)
		return
	case a.connectedFor.resumes() && a.base > 0 && at.StreamSeq > a.connectedFor.after && at.TimeNanos < copiedAt:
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
	a.through = at.StreamSeq
	message := command.Append(nil, &command.Command{
		Kind:    command.Copy,
		Origin:  command.Origin{Incarnation: a.incarnation, Seq: at.StreamSeq, Time: at.TimeNanos},
		Subject: m.Subject, Header: m.Header, Payload: m.Payload,
	})
	a.kept = append(a.kept, keptMessage{at.StreamSeq, at.Pending, message})
	a.keptBytes += len(message)
	if len(a.kept) >= keptMax || a.keptBytes >= keptBytesMax {
		a.disconnect()
	}
	c.serveBuffered(a)
}

// sequencesReused tells the follower that the origin has other messages under sequences that it has passed.
func (c *Copier) sequencesReused(a *external) {
	a.disconnect()
	a.incarnation = 0
	a.startsBySequence = false
	if q := a.waiting; q != nil { // otherwise the next connection shows it again
		a.waiting = nil
		c.respond(q, &response{incarnation: formerIncarnation, through: q.after})
	}
}

// handleStatus handles a heartbeat or a flow control request.
func (c *Copier) handleStatus(a *external, m *bridge.Message) {
	if last := header.Get(m.Header, header.LastConsumer); len(last) > 0 && string(last) != strconv.FormatUint(a.last.consumer, 10) {
		c.reconnect(a) // the last deliveries were lost
		return
	}
	reply := m.Reply
	if len(reply) == 0 {
		reply = header.Get(m.Header, header.ConsumerStalled)
	}
	if !a.isFlowSubject(reply) || string(reply) == a.flowReply {
		return
	}
	a.flowReply, a.flowAt = string(reply), a.last
	if a.waiting != nil {
		c.setAlarm(a.f, 1) // answer in another step: the consumer may be on this server, and is still sending
	}
}

// isFlowSubject reports whether a subject is for the flow control of this consumer. The origin must not make the server publish elsewhere.
func (a *external) isFlowSubject(to []byte) bool {
	return a.consumer != "" && len(to) <= flowSubjectBytesMax && bytes.HasPrefix(to, []byte("$JS.FC.")) && subject.ValidLiteral(to) &&
		bytes.HasSuffix(to[:bytes.LastIndexByte(to, '.')], []byte("."+a.f.config.Name+"."+a.consumer))
}

// answerFlow answers the flow control request once the messages before it are committed, and so acknowledges them.
func (c *Copier) answerFlow(a *external) {
	if a.flowReply == "" || a.flowAt.stream > a.base {
		return
	}
	m := bridge.Message{Subject: []byte(a.flowReply)}
	m.Header = header.Set(m.Header, header.LastConsumer, strconv.FormatUint(a.flowAt.consumer, 10))
	m.Header = header.Set(m.Header, header.LastStream, strconv.FormatUint(a.flowAt.stream, 10))
	a.flowReply = ""
	c.env.Publish(a.f.group, &m) // if it is lost, the next heartbeat repeats the request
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
			c.respond(q, &response{incarnation: a.incarnation, through: a.kept[0].seq - 1, lag: a.kept[0].lag + 1})
		}
		return
	}
	if len(a.kept) == 0 {
		if q.behind && a.ready && a.lag == 0 {
			a.waiting = nil
			c.respond(q, &response{incarnation: a.incarnation, through: max(q.after, a.through)})
		}
		return
	}
	out := response{incarnation: a.incarnation, batch: command.AppendHeader(nil, 0, 0)}
	for _, k := range a.kept[:min(len(a.kept), CountMax)] {
		if len(out.batch) > BytesMax {
			break
		}
		out.batch = append(out.batch, k.command...)
		out.through, out.lag = k.seq, k.lag
	}
	a.waiting = nil
	c.respond(q, &out)
}

// drop forgets messages that have been copied.
func (a *external) drop(through uint64) {
	n := 0
	for n < len(a.kept) && a.kept[n].seq <= through {
		a.keptBytes -= len(a.kept[n].command)
		n++
	}
	a.kept = slices.Delete(a.kept, 0, n)
	a.base = max(a.base, through)
}
