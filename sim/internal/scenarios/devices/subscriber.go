package devices

import (
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// subscriber has a durable session for all messages and wills. It acknowledges late, so that faults meet deliveries in flight.
type subscriber struct {
	*device
	qos        uint8
	window     uint32
	subscribed bool

	// unanswered are the deliveries of this connection for which it has sent nothing yet, and owed those of earlier ones that have not
	// come again. Both are in order.
	unanswered, owed []delivery
	// seen are all deliveries, answered those for which it has sent an answer, and unreleased the packet ids of those at QoS 2 that wait for PUBREL.
	seen       map[delivery]bool
	answered   map[delivery]bool
	unreleased map[uint16]bool
	// got are the messages that the application has, and newest the number of the last one of each topic and QoS.
	got    map[*message]bool
	newest map[flow]int
}

type delivery struct {
	*message
	id  uint16
	qos uint8
}

// flow is what the standard keeps in order.
type flow struct {
	topic string
	qos   uint8
}

// answerTime is the mean time that a subscriber takes for a delivery.
const answerTime = 40 * time.Millisecond

func newSubscriber(f *Fleet, name string, qos uint8) *subscriber {
	s := &subscriber{
		qos: qos, seen: map[delivery]bool{}, answered: map[delivery]bool{}, unreleased: map[uint16]bool{},
		got: map[*message]bool{}, newest: map[flow]int{},
	}
	s.device = newDevice(f, name, s)
	s.durable = true
	s.window = keyed.Pick[uint32](s.random, 1, 3, 100)
	s.connect()
	return s
}

func (s *subscriber) connecting(p *mqttwire.Packet) {
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, s.window)
}

func (s *subscriber) connected() {
	s.owed = slices.Concat(slices.DeleteFunc(s.unanswered, s.wasAnswered), s.owed)
	s.unanswered = nil
	if s.subscribed {
		return
	}
	p := &mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: s.nextID()}
	for _, filter := range []string{"data/+/+", capturedTopics + "#", willTopic} {
		p.Filters = append(p.Filters, mqttwire.Filter{Topic: []byte(filter), QoS: s.qos})
	}
	s.send(p)
}

func (s *subscriber) received(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.SUBACK:
		s.subscribed = !slices.ContainsFunc(p.Reasons, mqttwire.Reason.Failed)
		if !s.subscribed {
			s.drop()
		}
	case mqttwire.PUBREL:
		delete(s.unreleased, p.ID)
		s.send(&mqttwire.Packet{Type: mqttwire.PUBCOMP, ID: p.ID})
	case mqttwire.PUBLISH:
		s.delivered(p)
	default:
		s.fleet.expect(false, "mqtt-malformed", "subscriber %s got %v", s.id, p.Type)
	}
}

func (s *subscriber) delivered(p *mqttwire.Packet) {
	m := s.fleet.messages[string(p.Payload)]
	if m == nil || m.topic != string(p.Topic) || p.QoS != min(m.qos, s.qos) {
		s.fleet.expect(false, "mqtt-invented", "%s got %q on %s at QoS %d, which nobody sent like that", s.id, p.Payload, p.Topic, p.QoS)
		return
	}
	d := delivery{message: m, id: p.ID, qos: p.QoS}
	s.checkRedelivery(d, p.Dup)
	s.seen[d] = true
	if !s.unreleased[d.id] {
		s.consume(m)
	}
	if d.qos == 2 {
		s.unreleased[d.id] = true
	}
	s.unanswered = append(s.unanswered, d)
	s.later(time.Duration(s.random.Exp(int(answerTime))), s.answer)
}

// checkRedelivery checks that a connection begins with what the one before left open. Before that may come deliveries whose answer was lost.
func (s *subscriber) checkRedelivery(d delivery, dup bool) {
	s.fleet.expect(dup || !s.seen[d], "mqtt-packet-id", "%s got %s again as packet %d, without DUP", s.id, d.payload, d.id)
	switch {
	case len(s.owed) == 0:
	case s.owed[0] == d:
		s.owed = s.owed[1:]
	case !s.seen[d] || slices.Contains(s.owed, d):
		s.fleet.expect(false, "mqtt-packet-id", "%s has not acknowledged %s as packet %d, and its next connection brings %s as packet %d first",
			s.id, s.owed[0].payload, s.owed[0].id, d.payload, d.id)
		s.owed = nil
	}
}

// consume gives a message to the application.
func (s *subscriber) consume(m *message) {
	if s.got[m] {
		class := "mqtt-doubled"
		if m.topic == willTopic {
			class = "mqtt-will-twice"
		}
		s.fleet.expect(min(m.qos, s.qos) < 2, class, "%s got %s twice at QoS 2", s.id, m.payload)
		return
	}
	s.got[m] = true
	s.fleet.consumedAt = s.fleet.client.Now()
	if m.topic == willTopic {
		return // those of different connections have no order
	}
	f := flow{m.topic, m.qos}
	s.fleet.expect(m.number >= s.newest[f] || m.mayBeLate, "mqtt-order", "%s got %s after #%d of the same topic and QoS", s.id, m.payload, s.newest[f])
	s.newest[f] = max(s.newest[f], m.number)
}

// answer acknowledges the oldest delivery.
func (s *subscriber) answer() {
	d := s.unanswered[0]
	s.unanswered = s.unanswered[1:]
	s.answered[d] = true
	p := &mqttwire.Packet{Type: mqttwire.PUBACK, ID: d.id}
	if d.qos == 2 {
		p.Type = mqttwire.PUBREC
	}
	s.send(p)
}

// wasAnswered reports whether an answer to a delivery may have reached a server, so that it need not come again.
func (s *subscriber) wasAnswered(d delivery) bool { return s.answered[d] }

// missing returns the payloads of the messages that are due and have not come.
func (s *subscriber) missing() (payloads []string) {
	for _, m := range s.fleet.sent {
		if m.due && !s.got[m] {
			payloads = append(payloads, m.payload)
		}
	}
	return payloads
}

func (s *subscriber) complete() bool {
	return s.open && len(s.owed)+len(s.unanswered)+len(s.unreleased)+len(s.missing()) == 0
}

func (s *subscriber) judge() {
	missing := s.missing()
	s.fleet.expect(len(missing) == 0, "mqtt-lost", "%s never got %s", s.id, strings.Join(missing, ", "))
	s.fleet.expect(len(s.owed)+len(s.unreleased) == 0, "mqtt-packet-id", "%s waits for %d deliveries to come again, and for %d PUBRELs",
		s.id, len(s.owed), len(s.unreleased))
}
