package broker

import (
	"maps"
	"net/netip"
	"slices"

	"weir/model/jsapi/advisory"
	"weir/node/auth"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/node/internal/backpressure"
	"weir/spec/ident"
	"weir/transport/wire"
)

// clients are the open connections.
type clients map[ident.Conn]*client

// stall slows down a client that publishes faster than another server can receive. The server itself, 0, is not slowed down.
func (cs clients) stall(publisher ident.Conn) {
	if c := cs[publisher]; c != nil {
		c.session.Stall()
	}
}

// Sender implements bridge.Broker.
func (b *Broker) Sender(id ident.Conn) backpressure.Sender {
	if c := b.clients[id]; c != nil {
		return c.session.StreamSender()
	}
	return nil
}

// client is a connection.
type client struct {
	session  *session.Session
	account  *Account // nil until it is admitted
	armed    int64    // monotone time of the deadline that is set; 0: none
	backlog  backlog
	reported bool // the monitor knows that it has connected
	parted   bool // it was sent to another server
	departed bool // see Depart

	describer func() *advisory.ClientInfo // nil until Describer has made it
}

// connect greets a new connection.
func (b *Broker) connect(in *event.Input) {
	address, port := splitAddress(in.Text)
	c := &client{}
	b.clients[in.Conn] = c
	c.session = session.New(session.Params{
		ID: in.Conn, Address: address, Port: port, Random: b.config.Random.Uint64(), Start: in.Start, Way: in.ConnType, Nonce: in.Nonce,
		InProcess: in.InProcess, Proxied: in.Proxied, ForwardedFor: in.ForwardedFor, ForeignPage: in.ForeignPage, Stranger: in.Stranger,
		Uplink: in.Uplink,
	}, &b.config.Sessions, b.step, (*sessionHost)(b))
	b.handlers.Monitor.Opened()
	// A WebSocket is refused in secured, which knows the protocol that its client understands.
	if in.ConnType != auth.WebSocket {
		b.refuseIfFull(c)
	}
	b.arm(in.Conn, c)
}

// refuseIfFull closes a new connection that exceeds max_connections.
func (b *Broker) refuseIfFull(c *client) {
	if len(b.clients)-b.departed > b.config.Connections {
		c.session.Close(wire.MaxConnectionsExceeded, "maximum connections exceeded")
	}
}

// Depart frees the connection slot of an admitted client whose socket has closed, but whose messages still wait. Such clients have an
// allowance of their own, which is half of max_connections on the server and in the account. Depart reports false if that is used up. It
// may be called repeatedly.
func (b *Broker) Depart(id ident.Conn) bool {
	c := b.clients[id]
	if c.departed {
		return true
	}
	if 2*b.departed >= b.config.Connections || !c.session.Depart(c.account.departed) {
		return false
	}

	c.departed = true
	c.account.departed++
	b.departed++
	return true
}

// splitAddress splits "ip:port". Any other text is an address without a port.
func splitAddress(text string) (address string, port int) {
	if ap, err := netip.ParseAddrPort(text); err == nil {
		return ap.Addr().Unmap().String(), int(ap.Port())
	}
	return text, 0
}

// greet sends the deferred INFO of a TLS-first connection.
func (b *Broker) greet(in *event.Input) {
	if c := b.clients[in.Conn]; c != nil {
		c.session.Greet()
	}
}

// secured records the result of TLS negotiation.
func (b *Broker) secured(in *event.Input) {
	if c := b.clients[in.Conn]; c != nil {
		web := c.session.Way() == auth.WebSocket
		if in.ConnType == auth.LeafWebSocket {
			c.session.BecomeLeaf(in.Deflated)
		}
		if in.ConnType == auth.MQTTWebSocket {
			c.session.BecomeMQTT()
		}
		c.session.Locate(splitAddress(in.Text))
		c.session.Secured(in.TLS, in.Cookies)
		if web {
			b.refuseIfFull(c)
		}
		b.arm(in.Conn, c)
	}
}

// operate executes a client's operations.
func (b *Broker) operate(in *event.Input) {
	c := b.clients[in.Conn]
	if c == nil {
		return
	}
	b.handlers.Scheduler.Admit(c.session.Identity().Account)
	if c.backlog.waits() {
		c.hold(*in)
		return
	}
	if n := b.handle(c, in.Ops, in.Judgement); n < len(in.Ops) {
		c.hold(event.Input{Kind: event.Ops, Conn: in.Conn, Ops: in.Ops[n:]})
	}
	if c.backlog.waits() {
		b.fallBehind(in.Conn, c)
	}
	b.arm(in.Conn, c)
}

