package mqttspec

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	. "weir/transport/mqttwire"
)

// client sends exactly what a check tells it to. All that it receives passes the strict parser, which fails the check on any packet that a
// server must not send.
type client struct {
	*scene
	sock    net.Conn
	parser  *Parser
	inbox   []Packet
	ended   bool
	lastID  uint16
	connack Packet
}

func (s *scene) dial() *client {
	s.Helper()
	sock, err := s.open()
	s.require(err == nil, "dial: %v", err)
	s.Cleanup(func() { sock.Close() })
	return &client{scene: s, sock: sock, parser: NewClientParser(s.version, Limits{})}
}

// option changes a packet that is about to be sent.
type option func(*Packet)

func number(id PropertyID, value uint32) option {
	return func(p *Packet) { p.Properties = p.Properties.AppendInt(id, value) }
}

func text(id PropertyID, value string) option {
	return func(p *Packet) { p.Properties = p.Properties.AppendBytes(id, []byte(value)) }
}

func user(name, value string) option {
	return func(p *Packet) { p.Properties = p.Properties.AppendUser([]byte(name), []byte(value)) }
}

// lasting resumes a session and keeps it for so many seconds, or in 3.1.1 for ever.
func lasting(seconds uint32) option {
	return func(p *Packet) {
		p.Connect.CleanStart = false
		number(SessionExpiryInterval, seconds)(p)
	}
}

var durable = lasting(3600)

func keepAlive(seconds uint16) option { return func(p *Packet) { p.Connect.KeepAlive = seconds } }

// will leaves the message "gone" for the topic "will". The options are those of a PUBLISH.
func will(qos uint8, options ...option) option {
	m := message("will", "gone", qos, options...)
	return func(p *Packet) {
		p.Connect.Will = &Will{QoS: qos, Retain: m.Retain, Topic: m.Topic, Payload: m.Payload, Properties: m.Properties}
	}
}

func retain(p *Packet)    { p.Retain = true }
func duplicate(p *Packet) { p.Dup = true }

func withID(id uint16) option { return func(p *Packet) { p.ID = id } }

func noLocal(p *Packet)           { p.Filters[0].NoLocal = true }
func retainAsPublished(p *Packet) { p.Filters[0].RetainAsPublished = true }

func handling(h RetainHandling) option { return func(p *Packet) { p.Filters[0].RetainHandling = h } }

func and(filter string, qos uint8) option {
	return func(p *Packet) { p.Filters = append(p.Filters, Filter{Topic: []byte(filter), QoS: qos}) }
}

func build(p Packet, options []option) Packet {
	for _, o := range options {
		o(&p)
	}
	return p
}

func hello(id string, options ...option) Packet {
	return build(Packet{Type: CONNECT, Connect: &Connect{ClientID: []byte(id), CleanStart: true}}, options)
}

func message(topic, payload string, qos uint8, options ...option) Packet {
	return build(Packet{Type: PUBLISH, Topic: []byte(topic), Payload: []byte(payload), QoS: qos}, options)
}

// connect returns a client that has been accepted, without a session unless it is resume that asks.
func (s *scene) connect(id string, options ...option) *client {
	s.Helper()
	return s.accepted(false, hello(id, options...))
}

// resume returns a durable client whose session the server still has.
func (s *scene) resume(id string, options ...option) *client {
	s.Helper()
	return s.accepted(true, hello(id, append(options, durable)...))
}

func (s *scene) accepted(present bool, connect Packet) *client {
	s.Helper()
	c := s.dial()
	c.send(connect)
	c.connack = c.expect(CONNACK)
	s.require(c.connack.Reason == Success && c.connack.SessionPresent == present, "CONNACK says %v and session present %v",
		c.connack.Reason, c.connack.SessionPresent)
	return c
}

// listener returns a new client that has subscribed.
func (s *scene) listener(id, filter string, qos uint8, options ...option) *client {
	s.Helper()
	c := s.connect(id, options...)
	c.subscribe(filter, qos)
	return c
}

func (c *client) send(packets ...Packet) {
	var stream []byte
	for i := range packets {
		stream = Append(stream, c.version, &packets[i])
	}
	c.write(string(stream))
}

// write ignores errors: a server may close the connection before it has read everything, and the next read shows that.
func (c *client) write(bytes string) { c.sock.Write([]byte(bytes)) }

// read adds what arrives within the time to the inbox. It reports false if nothing does, or the connection has ended.
func (c *client) read(within time.Duration) bool {
	c.Helper()
	buffer := make([]byte, 4096)
	c.sock.SetReadDeadline(time.Now().Add(within))
	n, err := c.sock.Read(buffer)
	c.ended = err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	for data := buffer[:n]; len(data) > 0; {
		packets, used, failure := c.parser.Feed(data, nil)
		c.require(failure == nil, "the server breaks the protocol: %v", failure)
		for i := range packets {
			c.inbox = append(c.inbox, packets[i].Clone())
		}
		data = data[used:]
	}
	return err == nil
}

// expect takes the next packet of the type. Packets of other types stay in the inbox.
func (c *client) expect(t Type) Packet {
	c.Helper()
	for {
		if i := slices.IndexFunc(c.inbox, func(p Packet) bool { return p.Type == t }); i >= 0 {
			p := c.inbox[i]
			c.inbox = slices.Delete(c.inbox, i, i+1)
			return p
		}
		if !c.read(patience) {
			c.Fatalf("no %v; closed: %v; instead: %v", t, c.ended, showAll(c.inbox))
		}
	}
}

