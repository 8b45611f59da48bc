package deployments

import (
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/transport/mqttwire"
)

// sender is an MQTT publisher that speaks the protocol itself. The ledger has to know which PUBACK has really come, and how often a message
// was sent. Paho cannot say: at a reconnect it reports success without a PUBACK, and repeats a publish at QoS 2 that is complete.
type sender struct {
	run *run
	// first is the first message of its step.
	first   *message
	version mqttwire.Version
	// conn is nil while it is not connected. answers has the packets of that connection, and is closed when the connection ends.
	conn    net.Conn
	answers chan mqttwire.Packet
}

// sendsMax is how often a sender tries one message. A full stream refuses it each time.
const sendsMax = 3

// send publishes messages in the background, each when the one before is complete.
func (r *run) send(s step) {
	batch := r.compose(s)
	p := &sender{run: r, first: batch[0], version: mqttwire.V311}
	if s.has("mqtt5") {
		p.version = mqttwire.V5
	}
	switch {
	case s.has("post"):
		r.post(batch)
	case r.site(p.first.site).has("no_mqtt"):
	case s.has("will"):
		p.leaveWill()
	case p.connect(nil):
		r.tasks.Go(func() {
			for _, m := range batch {
				if !p.publish(m) {
					return
				}
				time.Sleep(s.duration("every") + time.Millisecond)
			}
		})
	}
}

// connect logs in with a persistent session, or with a will and a clean one. It waits for a server that is down.
func (p *sender) connect(will *mqttwire.Will) bool {
	c, m := p.run.cluster(p.first.site), p.first
	login := &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{
		Version: p.version, ClientID: fmt.Append(nil, "sender", m.id), Username: []byte(m.user), Password: []byte(password),
		Will: will, CleanStart: will != nil,
	}}
	if p.version == mqttwire.V5 && will == nil {
		login.Properties = login.Properties.AppendInt(mqttwire.SessionExpiryInterval, uint32(sessionExpiry.Seconds()))
	}
	for range attemptsMax {
		if conn, err := c.MQTTDialer()(c.MQTTAddress(m.server)); err == nil {
			p.conn, p.answers = conn, make(chan mqttwire.Packet, 16)
			p.run.t.Cleanup(func() { _ = conn.Close() })
			go p.read(conn, p.answers)
			if will != nil {
				p.run.depart(m) // a server can publish the will although its CONNACK is lost
			}
			if answer, ok := p.exchange(login, mqttwire.CONNACK); ok && answer.Reason == mqttwire.Success {
				p.run.record(func() { m.connection.set(true) })
				return true
			}
			p.hangUp()
		}
		time.Sleep(4 * retryWait)
	}
	return false
}

func (p *sender) read(conn net.Conn, answers chan<- mqttwire.Packet) {
	defer close(answers)
	readPackets(conn, p.version, answers)
	p.run.record(func() { p.first.connection.set(false) })
}

// readPackets passes on what a server sends, until the connection ends.
func readPackets(conn net.Conn, version mqttwire.Version, to chan<- mqttwire.Packet) {
	parser, buffer := mqttwire.NewClientParser(version, mqttwire.Limits{}), make([]byte, 512)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		for data := buffer[:n]; len(data) > 0; {
			packets, used, failure := parser.Feed(data, nil)
			if failure != nil {
				return
			}
			for i := range packets {
				to <- packets[i].Clone()
			}
			data = data[used:]
		}
	}
}

func (p *sender) hangUp() {
	if p.conn != nil {
		_ = p.conn.Close() // it has no use any more
		for range p.answers {
		}
		p.conn = nil
	}
}

func (p *sender) write(packet *mqttwire.Packet) bool { return writePacket(p.conn, p.version, packet) }

func writePacket(conn net.Conn, version mqttwire.Version, packet *mqttwire.Packet) bool {
	_ = conn.SetWriteDeadline(time.Now().Add(mqttTimeout)) // it fails only if the write does
	_, err := conn.Write(mqttwire.Append(nil, version, packet))
	return err == nil
}

