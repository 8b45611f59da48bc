package mqtt

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/mapping"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// A message that has to be acknowledged or retained goes through the log, which hands it to the MQTT sessions. NATS subscribers and streams
// get it once that is confirmed, so they see no duplicate at QoS 2, and nothing from a connection that has lost its session. Other messages
// are routed as core NATS, after what the client has sent before.

// publisher is the state of a client for the messages that it sends.
type publisher struct {
	aliases map[uint32][]byte
	// unanswered counts the publishes at QoS 1 without a PUBACK, and unreleased has the packet ids of those at QoS 2 without a PUBCOMP.
	// They are kept for version 5 only.
	unanswered int
	unreleased map[uint16]struct{}
	// logged are the subjects that have gone through the log. Their later messages follow, since core NATS would overtake the queues.
	logged *subjectSet
	held   []heldMessage
	// answers are the acknowledgements that wait for a stream, or behind one that does.
	answers []*answer
	// uncaptured is set once a stream has not stored a message that the client will send again. Later ones must not get there first.
	uncaptured bool
	// denied is set once a violation of permissions has been logged.
	denied bool
}

// heldMessage is what remains to be done for a PUBLISH that needs no operation, once the operation after is confirmed.
type heldMessage struct {
	after uint64
	// message is routed unless its subject is empty. If it has a QoS, it is answered with id and reason.
	message mqtt.Message
	id      uint16
	reason  mqttwire.Reason
}

func (h *heldMessage) bytes() int {
	return len(h.message.Subject) + len(h.message.Header) + len(h.message.Payload)
}

// publish handles PUBLISH.
func (c *client) publish(p *mqttwire.Packet) {
	topic := p.Topic
	if c.v5() {
		topic = c.checkVersion5(p)
	}
	if c.phase == closed {
		return
	}
	m, permitted := c.admit(p, topic)
	c.session.Received(len(m.Header) + len(p.Payload))
	switch {
	case c.phase == closed:
	case !permitted:
		c.inOrder(heldMessage{message: mqtt.Message{QoS: p.QoS}, id: p.ID, reason: mqttwire.NotAuthorized})
	case len(m.Subject) == 0 || m.QoS == 0 && !m.Retain && !c.logged.has(m.Subject):
		c.inOrder(heldMessage{message: m, id: p.ID})
	default:
		if c.logged == nil {
			c.logged = &subjectSet{}
		}
		c.logged.add(m.Subject)
		op := mqtt.Op{Kind: mqtt.Publish, PacketID: p.ID, Message: m, CloseIfRefused: m.QoS > 0 && !c.v5()}
		if m.QoS == 2 {
			op.Checksum = checksum(topic, p.Payload)
		}
		c.link.submit(c, &op, true)
		c.barrier = c.link.last()
	}
}

// checksum returns mqtt.Op.Checksum. It is part of the rules, since all servers must compute the same.
func checksum(topic, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(topic, castagnoli)+uint32(len(topic)), castagnoli, payload)
}

// checkVersion5 holds a PUBLISH to the limits that CONNACK has announced, and returns its topic. It closes a client that exceeds one.
func (c *client) checkVersion5(p *mqttwire.Packet) (topic []byte) {
	switch p.QoS {
	case 1:
		c.unanswered++
	case 2:
		if c.unreleased == nil {
			c.unreleased = map[uint16]struct{}{}
		}
		c.unreleased[p.ID] = struct{}{}
	}
	alias, aliased := p.Properties.Int(mqttwire.TopicAlias)
	switch {
	case c.unanswered+len(c.unreleased) > ReceiveMax:
		c.violation(mqttwire.ReceiveMaximumExceeded, "more publishes are unacknowledged than the receive maximum allows")
	case c.receiveBytesMax > 0 && mqttwire.Size(mqttwire.V5, p) > c.receiveBytesMax:
		c.close(mqttwire.PacketTooLarge, wire.MaxPayloadExceeded, nil)
	case alias > TopicAliasMax:
		c.violation(mqttwire.TopicAliasInvalid, "a topic alias exceeds the maximum")
	case aliased && len(p.Topic) > 0:
		if c.aliases == nil {
			c.aliases = map[uint32][]byte{}
		}
		c.aliases[alias] = append(c.aliases[alias][:0], p.Topic...)
	case aliased && c.aliases[alias] == nil:
		c.violation(mqttwire.ProtocolError, "a topic alias has not been set")
	case aliased:
		return c.aliases[alias]
	}
	return p.Topic
}

