package testcluster

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"weir/disk/memfs"
	"weir/node/auth"
	"weir/node/event"
	"weir/sim/internal/sched"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// conn is the connection of a client, as its server sees it. Two goroutines move bytes between the socket and the buffers; the loop moves
// them between the buffers and the node.
type conn struct {
	c      *Cluster
	sock   net.Conn
	client uint64 // the dialer; orders connections that arrive at the same instant
	server int
	// packets is the parser of an MQTT client, and nil for others. The loop owns it.
	packets *mqttwire.Parser
	// device follows the packets of an MQTT client for the timeline, from its CONNECT on. The loop owns it.
	device *deviceLog
	// link is set if this is an end of a leaf connection, which has no socket and no goroutines.
	link *leafLink
	// process is nil unless the client has used a port of Attach. ownPorts then rewrites the addresses that a server advertises.
	process  *Process
	ownPorts *strings.Replacer
	// web is the outcome of the handshake if the connection is a WebSocket, and otherwise nil.
	web *tcp.Handshake

	// The fields below are owned by the loop.
	id       ident.Conn
	life     uint32
	name     string // for the timeline
	label    string // begins the lines of its operations there
	parser   *wire.Parser
	known    bool  // the node has been told of it
	refused  bool  // further input is ignored
	toServer int64 // when the newest bytes arrive
	toClient int64

	// The loop also owns these fields, which serve aimed faults.
	conversation conversation
	owner        string        // for Aim.Client, from the CONNECT on
	stalled      *stall        // nil unless a Stall is in force
	broken       bool          // a message was lost, so nothing more arrives in either direction
	held         []event.Input // parsed, but the server was paused before it read them

	// The fields below are guarded by Cluster.mu; changed signals updates.
	changed sync.Cond
	in      []byte
	gone    bool // the client has hung up
	listed  bool // it is in Cluster.ready
	paused  bool // nothing is read
	stall   time.Duration
	out     [][]byte
	flushed int  // bytes written but not yet reported to the server
	over    bool // closed once out is written
}

// delivery is the output for a client after a turn of the loop: bytes, a graceful close, or an immediate close.
type delivery struct {
	to       *conn
	bytes    []byte
	end, cut bool
}

// inBytesMax is the amount of unread input at which a client is blocked. In virtual time it is never blocked, as it may hold a lock.
const inBytesMax = 1 << 20

// admit registers a client's socket and returns the server's greeting, or nil if the server is down.
func (c *Cluster) admit(l *conn) (greeting []byte) {
	l.c = c
	l.changed.L = &c.mu
	c.mu.Lock()
	greeting = c.greetings[l.server]
	portClosed := l.packets != nil && c.rules.Load().settings.Isolated
	if c.over || greeting == nil || portClosed {
		c.mu.Unlock()
		return nil
	}
	c.dialed = append(c.dialed, l)
	c.running.Add(2)
	c.mu.Unlock()
	go l.read()
	go l.write()
	c.poke()
	return greeting
}

// read gathers what the client sends until it hangs up.
func (l *conn) read() {
	defer l.c.running.Done()
	buffer := make([]byte, 32<<10)
	for {
		n, err := l.sock.Read(buffer)
		l.c.mu.Lock()
		l.in = append(l.in, buffer[:n]...)
		if err != nil {
			l.gone = true
			l.changed.Broadcast()
		}
		if !l.listed {
			l.listed = true
			l.c.ready = append(l.c.ready, l)
		}
		l.c.mu.Unlock()
		l.c.poke()
		if err != nil {
			return
		}
		if l.c.virtual {
			continue
		}
		l.c.mu.Lock()
		for (len(l.in) > inBytesMax || l.paused) && !l.over {
			l.changed.Wait()
		}
		stall := l.stall
		l.stall = 0
		l.c.mu.Unlock()
		time.Sleep(stall)
	}
}

// write hands to the client what the server has for it, and closes the socket in the end.
func (l *conn) write() {
	defer l.c.running.Done()
	defer l.sock.Close()
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	for {
		for len(l.out) == 0 && !l.over && !l.gone {
			l.changed.Wait()
		}
		if len(l.out) == 0 || l.gone {
			return
		}
		out := bytes.Join(l.out, nil)
		l.out = nil
		l.c.mu.Unlock()
		_, err := l.sock.Write(l.advertiseOwnPorts(out))
		l.c.mu.Lock()
		if err != nil {
			return // the reader notices as well
		}
		l.countWritten(len(out))
	}
}

// countWritten notes bytes for takeWritten. The caller holds Cluster.mu.
func (l *conn) countWritten(n int) {
	if l.flushed == 0 {
		l.c.written[l.server] = append(l.c.written[l.server], l)
	}
	l.flushed += n
}

