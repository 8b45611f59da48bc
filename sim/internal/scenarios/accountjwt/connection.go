package accountjwt

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"weir/sim/world"
	"weir/spec/assert"
	"weir/transport/wire"
)

// connection is one login of a user at one server. The user of a tenant subscribes to all shared subjects, and to an inbox.
type connection struct {
	*login
	server int
	link   *world.Link
	parser *wire.Parser
	// inQueue makes it subscribe as the only member of a queue group.
	inQueue bool

	dialedAt int64
	// pings are the PINGs that it has sent, of which the first pongs are answered. The first one follows the login and the subscriptions.
	pings []ping
	pongs int
	// lostAt is when the client saw the connection end, or 0. refusal is the error with which the server has ended it, or "".
	lostAt  int64
	refusal string
}

type ping struct{ sentAt, answeredAt int64 }

func (c *connection) String() string {
	return fmt.Sprintf("user %d of account %d (issued in second %d) at node %d", c.user, c.account, c.issued, c.server)
}

// usable reports whether the client has logged in, and knows of no end of the connection.
func (c *connection) usable() bool { return c.pongs > 0 && c.link.Open() }

func (c *connection) inbox() string { return fmt.Sprint("_INBOX.", c.link.Client) }

func (s *run) dial(l *login, server int, inQueue bool) *connection {
	c := &connection{login: l, server: server, inQueue: inQueue, dialedAt: s.now()}
	c.link = s.world.Dial(len(s.connections), server)
	c.parser = wire.NewClientParser(wire.Limits{ControlLineBytes: wire.DefaultControlLineBytes, PayloadBytes: wire.DefaultPayloadBytes})
	s.connections = append(s.connections, c)
	return c
}

// logIn answers the first INFO of a connection.
func (s *run) logIn(c *connection, info []byte) {
	connect := wire.Connect{Echo: true, Headers: true, JWT: c.jwt}
	if c.user != bearerUser {
		var challenge struct{ Nonce string }
		err := json.Unmarshal(info, &challenge)
		assert.True(err == nil, "an INFO is JSON")
		connect.Sig = c.key.sign(challenge.Nonce)
	}
	data := wire.AppendConnect(nil, &connect)

	if c.account != system {
		var queue []byte
		if c.inQueue {
			queue = fmt.Append(nil, "queue", c.link.Client)
		}
		for sid, subject := range []string{prefixes[stream] + "*", prefixes[service] + "*", c.inbox()} {
			data = wire.AppendSub(data, []byte(subject), queue, fmt.Append(nil, sid))
		}
	}
	s.world.Send(c.link, data)
	s.ping(c)
}

func (s *run) ping(c *connection) {
	c.pings = append(c.pings, ping{sentAt: s.now()})
	s.world.Send(c.link, wire.AppendPing(nil))
}

// publish sends a message to the stream of the sender's account, or a request to the service of the other account.
func (s *run) publish(m *message) {
	if m.channel == stream {
		s.send(m, subjectOf(stream, m.from.account), "")
	} else {
		s.send(m, subjectOf(service, other(m.from.account)), m.from.inbox())
	}
}

// send sends a message, whose payload is its number, and a PING that confirms it.
func (s *run) send(m *message, subject, reply string) {
	m.sentAt = s.now()
	m.ping = len(m.from.pings)
	payload := fmt.Append(nil, len(s.messages))
	s.messages = append(s.messages, m)

	s.world.Send(m.from.link, wire.AppendPub(nil, &wire.Msg{Subject: []byte(subject), Reply: []byte(reply), Payload: payload}))
	s.ping(m.from)
}

// Receive implements world.Clients.
func (s *run) Receive(link *world.Link, data []byte) {
	c := s.connections[link.Client]
	for len(data) > 0 {
		ops, used, err := c.parser.Feed(data, nil)
		assert.True(err == nil, "the server speaks the protocol")
		data = data[used:]
		for i := range ops {
			s.handle(c, &ops[i])
		}
	}
}

// Lost implements world.Clients.
func (s *run) Lost(link *world.Link) { s.connections[link.Client].lostAt = s.now() }

func (s *run) handle(c *connection, op *wire.Op) {
	switch op.Kind {
	case wire.KindInfo:
		if len(c.pings) == 0 {
			s.logIn(c, op.Args)
		}
	case wire.KindPing:
		s.world.Send(c.link, wire.AppendPong(nil))
	case wire.KindPong:
		c.pings[c.pongs].answeredAt = s.now()
		c.pongs++
	case wire.KindMsg:
		s.take(c, op)
	case wire.KindErr:
		// A violation of permissions leaves the connection open, and a timeout is the work of a pause.
		text := string(op.Args)
		if !strings.Contains(text, "Permissions Violation") && !strings.Contains(text, "Authentication Timeout") {
			c.refusal = text
		}
	}
}

// take records a message. Half of the requests from the other account get a response, which may be sent after the next push.
func (s *run) take(c *connection, op *wire.Op) {
	number, err := strconv.Atoi(string(op.Payload))
	assert.True(err == nil, "only numbers are published")
	m := s.messages[number]
	m.arrivals = append(m.arrivals, arrival{to: c, at: s.now()})

	reply := string(op.Reply)
	r := s.world.Key().Rand("response", uint64(number), uint64(c.link.Client))
	if reply != "" && m.from.account != c.account && r.Chance(500) {
		s.after(int64(r.Below(int(second/2))), func() { s.send(&message{from: c, channel: service, request: m}, reply, "") })
	}
}