// admit translates a message and checks it. The result is valid until the next call, and has no subject if a mapping drops the message. A
// message that is invalid closes the client.
func (c *client) admit(p *mqttwire.Packet, topic []byte) (m mqtt.Message, permitted bool) {
	s := c.service
	s.subject = mapping.AppendSubject(s.subject[:0], topic)
	s.header = mapping.AppendHeader(s.header[:0], p.QoS, p.Properties)
	response, _ := mapping.Request(s.header)
	switch most := c.session.PayloadBytesMax(); {
	case p.QoS == 2 && s.settings().RejectQoS2:
		c.close(mqttwire.QoSNotSupported, wire.ProtocolViolation, errors.New("QoS 2 is turned off by reject_qos2_publish"))
		return m, false
	case len(s.subject) > mapping.SubjectBytesMax || len(response) > mapping.SubjectBytesMax:
		c.violation(mqttwire.TopicNameInvalid, "a topic is too long")
		return m, false
	case most >= 0 && len(s.header)+len(p.Payload) > most:
		c.close(mqttwire.PacketTooLarge, wire.MaxPayloadExceeded, nil)
		return m, false
	}
	to, hdr, permitted := c.session.Admit(s.subject, response, s.header, p.Payload)
	if !permitted || len(to) > 0 && !subject.Storable(to) || isReserved(to) || isReserved(response) {
		c.logDenied("Publish", to)
		return m, false
	}
	expiry, _ := p.Properties.Int(mqttwire.MessageExpiryInterval)
	return mqtt.Message{Subject: to, Header: hdr, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Expiry: expiry}, true
}

func isReserved(to []byte) bool { return bytes.HasPrefix(to, []byte(reservedPrefix)) }

// logDenied logs the first violation of permissions on a connection, since a client of 3.1.1 is not told of most.
func (c *client) logDenied(what string, to []byte) {
	if !c.denied {
		c.denied = true
		c.service.Step.Log(event.Error, fmt.Sprintf("MQTT client %.256q of user %q - %s Violation - Subject %.256q",
			c.session.ClientID(), c.session.Session().Identity().User, what, to))
	}
}

// inOrder finishes a PUBLISH that needs no operation, as soon as it overtakes none.
func (c *client) inOrder(h heldMessage) {
	if c.barrier <= c.link.confirmed {
		c.finish(&h)
		return
	}
	h.after = c.barrier
	m := &h.message
	m.Subject, m.Header, m.Payload = bytes.Clone(m.Subject), bytes.Clone(m.Header), bytes.Clone(m.Payload)
	c.held = append(c.held, h)
	c.pending++
	c.pendingBytes += h.bytes()
}

// releaseHeld finishes the messages whose turn has come.
func (c *client) releaseHeld() {
	for len(c.held) > 0 && c.held[0].after <= c.link.confirmed {
		h := c.held[0]
		c.held = c.held[1:]
		c.pending--
		c.pendingBytes -= h.bytes()
		c.finish(&h)
	}
	if len(c.held) == 0 {
		c.held = nil
	}
}

func (c *client) finish(h *heldMessage) {
	if len(h.message.Subject) > 0 {
		c.route(&h.message, false)
	}
	c.answer(h.message.QoS, h.id, h.reason)
}

// route publishes a message as core NATS. logged says that the MQTT sessions and the capturing stream get it by other means.
func (c *client) route(m *mqtt.Message, logged bool) {
	c.link.core.Publish(m.Subject, subs.Message{
		From: c.id, Subject: m.Subject, Reply: c.replySubject(m.Header), Header: m.Header, Payload: m.Payload, Logged: logged,
	})
}

// published goes on with a message that has been through the log.
func (c *client) published(op *mqtt.Op, n *mqtt.Notice) {
	m := &op.Message
	if n.Outcome != mqtt.Refused {
		if n.Outcome != mqtt.Repeated {
			c.route(m, true)
		}
		c.capture(op, n.Token)
		return
	}
	c.service.Step.Reached(limits.MQTTState, c.link.account.Name())
	switch {
	case op.CloseIfRefused:
		c.owner = false
		c.close(mqttwire.QuotaExceeded, wire.SessionsUnavailable, errStateFull)
	case m.QoS == 0:
		c.route(m, false) // it is not kept, but those who listen get it
	default:
		c.answer(m.QoS, op.PacketID, mqttwire.QuotaExceeded)
	}
}