// latency draws the delay between a client and its server. In real time none is added.
func (c *Cluster) latency(l *conn, way string, at int64) int64 {
	if !c.virtual {
		return 0
	}
	return latencyMin + c.key.Exp(latencyMean, way, l.client, uint64(l.server), uint64(at))
}

// Delays in virtual time, in nanoseconds.
const (
	latencyMin  = 50_000
	latencyMean = 150_000
)

// opened brings a new connection to its server.
func (c *Cluster) opened(l *conn) {
	s := c.servers[l.server]
	if s.node == nil {
		c.hangUp(l)
		return
	}
	c.nextConn++
	c.mu.Lock()
	l.id = c.nextConn
	c.mu.Unlock()
	// In virtual time a client has a dialer of its own, so it keeps its number when it reconnects.
	l.name = fmt.Sprintf("client %d", cmp.Or(l.client, uint64(l.id)))
	if l.process != nil {
		l.name = l.process.Label
	}
	l.label = l.name
	limits := c.rules.Load().engine.Limits
	newParser := wire.NewParser
	if l.link != nil {
		l.name, newParser = l.link.name(), wire.NewLeafParser
	}
	l.life, l.parser = s.life, newParser(wire.Limits{
		ControlLineBytes: limits.ControlLineBytes, ConnectLineBytes: limits.ConnectLineBytes, PayloadBytes: limits.PayloadBytes,
	})
	s.conns[l.id] = l
	l.toServer = c.now + c.latency(l, "dial", c.now)
	s.push(sched.Event{At: l.toServer, Kind: evOpened, Conn: uint64(l.id)})
}

// collect schedules the delivery of a client's input.
func (c *Cluster) collect(l *conn) {
	if l.stalled != nil {
		return // the input stays where it blocks a client that sends too much
	}
	c.mu.Lock()
	data, gone := l.in, l.gone
	l.in, l.listed = nil, false
	l.changed.Broadcast()
	c.mu.Unlock()
	s := c.servers[l.server]
	if s.node == nil || s.life != l.life || s.conns[l.id] != l {
		return
	}
	l.toServer = max(l.toServer, c.now+c.latency(l, "to server", c.now))
	l.toServer = c.overThinLink(l, l.toServer, len(data))
	if len(data) > 0 {
		s.push(sched.Event{At: l.toServer, Kind: evFeed, Conn: uint64(l.id), Bytes: data})
	}
	if gone {
		s.push(sched.Event{At: l.toServer, Kind: evHangup, Conn: uint64(l.id), N: uint64(wire.ClientClosed)})
	}
}

// greeted is a connection that a server is asked to greet when it starts.
const greeted = ident.Conn(math.MaxUint32)

// nonce is what every client with an nkey signs. In virtual time all clients of a server get the same greeting.
const nonce = "weirtest"

// learnGreeting finds out how the server greets clients.
func (s *server) learnGreeting() {
	s.greeting = nil
	s.step(event.Input{Kind: event.Opened, Conn: greeted, Text: "127.0.0.1:1", Nonce: nonce})
	s.step(event.Input{Kind: event.Closed, Conn: greeted, Reason: wire.ClientClosed})
	s.c.setGreeting(s.index, s.greeting)
}

// open tells the node of a client.
func (s *server) open(l *conn) {
	if l == nil {
		return
	}
	if s.shutdown != nil {
		delete(s.conns, l.id)
		s.c.hangUp(l)
		return
	}
	in := event.Input{Kind: event.Opened, Conn: l.id, Text: fmt.Sprintf("127.0.0.1:%d", 10_000+l.id%50_000), Nonce: nonce}
	l.known = true
	switch {
	case l.web != nil:
		s.openWebSocket(l, in)
		return
	case l.packets != nil:
		in.ConnType = auth.MQTT
	case l.link != nil:
		in.ConnType, in.Uplink = l.link.typeAt(l), l.link.uplinkOf(l)
	}
	s.step(in)
}

// feed brings bytes of a client to the node.
func (s *server) feed(l *conn, data []byte) {
	if l == nil {
		return
	}
	held := l.held
	l.held = nil
	for _, in := range held {
		s.receive(l, in)
	}

	switch {
	case l.packets != nil:
		data = s.feedPackets(l, data)
	case l.link != nil:
		s.feedLink(l, data)
	default:
		data = s.feedOps(l, data)
	}
	if len(l.conversation.unanswered) > UnansweredMax {
		s.c.note("%s has more than %d unanswered requests; aimed faults will count their answers as deliveries", l.name, UnansweredMax)
		l.conversation = conversation{}
	}
	// An aimed fault may have stalled the connection, or paused the server, in the middle of these bytes.
	rest := sched.Event{Kind: evFeed, Node: uint32(s.index), Gen: s.life, Conn: uint64(l.id), Bytes: data}
	if l.stalled != nil {
		l.handleLater(rest)
	} else if s.paused {
		s.held = append(s.held, rest)
	}
}