// refuse handles a protocol violation.
func (b *Broker) refuse(in *event.Input) {
	c := b.clients[in.Conn]
	switch {
	case c == nil:
	case c.backlog.waits():
		c.hold(*in)
	default:
		c.session.Fail(in.Failure)
	}
}

// closed handles a closed connection. Its backlog is still processed.
func (b *Broker) closed(in *event.Input) {
	if c := b.clients[in.Conn]; c != nil && c.backlog.waits() {
		c.hold(*in)
		return
	}
	b.disconnect(in.Conn, in.Reason)
}

// disconnect forgets a connection that is gone.
func (b *Broker) disconnect(id ident.Conn, reason wire.Reason) {
	c := b.clients[id]
	if c == nil {
		return
	}
	c.session.Disconnected(reason)
	refusal := c.session.StrangerRefusal()
	isRepeated := refusal != "" && !b.step.StrangerWarnings.Due(b.step.Mono, "", refusal)
	if line := closedLine(c.session, b.config.Sessions.PendingBytesMax); line.Text != "" && !isRepeated {
		b.step.Log(line.Level, line.Text)
	}
	delete(b.clients, id)
	b.delegated.set(id, "")
	if c.departed {
		c.account.departed--
		b.departed--
	}
	if c.session.Linked() {
		b.closedLinks.add(id)
	}
	if c.account != nil {
		delete(c.account.conns, id)
	}
	slow := b.handlers.Monitor.Closed(c.session)
	if a := b.named[c.session.Identity().Account]; slow && a != nil { // nil: the client never authenticated
		a.slow++
	}
}

func (b *Broker) flushed(in *event.Input) {
	if c := b.clients[in.Conn]; c != nil {
		c.session.Flushed(in.N)
	}
}

func (b *Broker) tickClient(id ident.Conn) {
	if c := b.clients[id]; c != nil {
		c.armed = 0
		c.session.Tick()
		b.arm(id, c)
	}
}

// arm sets the deadline of a connection when it is earlier than the one that is set.
func (b *Broker) arm(id ident.Conn, c *client) {
	at := c.session.Deadline()
	if at == 0 || c.armed != 0 && c.armed <= at {
		return
	}
	c.armed = at
	b.timers.clients.Push(deadline{at, id})
}

// ids returns the connections, in order.
func (b *Broker) ids() []ident.Conn { return slices.Sorted(maps.Keys(b.clients)) }

// idsIn returns the connections of some accounts, and those that their callout services have admitted, in order.
func (b *Broker) idsIn(accounts []string) (ids []ident.Conn) {
	for _, name := range accounts {
		if a := b.named[name]; a != nil {
			ids = append(ids, slices.Sorted(maps.Keys(a.conns))...)
		}
		ids = append(ids, b.delegated.of(name)...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// FastPathSession returns the session of a client whose messages may go to other clients without the engine (package fastpath); nil if
// they may not. It changes nothing.
func (b *Broker) FastPathSession(id ident.Conn) *session.Session {
	c := b.clients[id]
	if c == nil || c.backlog.waits() || !c.session.FastPath().MayPublish() || b.renaming > 0 && b.named[c.session.Identity().Account].mappings != nil {
		return nil
	}
	return c.session
}

// Session returns the session of a connection; nil when there is none.
func (b *Broker) Session(id ident.Conn) *session.Session {
	if c := b.clients[id]; c != nil {
		return c.session
	}
	return nil
}

// EachSession calls visit with every connection, in no order.
func (b *Broker) EachSession(visit func(*session.Session)) {
	for _, c := range b.clients { // order-free: for monitoring, which sorts
		visit(c.session)
	}
}

// AccountOf returns the account of a client, "" as long as it has none.
func (b *Broker) AccountOf(id ident.Conn) string {
	if c := b.clients[id]; c != nil {
		return c.session.Identity().Account
	}
	return ""
}

// Describer returns a function that describes a client for audits, also when it is gone; nil for no client of this server.
func (b *Broker) Describer(id ident.Conn) func() *advisory.ClientInfo {
	c := b.clients[id]
	if c == nil {
		return nil
	}
	if c.describer == nil {
		c.describer = func() *advisory.ClientInfo {
			info := describe(c.session, &b.config.Sessions.Info)
			info.JWT = "" // it would be most of each audit
			return info
		}
	}
	return c.describer
}

func describe(s *session.Session, server *wire.Info) *advisory.ClientInfo {
	info := s.Describe()
	info.Server, info.Cluster = server.ServerName, server.Cluster
	return info
}

// Audit asserts that the connections are charged with what waits of them in congested queues.
func (b *Broker) Audit() {
	accounts := b.step.Backpressure.Audit()
	for _, id := range slices.Sorted(maps.Keys(b.clients)) {
		b.clients[id].session.Audit(accounts)
	}
}
