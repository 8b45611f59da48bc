package lastvalue

import (
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
	"weir/transport/mqttwire"
)

// reading is a message or a will.
type reading struct {
	sensor         *sensor
	topic, payload string
	qos            uint8
	retain         bool
	// number is its position among the published ones, from 1, and at the time. A will has none while its connection lasts.
	number int
	at     time.Duration
}

// sensor publishes on topics of its own.
type sensor struct {
	run  *run
	site *sites.Site
	id   string
	conn *conn
	will *reading
	// unanswered counts its messages at QoS 1 and 2 that are not complete.
	unanswered int
}

// statusLevel ends the topic of a sensor's will, and of the first message of its next connection.
const statusLevel = "status"

func (r *run) newSensor(site *sites.Site, id string) *sensor {
	s := &sensor{run: r, site: site, id: id}
	s.connect()
	return s
}

func (s *sensor) connect() {
	w := s.draw(statusLevel)
	s.will = w
	s.conn = s.run.dial(s.site, &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{
		ClientID: []byte(s.id), CleanStart: true,
		Will: &mqttwire.Will{QoS: w.qos, Retain: w.retain, Topic: []byte(w.topic), Payload: []byte(w.payload)},
	}}, s.received)
}

// reconnect ends the connection in one of three ways, and announces the next.
func (s *sensor) reconnect() {
	// No order is promised between the messages of two connections.
	s.awaitAnswers()
	s.run.Sleep(2 * quietTime)

	s.conn.ending = true
	switch s.run.rand.Below(3) {
	case 0:
		s.conn.disconnect()
	case 1:
		s.site.Hangup(s.conn.link)
		s.run.record(s.will)
	default: // it is taken over
		s.run.record(s.will)
	}
	s.connect()
	s.publish(statusLevel)
}

func (s *sensor) draw(level string) *reading {
	r := s.run
	m := &reading{sensor: s, topic: s.id + "/" + level, qos: keyed.Pick[uint8](r.rand, 0, 0, 0, 1, 2), retain: r.rand.Chance(250)}
	m.payload = fmt.Sprintf("%s#%d (QoS %d, retain %v)", m.topic, len(r.byPayload), m.qos, m.retain)
	r.byPayload[m.payload] = m
	return m
}

func (r *run) record(m *reading) {
	r.readings = append(r.readings, m)
	m.number, m.at = len(r.readings), r.Now()
}

func (s *sensor) publish(level string) {
	m := s.draw(level)
	s.run.record(m)
	if m.qos > 0 {
		s.unanswered++
	}
	s.conn.send(&mqttwire.Packet{
		Type: mqttwire.PUBLISH, ID: uint16(m.number), QoS: m.qos, Retain: m.retain, Topic: []byte(m.topic), Payload: []byte(m.payload),
	})
}

func (s *sensor) received(c *conn, p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.PUBREC:
		c.send(&mqttwire.Packet{Type: mqttwire.PUBREL, ID: p.ID})
	case mqttwire.PUBACK, mqttwire.PUBCOMP:
		s.unanswered--
	}
}

func (s *sensor) awaitAnswers() {
	s.run.Expect("an acknowledgement for "+s.id, func() bool { return s.unanswered == 0 })
}