// reads reports whether the server takes more input from a connection now.
func (s *server) reads(l *conn) bool {
	return s.node != nil && !l.refused && !l.broken && l.stalled == nil && !s.paused && !s.shutdown.ignoresInput()
}

// receive passes parsed input to the node, or holds it during a pause. The input stays valid, because nothing is parsed meanwhile.
func (s *server) receive(l *conn, in event.Input) {
	switch {
	case s.node == nil:
		// When a pause of several servers ends, a fault that is aimed at another server's input can cut the power in the middle of this input.
	case s.paused, len(l.held) > 0:
		l.held = append(l.held, in)
	default:
		s.step(in)
	}
}

// describes reports whether anybody reads the descriptions of messages.
func (c *Cluster) describes() bool { return len(c.played) > 0 || c.options.Processes }

// describe returns a message for each operation or packet of a client. They are zero if nobody reads them.
func describe[Op any](c *Cluster, ops []Op, one func(Op) message) []message {
	messages := make([]message, len(ops))
	if c.describes() {
		for i := range ops {
			messages[i] = one(ops[i])
		}
	}
	return messages
}

// feedOps brings bytes of a NATS client to the node, and returns those that the server has not read.
func (s *server) feedOps(l *conn, data []byte) (rest []byte) {
	for len(data) > 0 && s.reads(l) {
		ops, used, err := l.parser.Feed(data, nil)
		data = data[used:]
		if s.c.virtual {
			canonicalize(ops)
			s.c.account(l, ops)
		}
		if len(ops) > 0 {
			s.introduce(l, &ops[0])
		}
		aimable := func(op wire.Op) message {
			return l.conversation.fromClient(&op, s.c.secrets.beginning(op.Payload))
		}
		s.c.pass(l, describe(s.c, ops, aimable), func(from, to int) {
			s.c.noteOps(l, ops[from:to])
			s.receive(l, event.Input{Kind: event.Ops, Conn: l.id, Ops: ops[from:to]})
		})
		if err != nil && !l.broken {
			l.whenFlowing(func() { s.refuse(l, err) })
		}
	}
	return data
}

// refuse tells the node of an error of a connection's parser.
func (s *server) refuse(l *conn, err error) {
	failure, ok := err.(wire.Failure)
	if !ok {
		failure = wire.FailureVerb
	}
	l.refused = true
	s.receive(l, event.Input{Kind: event.Refused, Conn: l.id, Failure: failure})
}

// introduce records the client's name and secrets if op is its CONNECT.
func (s *server) introduce(l *conn, op *wire.Op) {
	if op.Kind != wire.KindConnect {
		return
	}
	var about wire.Connect
	_ = about.Decode(op.Args) // the server refuses what is malformed
	s.c.secrets.add(about.User, about.Password, about.Token, about.JWT)
	if about.Name != "" {
		l.name, l.label = fmt.Sprintf("client %q", about.Name), about.Name
	}
	l.setOwner(about.Name)
	s.c.note("%s connected to %s", l.name, name(s.index))
}

// account adds a client's input to the digest of the run. It ignores what the Go scheduler decides: the order of operations that several
// goroutines send at the same instant, such as a ping and a pull request, and which of them gets which inbox.
func (c *Cluster) account(l *conn, ops []wire.Op) {
	for i := range ops {
		op, sum := &ops[i], uint64(0)
		for _, part := range [...][]byte{op.Subject, op.Sid, op.Header, op.Payload} {
			sum = memfs.Hash(sum, string(part), uint64(c.now), l.client, uint64(l.server), uint64(op.Kind))
		}
		c.digest += sum
	}
}

// Digest is a hash of everything that clients have sent so far and the sizes of what they have received, with the times.
func (c *Cluster) Digest() (digest uint64) {
	c.do(func() { digest = c.digest })
	return digest
}

// close tells the node that a connection is gone.
func (s *server) close(l *conn, e *sched.Event) {
	if l == nil {
		return
	}
	l.refused = true
	delete(s.conns, l.id)
	if l.link != nil {
		l.link.noteClosed(l, wire.Reason(e.N))
	} else {
		s.c.note("%s left %s: %v", l.name, name(s.index), wire.Reason(e.N))
	}
	s.step(event.Input{Kind: event.Closed, Conn: l.id, Reason: wire.Reason(e.N)})
	if l.link != nil {
		l.link.ended(l)
	}
}

// wires adapts a server to node.Network.
type wires server

