package testcluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"weir/model/jsapi"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// Message is a set of kinds of messages between clients and servers. weirtest.Message explains it.
type Message uint8

// The kinds of messages.
const (
	Request Message = 1 << iota
	Answer
	Delivery
	Ack
)

// String returns the kinds in words.
func (m Message) String() string { return strings.ToLower(strings.Join(m.constants(), " or ")) }

// constants returns the names of the kinds in Go.
func (m Message) constants() (names []string) {
	for bit, name := range []string{"Request", "Answer", "Delivery", "Ack"} {
		if m&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// message describes an operation of NATS or a packet of MQTT. It is zero for those at which no fault can be aimed.
type message struct {
	kind    Message
	subject string // for an answer, that of its request; for an ack, the stream
	name    string // as in "the ack of JOBS 3"

	operation Operation
	awaited   bool // its sender waits for an answer
}

// subjectKey is equal for messages that Aim.NewSubject does not tell apart.
type subjectKey struct {
	kind    Message
	subject string
}

func (m message) subjectKey() subjectKey {
	tokens := strings.FieldsFunc(m.subject, func(r rune) bool { return r == '.' || r == '/' })
	for i, token := range tokens {
		if strings.ContainsAny(token, "0123456789") {
			tokens[i] = "*"
		}
	}
	return subjectKey{m.kind, strings.Join(tokens, ".")}
}

// conversation describes the messages of one connection. It remembers requests, because an answer does not say what it answers.
type conversation struct {
	unanswered map[string]message // by reply subject, or by the direction and ID of an MQTT packet
	newest     string             // the key of the client's last request
	aliases    map[uint32]string  // the topics of an MQTT client, by their aliases
}

// UnansweredMax is the number of messages above which a conversation is forgotten. A request may never be answered, or be answered on
// another connection. MQTT has too few packet IDs to exceed this number.
const UnansweredMax = 1 << 17

// expect remembers a message until its answer comes.
func (v *conversation) expect(key string, m message) {
	if v.unanswered == nil {
		v.unanswered = map[string]message{}
	}
	v.unanswered[key] = m
	if m.kind != Delivery {
		v.newest = key
	}
}

// answered forgets and returns the message that waits for an answer under a key.
func (v *conversation) answered(key string) (m message, ok bool) {
	m, ok = v.unanswered[key]
	delete(v.unanswered, key)
	return m, ok
}

// fromClient describes an operation of a NATS client. shown is the part of its payload that the timeline may show.
func (v *conversation) fromClient(op *wire.Op, shown []byte) (m message) {
	if op.Kind != wire.KindPub {
		return message{}
	}

	subject := string(op.Subject)
	acked, isAck := jsapi.ParseAckReply(subject)
	switch {
	case strings.HasPrefix(subject, "$JS.API.CONSUMER.MSG.NEXT."), strings.HasPrefix(subject, "$JS.FC."):
		return message{}
	case isAck:
		m = message{kind: Ack, subject: acked.Stream, name: fmt.Sprintf("the %s of %s %d", ackName(shown), acked.Stream, acked.StreamSeq)}
	case strings.HasPrefix(subject, "_INBOX."):
		m = message{kind: Answer, subject: "_INBOX", name: "the client's reply " + excerpt(shown)}
	case strings.HasPrefix(subject, "$JS.API."):
		m = message{kind: Request, subject: subject, name: "the request " + subject}
	default:
		m = publishOf(shown, subject)
	}

	m.operation = operationOf(natsMessage{subject: subject, header: op.Header, payload: op.Payload})
	if request, isReply := v.answered(replyOwed + subject); isReply {
		m.operation = Operation{Verb: "reply", Subject: request.subject}
	}
	if m.awaited = len(op.Reply) > 0; m.awaited {
		v.expect(string(op.Reply), m)
	}
	return m
}

// replyOwed begins the keys of the requests that a client has received. No subject has a blank.
const replyOwed = "reply "

func ackName(body []byte) string {
	switch {
	case bytes.HasPrefix(body, []byte("-NAK")):
		return "nak"
	case bytes.HasPrefix(body, []byte("+TERM")):
		return "term"
	case bytes.HasPrefix(body, []byte("+WPI")):
		return "progress report"
	}
	return "ack"
}

func publishOf(payload []byte, subject string) message {
	return message{kind: Request, subject: subject, name: fmt.Sprintf("the publish of %s to %s", excerpt(payload), subject)}
}

// excerpt quotes the beginning of a payload.
func excerpt(payload []byte) string {
	const shown = 32
	if len(payload) > shown {
		return fmt.Sprintf("%q...", payload[:shown])
	}
	return fmt.Sprintf("%q", payload)
}

// toClient describes the first operation in the output for a NATS client, and returns its length.
func (v *conversation) toClient(data []byte) (_ message, size int) {
	size = firstOpLen(data)
	m, ok := parseMessage(data[:size])
	if !ok {
		return message{}, size
	}

	subject := m.subject
	if stored, ok := jsapi.ParseAckReply(m.reply); ok {
		return message{
			kind: Delivery, subject: subject, name: fmt.Sprintf("the delivery of %s %d", stored.Stream, stored.StreamSeq),
			operation: Operation{Verb: "receive", Subject: stored.Stream + "." + stored.Consumer},
		}, size
	}
	if request, ok := v.answered(subject); ok {
		return message{kind: Answer, subject: request.subject, name: "the answer to " + request.name, operation: request.operation}, size
	}
	if m.status() != "" {
		return message{}, size
	}

	delivery := deliveryOn(subject)
	if isInbox(subject) { // a further answer, or one to a request of an earlier connection
		delivery.operation = Operation{}
	}
	if m.reply != "" {
		v.expect(replyOwed+m.reply, delivery)
	}
	return delivery, size
}

func deliveryOn(subject string) message {
	return message{kind: Delivery, subject: subject, name: "a delivery on " + subject, operation: Operation{Verb: "receive", Subject: subject}}
}

// topicOf returns the topic of a client's PUBLISH, and remembers its alias.
func (v *conversation) topicOf(p *mqttwire.Packet) string {
	alias, aliased := p.Properties.Int(mqttwire.TopicAlias)
	if !aliased {
		return string(p.Topic)
	}
	if v.aliases == nil {
		v.aliases = map[uint32]string{}
	}
	if len(p.Topic) > 0 {
		v.aliases[alias] = string(p.Topic)
	}
	return v.aliases[alias]
}

// fromMQTTClient describes a packet of an MQTT client.
func (v *conversation) fromMQTTClient(p *mqttwire.Packet) message {
	switch p.Type {
	case mqttwire.PUBLISH:
		m := publishOf(p.Payload, string(p.Topic))
		m.operation = Operation{Verb: "publish", Subject: v.topicOf(p)}
		if m.awaited = p.QoS > 0; m.awaited {
			v.expect(packetKey(Request, p.ID), m)
		}
		return m
	case mqttwire.PUBREL:
		return v.followUp(Request, p.Type, packetKey(Request, p.ID))
	case mqttwire.PUBACK, mqttwire.PUBREC, mqttwire.PUBCOMP:
		return v.followUp(Ack, p.Type, packetKey(Delivery, p.ID))
	}
	return message{}
}

// toMQTTClient describes the first packet in the output for an MQTT client, and returns its length. It reads only the fields that all
// versions of MQTT share, so that it can begin in the middle of a connection, which a mqttwire.Parser cannot. The output of a
// server always consists of whole packets.
func (v *conversation) toMQTTClient(data []byte) (m message, size int) {
	length, n := binary.Uvarint(data[1:])
	size = 1 + n + int(length)
	body := data[1+n : size]

	switch packet := mqttwire.Type(data[0] >> 4); packet {
	case mqttwire.PUBLISH:
		topicEnd := 2 + int(binary.BigEndian.Uint16(body))
		topic := string(body[2:topicEnd])
		m = deliveryOn(topic)
		if qos := data[0] >> 1 & 3; qos > 0 {
			v.expect(packetKey(Delivery, binary.BigEndian.Uint16(body[topicEnd:])), m)
		}
	case mqttwire.PUBREL:
		m = v.followUp(Answer, packet, packetKey(Delivery, binary.BigEndian.Uint16(body)))
	case mqttwire.PUBACK, mqttwire.PUBREC, mqttwire.PUBCOMP:
		m = v.followUp(Answer, packet, packetKey(Request, binary.BigEndian.Uint16(body)))
	}
	return m, size
}

// packetKey identifies a PUBLISH of the client (Request) or of the server (Delivery). Each side chooses its own IDs.
func packetKey(kind Message, id uint16) string { return fmt.Sprintf("%v %d", kind, id) }

// followUp describes one of the packets that follow a PUBLISH with QoS 1 or 2.
func (v *conversation) followUp(kind Message, packet mqttwire.Type, key string) message {
	publish, known := v.unanswered[key]
	if !known {
		publish.name = "an earlier message"
	}
	if packet == mqttwire.PUBACK || packet == mqttwire.PUBCOMP {
		delete(v.unanswered, key)
	}
	m := message{kind: kind, subject: publish.subject, name: fmt.Sprintf("the %v for %s", packet, publish.name)}
	// PUBREL and PUBCOMP concern only the client's library, so they belong to no operation.
	if packet == mqttwire.PUBACK || packet == mqttwire.PUBREC {
		if m.operation = publish.operation; kind == Ack && known {
			m.operation.Verb = "ack"
		}
	}
	return m
}