// exchange sends a packet and waits for its answer. Without that answer, it ends the connection.
func (p *sender) exchange(packet *mqttwire.Packet, want mqttwire.Type) (answer mqttwire.Packet, ok bool) {
	if p.write(packet) {
		select {
		case answer = <-p.answers:
		case <-time.After(mqttTimeout):
		}
	}
	if ok = answer.Type == want && answer.ID == packet.ID; !ok {
		p.hangUp()
	}
	return answer, ok
}

// insist is exchange with a new connection after each failure. It calls sending before each attempt.
func (p *sender) insist(packet *mqttwire.Packet, want mqttwire.Type, sending func()) (answer mqttwire.Packet, ok bool) {
	for attempt := 0; attempt < sendsMax && (p.conn != nil || p.connect(nil)); attempt++ {
		sending()
		if answer, ok = p.exchange(packet, want); ok {
			break
		}
		packet.Dup = packet.Type == mqttwire.PUBLISH
		time.Sleep(retryWait)
	}
	return answer, ok
}

// publish reports whether the sender can go on with the next message.
func (p *sender) publish(m *message) bool {
	r, qos := p.run, uint8(m.number("qos"))
	packet := &mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: qos, Retain: m.has("retain"), Payload: m.payload()}
	if m.expires() {
		packet.Properties = packet.Properties.AppendInt(mqttwire.MessageExpiryInterval, uint32(expiry.Seconds()))
	}
	depart := func() { packet.Topic = []byte(toTopic(r.depart(m))) }
	if qos == 0 {
		if p.conn == nil && !p.connect(nil) {
			return false
		}
		if depart(); !p.write(packet) {
			p.hangUp()
		}
		return true
	}

	packet.ID = uint16(m.position())
	answer, ok := p.insist(packet, []mqttwire.Type{mqttwire.PUBACK, mqttwire.PUBREC}[qos-1], depart)
	if !ok || answer.Reason.Failed() {
		r.record(func() { m.refusal = answer.Reason.String() })
		return ok
	}
	r.record(func() { m.confirmed = time.Now() })
	if qos == 2 {
		_, ok = p.insist(&mqttwire.Packet{Type: mqttwire.PUBREL, ID: packet.ID}, mqttwire.PUBCOMP, func() {})
	}
	return ok
}

// leaveWill connects with a will, and breaks the connection. The will counts as acknowledged with the CONNACK.
func (p *sender) leaveWill() {
	m := p.first
	will := &mqttwire.Will{QoS: 1, Retain: m.has("retain"), Topic: []byte(toTopic(m.subject)), Payload: m.payload()}
	if p.connect(will) {
		p.hangUp()
		p.run.record(func() { m.confirmed, m.connection.down = time.Now(), nil }) // this break is no outage
	}
}

// malformedExpiry is how Nats-TTL would write the lifetime. A server may refuse it, but must not take it for no lifetime at all.
const malformedExpiry = "2s"

// post publishes messages for MQTT sessions through nats.go, each when the one before has its answer.
func (r *run) post(batch []*message) {
	nc, prefix := r.connect(batch[0].client, "poster", r.follow(batch[0].connection)...), "$MQTT.msgs."
	if batch[0].has("retain") {
		prefix = "$MQTT.rmsgs."
	}
	r.posts.Add(1)
	r.tasks.Go(func() {
		defer r.posts.Done()
		for _, m := range batch {
			out := &nats.Msg{Subject: prefix + r.depart(m), Data: m.payload(), Header: nats.Header{}}
			if m.has("expiry") {
				out.Header.Set("Nmqtt-Expiry", m.text("expiry"))
			}
			answer, err := nc.RequestMsg(out, requestTimeout)
			if err != nil {
				return
			}
			r.record(func() {
				if m.lastSent = time.Now(); strings.Contains(string(answer.Data), `"error"`) {
					m.refusal = string(answer.Data)
				} else {
					m.confirmed = time.Now()
				}
			})
			time.Sleep(m.duration("every") + time.Millisecond)
		}
	})
}