// Send implements node.Network.
func (w *wires) Send(out []event.ConnOut) {
	s := (*server)(w)
	for i := range out {
		o := &out[i]
		if o.Conn == greeted {
			s.greeting = append(s.greeting, o.Bytes...)
		}
		l := s.conns[o.Conn]
		if l == nil {
			continue
		}
		if o.Gate {
			l.parser.Gate()
		}
		if o.Admit {
			l.parser.Admit()
		}
		if o.Limits != (wire.Limits{}) {
			l.parser.SetLimits(o.Limits)
		}
		if o.Leaf != nil {
			l.link.obey(l, o.Leaf)
		}
		s.c.pace(l, o)
		if len(o.Bytes) == 0 && !o.Close {
			continue
		}
		l.toClient = max(l.toClient, s.c.now+s.c.latency(l, "to client", s.c.now))
		s.sendToClient(l, o.Bytes)
		if o.Close {
			l.refused = true
			s.push(sched.Event{At: l.toClient, Kind: evToClient, Conn: uint64(l.id)})
			s.push(sched.Event{At: l.toClient + 1, Kind: evDropped, Conn: uint64(l.id), N: uint64(o.Reason)})
		}
	}
}

// sendToClient schedules the arrival of bytes. In virtual time each message arrives at an instant of its own, when the client has done all
// that the one before caused: whether nats.go pulls again after a status, for example, depends on how far its last pull has got.
func (s *server) sendToClient(l *conn, data []byte) {
	for len(data) > 0 {
		oneByOne := s.c.virtual && l.packets == nil && l.link == nil
		n := len(data)
		if oneByOne {
			n = firstOpLen(data)
		}

		l.toClient = s.c.overThinLink(l, l.toClient, n)
		at := l.toClient
		if oneByOne {
			l.toClient += 2 // the clients' next instant; see Cluster.run
		}
		s.push(sched.Event{At: at, Kind: evToClient, Conn: uint64(l.id), Bytes: data[:n]})
		data = data[n:]
	}
}

// Spare implements node.Network.
func (w *wires) Spare(dst [][]byte) [][]byte { return dst }

// pace pauses or resumes reading from a connection.
func (c *Cluster) pace(l *conn, o *event.ConnOut) {
	if o.Reading == event.Unchanged && o.StallNanos == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.Reading != event.Unchanged {
		l.paused = o.Reading == event.Paused
		l.changed.Broadcast()
	}
	l.stall = time.Duration(o.StallNanos)
}

// toClient queues bytes for delivery to the client at the end of the turn. No bytes means a close.
func (c *Cluster) toClient(s *server, e *sched.Event) {
	l := s.conns[ident.Conn(e.Conn)]
	if l == nil || l.life != e.Gen || l.broken {
		return
	}
	if l.link != nil {
		l.link.send(l, e.Bytes)
		return
	}
	deliver := func(data []byte) {
		c.noteOutput(l, data)
		c.delivered = append(c.delivered, delivery{to: l, bytes: data, end: data == nil})
		c.digest += memfs.Hash(l.client, "received", uint64(c.now), uint64(len(data)))
	}
	if e.Bytes == nil || !c.describes() {
		deliver(e.Bytes)
		return
	}

	first := l.conversation.toClient
	if l.packets != nil {
		first = l.conversation.toMQTTClient
	}
	var messages []message
	offsets := []int{0}
	for offset := 0; offset < len(e.Bytes); {
		m, size := first(e.Bytes[offset:])
		offset += size
		messages, offsets = append(messages, m), append(offsets, offset)
	}
	c.pass(l, messages, func(from, to int) { deliver(e.Bytes[offsets[from]:offsets[to]]) })
}

// hangUp closes a connection at the end of the turn, whatever it has not read.
func (c *Cluster) hangUp(l *conn) {
	if l.link != nil {
		l.link.send(l, nil)
		return
	}
	c.delivered = append(c.delivered, delivery{to: l, cut: true})
}

// handOver passes the turn's output to the clients.
func (c *Cluster) handOver() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.delivered {
		if d.bytes != nil {
			d.to.out = append(d.to.out, d.bytes)
		}
		if d.cut {
			d.to.out = nil
			_ = d.to.sock.Close() // its goroutines end
		}
		d.to.over = d.to.over || d.end || d.cut
		d.to.changed.Broadcast()
	}
	clear(c.delivered)
	c.delivered = c.delivered[:0]
}

// takeWritten appends inputs for what was written to clients of a server since the last call.
func (c *Cluster) takeWritten(server int, inputs []event.Input) []event.Input {
	c.mu.Lock()
	defer c.mu.Unlock()
	written := c.written[server]
	slices.SortFunc(written, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	for _, l := range written {
		inputs = append(inputs, event.Input{Kind: event.Flushed, Conn: l.id, N: l.flushed})
		l.flushed = 0
	}
	c.written[server] = written[:0]
	return inputs
}
