package mqtt

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/broker/subs"
	"weir/node/multiraft"
	"weir/transport/mqttwire"
)

// If a stream captures the topic of a message, the PUBACK or PUBREC waits for its PubAck. When none comes the connection is closed, and
// the client sends the message again. At QoS 2 it has a message id that is the same at every server, so the stream stores it once.

var errUncaptured = errors.New("not acknowledged")

// answer is a PUBACK or PUBREC that cannot be sent yet.
type answer struct {
	client *client
	qos    uint8
	id     uint16
	reason mqttwire.Reason
	// stream is the name of the one that it waits for.
	stream string
	// oversized is set if the message exceeds the max_bytes of that stream by itself.
	oversized bool
	// deadline is the monotonic time until which it waits for a stream, or 0 if it does not.
	deadline int64
}

// captures are the answers of an account's clients that were handed to streams, in that order. They have consecutive tokens.
type captures struct {
	waiting []*answer
	first   uint64
}

// capturer returns the stream that captures a subject, or nil.
func (l *link) capturer(to []byte) *multiraft.Group {
	groups := l.service.Groups
	if g := groups.Get(l.core.StreamOf(to)); g != nil {
		return g
	}
	// The routes lack subjects of a stream whose replica here is stopped, or has yet to apply an update.
	g := groups.Get(groups.Catalog().StreamOf(l.account.Name(), to))
	if g == nil || g.Entry.Config.Restoring() {
		return nil
	}
	return g
}

// capture hands a message that has been through the log to the stream that captures it, if any, and has it answered. token identifies it.
func (c *client) capture(op *mqtt.Op, token uint64) {
	s, l, m := c.service, c.link, &op.Message
	g := l.capturer(m.Subject)
	if g == nil {
		c.answer(m.QoS, op.PacketID, mqttwire.Success)
		return
	}
	if c.uncaptured {
		return
	}
	stored := subs.Message{From: c.id, Subject: m.Subject, Header: m.Header, Payload: m.Payload}
	if m.QoS == 2 && !header.Has(m.Header, header.MsgID) {
		stored.Header = header.Append(m.Header, header.MsgID, "mqtt-"+strconv.FormatUint(token, 36))
	}
	if m.QoS == 0 || g.Entry.Config.NoAck {
		l.core.Store(g.ID, stored)
		c.answer(m.QoS, op.PacketID, mqttwire.Success)
		return
	}
	a := &answer{client: c, qos: m.QoS, id: op.PacketID, stream: g.Entry.Name, deadline: s.Step.Mono + int64(s.timeout())}
	a.oversized = stream.ExceedsMaxBytes(g.Entry.Config, stored.Subject, stored.Header, stored.Payload)
	c.answers = append(c.answers, a)
	s.reply = strconv.AppendUint(append(s.reply[:0], l.inbox...), l.captures.first+uint64(len(l.captures.waiting)), 10)
	l.captures.waiting = append(l.captures.waiting, a)
	l.armTick()
	stored.Reply = s.reply
	if !l.core.Store(g.ID, stored) {
		l.captures.fail(a, errUncaptured)
	}
}

// answered handles the response of a stream.
func (cs *captures) answered(token []byte, m *subs.Message) {
	number, err := strconv.ParseUint(string(token), 10, 64)
	if err != nil || number-cs.first >= uint64(len(cs.waiting)) || cs.waiting[number-cs.first].deadline == 0 {
		return
	}
	a := cs.waiting[number-cs.first]
	var ack struct {
		Error *jsapi.Error `json:"error"`
	}
	switch {
	case json.Unmarshal(m.Payload, &ack) != nil: // no responders
		cs.fail(a, errUncaptured)
	case jsapi.CodeClusterNotAvail.Is(ack.Error): // the next leader will take it
		cs.fail(a, errUncaptured)
	case ack.Error == nil:
		cs.end(a)
	case a.final(ack.Error):
		a.refuseForGood(ack.Error)
		cs.end(a)
	case a.qos == 1 && a.client.v5():
		a.reason = mqttwire.ImplementationSpecificError
		cs.end(a)
	default: // 3.1.1 cannot refuse a message, and at QoS 2 the session has accepted it already
		cs.fail(a, fmt.Errorf("refused: %s; the client cannot be told, and will repeat the message until the stream takes it", ack.Error.Description))
	}
}

// expire fails the answers whose time is over.
func (cs *captures) expire(now int64) {
	for len(cs.waiting) > 0 && cs.waiting[0].deadline <= now {
		cs.fail(cs.waiting[0], errUncaptured)
	}
}

// fail closes the client of an answer.
func (cs *captures) fail(a *answer, why error) {
	a.client.uncaptured = true
	a.client.unavailable(fmt.Errorf("a message of client %.256q for the stream %s was %w", a.client.session.ClientID(), a.stream, why))
	cs.end(a)
}

// end lets an answer go.
func (cs *captures) end(a *answer) {
	a.deadline = 0
	for len(cs.waiting) > 0 && cs.waiting[0].deadline == 0 {
		cs.waiting[0] = nil
		cs.waiting = cs.waiting[1:]
		cs.first++
	}
	c := a.client
	for len(c.answers) > 0 && c.answers[0].deadline == 0 {
		next := c.answers[0]
		c.answers = c.answers[1:]
		c.sendAnswer(next.qos, next.id, next.reason)
	}
	if len(c.answers) == 0 {
		c.answers = nil
	}
	c.wake()
}

// answer acknowledges a PUBLISH, after those before it. At QoS 0 it does nothing.
func (c *client) answer(qos uint8, id uint16, reason mqttwire.Reason) {
	switch {
	case qos == 0:
	case len(c.answers) > 0:
		c.answers = append(c.answers, &answer{client: c, qos: qos, id: id, reason: reason})
	default:
		c.sendAnswer(qos, id, reason)
	}
}

func (c *client) sendAnswer(qos uint8, id uint16, reason mqttwire.Reason) {
	p := mqttwire.Packet{Type: mqttwire.PUBREC, ID: id, Reason: reason}
	if qos == 1 {
		p.Type = mqttwire.PUBACK
	}
	c.session.Send(&p)
}
