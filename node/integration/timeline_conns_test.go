package integration

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// handlingTime is the time that a client needs for each message that it receives.
const handlingTime = 5 * time.Microsecond

// timedConn is a client's connection to a server of a timeline.
type timedConn struct {
	*timedServer
	id       ident.Conn
	up, down *timedLink
}

// open connects a client. The caller adds a receiver, and steps the server with the Opened.
func (s *timedServer) open(roundTrip time.Duration) timedConn {
	s.tl.conns++
	c := timedConn{timedServer: s, id: s.tl.conns, up: s.tl.newLink(roundTrip / 2), down: s.tl.newLink(roundTrip / 2)}
	c.down.gap = handlingTime
	s.rig.out[c.id] = &strings.Builder{}
	return c
}

// timedClient is a NATS client. Its methods return at once, and call back when the answer has arrived.
type timedClient struct {
	timedConn
	parser *wire.Parser
	// inbox is the subject for the messages of consumers, which go to onDelivery. Answers to requests use the subjects below it.
	inbox      string
	onDelivery func(ackSubject, body string)
	onAnswer   map[string]func() // by reply subject
	requests   int
}

func (s *timedServer) connectClient(user string, roundTrip time.Duration) *timedClient {
	c := &timedClient{
		timedConn: s.open(roundTrip),
		parser:    wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}),
		onAnswer:  map[string]func(){},
	}
	c.inbox = fmt.Sprint("_INBOX.", c.id)
	s.receivers[c.id] = c.receive
	s.step(event.Input{Kind: event.Opened, Conn: c.id, Text: "127.0.0.1:5000"})
	c.send(fmt.Sprintf(`CONNECT {"verbose":false,"headers":true,"no_responders":true,"user":%q}`+"\r\n", user))
	c.send("SUB " + c.inbox + " 1\r\nSUB " + c.inbox + ".* 2\r\n")
	return c
}

func (c *timedClient) send(text string) {
	c.up.carry(func() {
		ops, used, err := c.parser.Feed([]byte(text), nil)
		if err != nil || used != len(text) {
			c.tl.t.Fatalf("parse %q: %d bytes, %v", text, used, err)
		}
		c.step(event.Input{Kind: event.Ops, Conn: c.id, Ops: ops})
	})
}

func (c *timedClient) publish(to, reply, body string) {
	c.send(fmt.Sprintf("PUB %s %s %d\r\n%s\r\n", to, reply, len(body), body))
}

// request calls done when the request has succeeded. Any error fails the test, because a quick refusal would look like a gain.
func (c *timedClient) request(to, body string, done func()) {
	c.requests++
	reply := fmt.Sprint(c.inbox, ".", c.requests)
	c.onAnswer[reply] = done
	c.publish(to, reply, body)
}

// call runs the timeline until a request has succeeded.
func (c *timedClient) call(to, body string) {
	c.tl.finish(func(done func()) { c.request(to, body, done) })
}

func (c *timedClient) receive(output string) {
	for output != "" {
		var line string
		line, output, _ = strings.Cut(output, "\r\n")
		switch words := strings.Fields(line); words[0] {
		case "INFO":
		case "PING":
			c.send("PONG\r\n")
		case "MSG", "HMSG":
			size, _ := strconv.Atoi(words[len(words)-1])
			body := output[:size]
			output = output[size+len("\r\n"):]
			c.down.carry(func() { c.handle(words[1], words[3], body) })
		default:
			c.tl.t.Fatalf("a client gets %q", line)
		}
	}
}

func (c *timedClient) handle(subject, reply, body string) {
	hasStatus := strings.HasPrefix(body, "NATS/1.0 ")
	if hasStatus || strings.Contains(body, `"error"`) {
		c.tl.t.Fatalf("a client gets %q", body)
	}

	if done, isAnswer := c.onAnswer[subject]; isAnswer {
		delete(c.onAnswer, subject)
		done()
	} else {
		c.onDelivery(reply, body)
	}
}

// timedDevice is an MQTT client with a durable session. It acknowledges each message at once.
type timedDevice struct {
	timedConn
	parser    *mqttwire.Parser
	onMessage func(payload string)
	onAnswer  func()
	packetID  uint16
}

// connectDevice runs the timeline until the device is connected.
func (s *timedServer) connectDevice(roundTrip time.Duration) *timedDevice {
	d := &timedDevice{timedConn: s.open(roundTrip), parser: mqttwire.NewClientParser(mqttwire.V311, mqttwire.Limits{})}
	s.receivers[d.id] = d.receive
	s.step(event.Input{Kind: event.Opened, Conn: d.id, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	d.call(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: fmt.Append(nil, "device", d.id)}})
	return d
}

func (d *timedDevice) send(p mqttwire.Packet) {
	d.up.carry(func() { d.step(event.Input{Kind: event.Packets, Conn: d.id, Packets: []mqttwire.Packet{p}}) })
}

// request calls done when the last answer to a packet has arrived. A device has one request at a time.
func (d *timedDevice) request(p mqttwire.Packet, done func()) {
	d.packetID++
	p.ID = d.packetID
	d.onAnswer = done
	d.send(p)
}

// call runs the timeline until a packet is answered.
func (d *timedDevice) call(p mqttwire.Packet) {
	d.tl.finish(func(done func()) { d.request(p, done) })
}

func (d *timedDevice) receive(output string) {
	for unread := []byte(output); len(unread) > 0; {
		packets, used, failure := d.parser.Feed(unread, nil)
		if failure != nil {
			d.tl.t.Fatal(failure)
		}
		unread = unread[used:]
		for _, borrowed := range packets {
			p := borrowed.Clone()
			d.down.carry(func() { d.handle(&p) })
		}
	}
}

func (d *timedDevice) handle(p *mqttwire.Packet) {
	answer := func(with mqttwire.Type) { d.send(mqttwire.Packet{Type: with, ID: p.ID}) }
	switch p.Type {
	case mqttwire.PUBLISH:
		d.onMessage(string(p.Payload))
		if p.QoS == 1 {
			answer(mqttwire.PUBACK)
		} else {
			answer(mqttwire.PUBREC)
		}
	case mqttwire.PUBREC:
		answer(mqttwire.PUBREL)
	case mqttwire.PUBREL:
		answer(mqttwire.PUBCOMP)
	case mqttwire.CONNACK, mqttwire.SUBACK, mqttwire.PUBACK, mqttwire.PUBCOMP:
		d.onAnswer()
	default:
		d.tl.t.Fatalf("a device gets %v", p.Type)
	}
}