// expectID takes the next packet of the type, which must have the id and report no failure.
func (c *client) expectID(t Type, id uint16) Packet {
	c.Helper()
	p := c.expect(t)
	c.require(p.ID == id && !p.Reason.Failed(), "%v for %d says %v, want a success for %d", t, p.ID, p.Reason, id)
	return p
}

// drain reads until nothing more comes.
func (c *client) drain() {
	c.Helper()
	for c.read(moment) {
	}
}

// quiet checks that the connection is open and that nothing else comes.
func (c *client) quiet() {
	c.Helper()
	c.drain()
	c.require(len(c.inbox) == 0 && !c.ended, "want silence; closed: %v; got %v", c.ended, showAll(c.inbox))
}

// closed checks that the server closes the connection, in version 5 after a packet with one of the reasons, if there are any.
func (c *client) closed(reasons ...Reason) {
	c.Helper()
	for c.read(patience) {
	}
	c.require(c.ended, "the connection stays open; got %v", showAll(c.inbox))
	if len(c.inbox) == 0 {
		c.require(c.version == V311 || !c.explains || len(reasons) == 0, "closed without a reason, want one of %v", reasons)
		return
	}
	last := c.inbox[0]
	// DISCONNECT may only follow an accepting CONNACK, and 3.1.1 has no reason for a violation.
	farewell := last.Type == DISCONNECT || last.Type == CONNACK && (c.version == V5 || slices.Contains(reasons, last.Reason))
	c.require(len(c.inbox) == 1 && farewell && last.Reason.Failed() && (slices.Contains(reasons, last.Reason) || !c.explains),
		"closed after %v, want one of %v", showAll(c.inbox), reasons)
}

// drop closes the socket without DISCONNECT.
func (c *client) drop() {
	c.sock.Close()
	c.pass(moment)
}

func (c *client) disconnect(options ...option) {
	c.send(build(Packet{Type: DISCONNECT}, options))
	c.drop()
}

func (c *client) ping() {
	c.Helper()
	c.send(Packet{Type: PINGREQ})
	c.expect(PINGRESP)
}

func (c *client) nextID() uint16 {
	c.lastID++
	return c.lastID
}

// ask sends a SUBSCRIBE or UNSUBSCRIBE and returns the reason codes of the answer.
func (c *client) ask(t Type, filter string, qos uint8, options ...option) []Reason {
	c.Helper()
	p := build(Packet{Type: t, ID: c.nextID(), Filters: []Filter{{Topic: []byte(filter), QoS: qos}}}, options)
	c.send(p)
	return c.expectID(t+1, p.ID).Reasons
}

func (c *client) subscribe(filter string, qos uint8, options ...option) {
	c.Helper()
	reasons := c.ask(SUBSCRIBE, filter, qos, options...)
	c.require(slices.Equal(reasons, []Reason{Reason(qos)}), "%q at QoS %d: %v", filter, qos, reasons)
}

// publish sends a message and completes its exchange.
func (c *client) publish(topic, payload string, qos uint8, options ...option) {
	c.Helper()
	p := message(topic, payload, qos, append([]option{withID(c.nextID())}, options...)...)
	c.send(p)
	switch qos {
	case 0:
		c.pass(moment)
	case 1:
		c.expectID(PUBACK, p.ID)
	case 2:
		c.expectID(PUBREC, p.ID)
		c.release(p.ID)
	}
}

func (c *client) release(id uint16) {
	c.Helper()
	c.send(Packet{Type: PUBREL, ID: id})
	c.expectID(PUBCOMP, id)
}

// peek takes the next message without acknowledging it. want is as show formats it.
func (c *client) peek(want string) Packet {
	c.Helper()
	p := c.expect(PUBLISH)
	c.require(show(p) == want, "got %q, want %q", show(p), want)
	return p
}

// receive is peek and acknowledge.
func (c *client) receive(want string) Packet {
	c.Helper()
	p := c.peek(want)
	c.acknowledge(p)
	return p
}

func (c *client) acknowledge(p Packet) {
	c.Helper()
	switch p.QoS {
	case 1:
		c.send(Packet{Type: PUBACK, ID: p.ID})
	case 2:
		c.send(Packet{Type: PUBREC, ID: p.ID})
		c.expectID(PUBREL, p.ID)
		c.send(Packet{Type: PUBCOMP, ID: p.ID})
	}
}

// collect acknowledges and returns all messages that come.
func (c *client) collect() (messages []Packet) {
	c.Helper()
	for c.drain(); len(c.inbox) > 0; c.drain() {
		for len(c.inbox) > 0 {
			p := c.expect(PUBLISH)
			c.acknowledge(p)
			messages = append(messages, p)
		}
	}
	return messages
}

// receiveAll checks that exactly these messages come, in any order.
func (c *client) receiveAll(want ...string) {
	c.Helper()
	got := showAll(c.collect())
	slices.Sort(got)
	c.require(slices.Equal(got, slices.Sorted(slices.Values(want))), "got %q, want %q", got, want)
}

// show formats a message as "topic=payload qos1 retain dup".
func show(p Packet) string {
	if p.Type != PUBLISH {
		return fmt.Sprintf("%v %d %v", p.Type, p.ID, p.Reason)
	}
	shown := fmt.Sprintf("%s=%s qos%d", p.Topic, p.Payload, p.QoS)
	if p.Retain {
		shown += " retain"
	}
	if p.Dup {
		shown += " dup"
	}
	return shown
}

func showAll(packets []Packet) (shown []string) {
	for _, p := range packets {
		shown = append(shown, show(p))
	}
	return shown
}
