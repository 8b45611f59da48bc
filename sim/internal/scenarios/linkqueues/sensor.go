package linkqueues

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// The topics of a sensor are SITE/SENSOR/KIND. These are the kinds.
const (
	readings = "reading"
	wills    = "will"
	// meters are captured at their own site, and by a stream that also has that site's stream as a source.
	meters = "meter"
	// secrets are denied on some links.
	secrets = "secret"
	// gossip is for clean sessions only, unless it is retained.
	gossip = "gossip"
)

// door is a retained topic that all sensors write, and that only the survey at the end of a round subscribes to.
const door = "door"

// sensorTopics returns filters for all topics but the door. A wider filter would also get the answers to NATS clients.
func (r *run) sensorTopics() (filters []string) {
	for _, p := range r.places {
		filters = append(filters, p.Name+"/+/+")
	}
	return filters
}

// message is a publish at QoS 1 or 2, or a will.
type message struct {
	sensor               *sensor
	round                *round
	topic, kind, payload string
	qos                  uint8
	retain               bool

	// number is its position among all messages, from 1. A will gets its number when its connection ends.
	number int
	// sent is the time of its first PUBLISH, or of the CONNECT of a will. acked is that of the answer to either, or 0.
	sent, acked time.Duration
	// ended is when the connection of a will ended.
	ended time.Duration
	// resends counts the times that it was sent again at QoS 1, each of which the server has to take for a new message.
	resends int
	// seen has the time at which a client has first learned that a site has the message.
	seen map[*place]time.Duration
}

func (m *message) origin() *place { return m.sensor.place }

// removes reports whether it only removes the retained message of its topic.
func (m *message) removes() bool { return m.payload == "" }

func (m *message) see(at *place, now time.Duration) {
	if _, found := m.seen[at]; !found {
		m.seen[at] = now
	}
}

// sensor publishes, and repeats on each connection what is not acknowledged. Each of its connections has a will.
type sensor struct {
	*device
	will *message
	// retainedQoS is that of all its retained messages. Otherwise, one that it resends at QoS 1 could replace a later one at QoS 2.
	retainedQoS uint8
	// flight has the messages whose exchange is not complete, in order. One at QoS 2 that is acked waits for its PUBCOMP.
	flight []*message
}

func (r *run) newSensor(p *place) {
	s := &sensor{retainedQoS: uint8(r.rand.Between(1, 2))}
	s.device = r.newDevice(p, fmt.Sprint("sensor", len(r.sensors)), lasting, s)
	r.sensors = append(r.sensors, s)
}

func (s *sensor) compose(kind string, qos uint8, retain bool) *message {
	r := s.run
	m := &message{sensor: s, round: r.round, kind: kind, qos: qos, retain: retain, sent: r.Now(), seen: map[*place]time.Duration{}}
	m.topic = s.place.Name + "/" + s.id + "/" + kind
	m.payload = fmt.Sprintf("%s#%d (QoS %d, retain %v)", m.topic, len(r.byPayload), qos, retain)
	r.byPayload[m.payload] = m
	return m
}

func (r *run) record(m *message) {
	r.messages, m.round.messages = append(r.messages, m), append(m.round.messages, m)
	m.number = len(r.messages)
}

// publish sends a new message, if the sensor is connected.
func (s *sensor) publish() {
	r := s.run.rand
	kind := keyed.Pick(r, readings, readings, readings, readings, readings, meters, meters, secrets, gossip, gossip, gossip, door)
	qos, retain, removes := uint8(r.Between(1, 2)), r.Chance(150) || kind == gossip && r.Chance(600), r.Chance(150)
	if !s.accepted {
		return
	}

	if retain = retain || kind == door; retain {
		qos = s.retainedQoS
	}
	m := s.compose(kind, qos, retain)
	switch {
	case kind == door:
		m.topic = door
	case kind == gossip && retain && removes:
		m.payload = ""
	}
	s.run.record(m)
	s.flight = append(s.flight, m)
	s.transmit(m, false)
}

// transmit sends the next packet of a message, whose number is its packet id.
func (s *sensor) transmit(m *message, again bool) {
	if m.acked != 0 {
		s.send(&mqttwire.Packet{Type: mqttwire.PUBREL, ID: uint16(m.number)})
		return
	}
	if again && m.qos == 1 {
		m.resends++
	}

	p := &mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(m.number), QoS: m.qos, Dup: again, Retain: m.retain, Topic: []byte(m.topic)}
	if !m.removes() {
		p.Payload = []byte(m.payload + s.run.padding)
	}
	s.send(p)
}

func (s *sensor) connecting(p *mqttwire.Packet) {
	s.will = s.compose(wills, uint8(1+s.dials%2), false)
	p.Connect.Will = &mqttwire.Will{QoS: s.will.qos, Topic: []byte(s.will.topic), Payload: []byte(s.will.payload)}
}

func (s *sensor) disconnected() {
	s.will.ended = s.run.Now()
	s.run.record(s.will)
}

func (s *sensor) received(p *mqttwire.Packet) {
	if p.Type == mqttwire.CONNACK {
		s.will.acked = s.run.Now()
		for _, m := range s.flight {
			s.transmit(m, true)
		}
		return
	}

	at := slices.IndexFunc(s.flight, func(m *message) bool { return uint16(m.number) == p.ID })
	if at < 0 {
		return // a DISCONNECT, which watch judges
	}
	m := s.flight[at]
	if m.acked == 0 {
		if p.Reason.Failed() {
			s.run.Fail("mqtt-refused", "the %s, which has room, refuses %s: %v", s.place.Name, m.payload, p.Reason)
		}
		m.acked = s.run.Now()
		m.see(s.place, m.acked)
	}

	if p.Type == mqttwire.PUBREC {
		s.transmit(m, false)
	} else {
		s.flight = slices.Delete(s.flight, at, at+1)
	}
}
