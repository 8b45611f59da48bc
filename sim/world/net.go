package world

import (
	"slices"
	"weir/node/event"
	"weir/sim/internal/invariant"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// Link is one connection: two byte streams, each delivered in order.
type Link struct {
	// ID is the connection as the node sees it.
	ID ident.Conn
	// Client is the client at the other end.
	Client int

	machine     *machine // at the other end
	gen         uint32
	nodeOpen    bool // the node's end is open
	clientOpen  bool // the client's end is open
	toNode      int64
	toClient    int64
	parser      *wire.Parser
	device      *Device // of an MQTT connection, which has packets in the place of parser
	packets     *mqttwire.Parser
	leaf        bool     // the other end is a server; see Uplink
	far         *machine // that server
	hidesQueues bool     // see Uplink.WithoutQueues
	refused     bool
	parted      bool // the node has half-closed it; see Stopping
	cut         bool // by a fault
	orphaned    bool // its machine has lost power, and no reset is on its way yet
	sends       uint64
	up, down    *network.Pipe // nil unless the client has lines; see ShapeClient

	unreadUntil int64 // see DelayReads

	// At most one of the taps is set.
	natsTap *invariant.NATSTap
	mqttTap *invariant.MQTTTap
	// sentAt has the time at which each piece that is on its way to the node was sent. Pipes do not keep it.
	sentAt []int64
}

// Life is the incarnation of the node that the link leads to.
func (l *Link) Life() uint32 { return l.gen }

// Machine returns the index of the machine that the link leads to.
func (l *Link) Machine() int { return l.machine.Index }

// Open reports whether the client may use the link.
func (l *Link) Open() bool { return l.clientOpen }

// Alive reports whether both ends are open. It is for checks; a real client cannot know this.
func (l *Link) Alive() bool { return l.clientOpen && l.nodeOpen }

// latency draws the delay of bytes between a client and the node.
func (w *World) latency(l *Link, direction uint64) int64 {
	l.sends++
	n := w.plan.Net
	return n.LatencyMinMicros*1000 +
		w.key.Exp(n.LatencyMeanMicros*1000, "net", uint64(l.Client), direction, l.sends, uint64(w.now)>>22)
}

// Dial connects a client to a node. The outcome arrives later, through Clients.Receive or Clients.Lost.
func (w *World) Dial(client, node int) *Link {
	w.nextID++
	m := w.machines[node]
	l := &Link{ID: w.nextID, Client: client, machine: m, gen: m.Gen, clientOpen: true}
	w.links[l.ID] = l
	at := w.now + w.latency(l, 0)
	l.toNode = at
	if w.now < m.silentUntil {
		l.orphaned = true
		w.resetWhenBack(l)
		return l
	}
	if !admits(m) || m.stopping != nil {
		l.toClient = at
		w.queue.Push(sched.Event{At: at, Kind: evLost, Conn: uint64(l.ID)})
		return l
	}
	l.nodeOpen = true
	w.openPipes(l)
	m.push(sched.Event{At: at, Kind: evOpened, Gen: l.gen, Conn: uint64(l.ID)})
	return l
}

// recoverMax is how long a server that starts waits for its streams before it lets clients in without them.
const recoverMax = 600_000_000_000

// admits reports whether the server accepts connections. As in "weir serve", a standalone server first recovers all its streams.
func admits(m *machine) bool {
	if m.Node == nil {
		return false
	}
	m.admits = m.admits || m.Node.Engine().Ready() || m.w.now-m.bootAt > recoverMax
	return m.admits
}

// Send copies data and sends it to the node, possibly in pieces.
func (w *World) Send(l *Link, data []byte) {
	if !l.clientOpen || !l.nodeOpen {
		w.resetWhenBack(l)
		return // The client finds out through Lost or a timeout.
	}
	w.Invariants.ClientSent(data)
	if l.up != nil {
		l.up.Write(data)
		return
	}
	for len(data) > 0 {
		piece := len(data)
		if w.key.Chance(w.plan.Net.CutPerMille, "cut", uint64(l.Client), l.sends, uint64(len(data))) {
			piece = 1 + int(w.key.Below(uint64(len(data)), "piece", uint64(l.Client), l.sends, uint64(len(data))))
		}
		l.toNode = max(l.toNode+1, w.now+w.latency(l, 0))
		w.Watcher.Carries(watch.Connection{ID: l.ID, Client: l.Client, Node: l.machine.Index, ToServer: true}, l.toNode, data[:piece])
		l.machine.push(sched.Event{
			At: l.toNode, Kind: evToNode, Gen: l.gen, Conn: uint64(l.ID), Bytes: append([]byte(nil), data[:piece]...),
		})
		l.sentAt = append(l.sentAt, w.now)
		data = data[piece:]
	}
}

// Hangup closes the client's end; the node learns of it when everything sent has arrived.
func (w *World) Hangup(l *Link) {
	if !l.clientOpen {
		return
	}
	l.clientOpen = false
	if l.up != nil {
		l.up.Close()
	} else if l.nodeOpen {
		l.toNode = max(l.toNode+1, w.now+w.latency(l, 0))
		l.machine.push(sched.Event{At: l.toNode, Kind: evHangup, Gen: l.gen, Conn: uint64(l.ID), N: uint64(wire.ClientClosed)})
	}
}

// Cut ends a link at once, with the loss of everything in progress.
func (w *World) Cut(l *Link) {
	if l.nodeOpen {
		l.machine.push(sched.Event{At: w.now, Kind: evClosed, Gen: l.gen, Conn: uint64(l.ID), N: uint64(wire.ReadError)})
	}
	l.cut = true
	l.refused = true // What is still on its way to the node is lost.
	w.lose(l)
}

// lose tells the client that the link is gone.
func (w *World) lose(l *Link) {
	if !l.clientOpen {
		return
	}
	l.clientOpen = false
	delete(w.links, l.ID)
	if l.up != nil {
		l.up.Abort()
		l.down.Abort()
	}
	if l.device != nil {
		l.device.Lost()
		return
	}
	w.clients.Lost(l)
}

// loseLinks closes the links of a machine whose process has ended. Only some clients see a reset. Data already sent still arrives.
func (w *World) loseLinks(m *machine) {
	for id := ident.Conn(1); id <= w.nextID; id++ {
		l := w.links[id]
		if l == nil || l.machine != m || !l.nodeOpen {
			continue
		}
		l.nodeOpen = false
		if l.up != nil {
			obey(&event.ConnOut{Close: true, Abort: true}, l.up, l.down)
		} else if w.now < m.silentUntil {
			l.orphaned = true
			if l.toNode >= w.now {
				w.resetWhenBack(l)
			}
		} else if w.production || w.key.Chance(700, "reset seen", uint64(l.Client), m.Life()) {
			l.toClient = max(l.toClient+1, w.now+w.latency(l, 1))
			w.queue.Push(sched.Event{At: l.toClient, Kind: evLost, Conn: uint64(l.ID)})
		}
	}
}

// clientAddress is where all clients seem to come from.
const clientAddress = "127.0.0.1:50000"

// open brings a new connection to the node.
func (m *machine) open(e *sched.Event) {
	w := m.w
	l := w.links[ident.Conn(e.Conn)]
	if l == nil || !l.nodeOpen || l.refused {
		return
	}
	w.trace.Add(trace.Opened, e.Conn, uint64(l.Client), nil)
	if l.device != nil {
		m.openMQTT(l)
		return
	}
	l.natsTap = m.monitor.TapNATS()
	l.parser = wire.NewParser(wire.Limits{
		ControlLineBytes: wire.DefaultControlLineBytes, PayloadBytes: wire.DefaultPayloadBytes,
	})
	m.step(event.Input{Kind: event.Opened, Conn: l.ID, Text: clientAddress, Nonce: m.nonce(l)})
}

// feed passes bytes to the node through the production parser.
func (m *machine) feed(e *sched.Event) {
	w := m.w
	l := w.links[ident.Conn(e.Conn)]
	if l == nil || !l.nodeOpen || l.refused || m.stopping.ignoresInput() || l.parser == nil && l.packets == nil {
		return
	}
	w.trace.Add(trace.ToNode, e.Conn, uint64(len(e.Bytes)), e.Bytes)
	var sentAt int64
	if len(l.sentAt) > 0 {
		sentAt, l.sentAt = l.sentAt[0], l.sentAt[1:]
	}
	if l.device != nil {
		m.feedMQTT(l, e.Bytes)
		network.Poison(e.Bytes)
		return
	}
	data := e.Bytes
	for len(data) > 0 && !l.refused {
		if slices.ContainsFunc(m.deferred, func(in event.Input) bool { return in.Kind == event.Ops && in.Conn == l.ID }) {
			m.step() // a reader waits for its step
		}
		ops, used, err := l.parser.Feed(data, nil)
		data = data[used:]
		if l.hidesQueues {
			hideQueues(ops)
		}
		l.natsTap.Arrived(ops, sentAt)
		if l.far != nil {
			m.monitor.LeafOpsArrived(ops, w.site.Name, l.far.monitor, l.far.hasAccounts)
		}
		if l.leaf && len(ops) == 0 {
			m.step(event.Input{Kind: event.Receiving, Conn: l.ID})
		}
		if ops = ops[m.readers.Route(l.ID, ops):]; len(ops) > 0 {
			m.stepOrJoin(l.ID, ops)
		}
		if err != nil {
			failure, ok := err.(wire.Failure)
			if !ok {
				failure = wire.FailureVerb
			}
			l.refused = true
			m.step(event.Input{Kind: event.Refused, Conn: l.ID, Failure: failure})
		}
	}
	network.Poison(e.Bytes)
	if m.readers.Busy() {
		m.pushLife(sched.Event{At: w.now + int64(w.key.Below(readersNanos, "readers", e.Conn, l.sends)), Kind: evReaders})
	}
}

// joinNanos is how long the operations of a client may wait for a step to share.
const joinNanos = 1_000_000

// stepOrJoin passes the operations of a client to the node. Like the host, it lets some share a later step with those of other clients.
func (m *machine) stepOrJoin(conn ident.Conn, ops []wire.Op) {
	in := event.Input{Kind: event.Ops, Conn: conn, Ops: ops}
	connects := slices.ContainsFunc(ops, func(op wire.Op) bool { return op.Kind == wire.KindConnect })
	joins := m.w.key.Chance(125, "run with joins") && m.w.key.Chance(700, "join", uint64(conn), uint64(m.w.now))
	if connects || !joins || m.w.production {
		m.step(in)
		return
	}

	for i := range ops {
		ops[i] = ops[i].Clone()
	}
	m.deferred = append(m.deferred, in)
	m.pushLife(sched.Event{At: m.w.now + joinNanos, Kind: evReaders})
}

// readersNanos is how long readers may take to hand over what they have routed.
const readersNanos = 100_000

// close tells the node that a connection is gone.
func (m *machine) close(e *sched.Event) {
	w := m.w
	l := w.links[ident.Conn(e.Conn)]
	if l == nil {
		l = &Link{ID: ident.Conn(e.Conn)} // The client has forgotten it already.
	} else if !l.nodeOpen {
		return
	}
	l.nodeOpen = false
	if !l.clientOpen {
		delete(w.links, l.ID)
	}
	w.trace.Add(trace.Closed, e.Conn, e.N, nil)
	m.step(event.Input{Kind: event.Closed, Conn: l.ID, Reason: wire.Reason(e.N)})
}

// toClient brings bytes, or the end of a link, to the client.
func (w *World) toClient(e *sched.Event) {
	l := w.links[ident.Conn(e.Conn)]
	if l == nil || !l.clientOpen {
		return
	}
	if e.Kind == evLost {
		w.lose(l)
		return
	}
	if l.device != nil {
		l.device.Receive(e.Bytes)
	} else {
		w.clients.Receive(l, e.Bytes)
	}
	network.Poison(e.Bytes)
}

// network adapts a machine to node.Network.
type nic machine

// Send implements node.Network.
func (n *nic) Send(out []event.ConnOut) {
	m := (*machine)(n)
	w := m.w
	for i := range out {
		o := &out[i]
		l := w.links[o.Conn]
		if l == nil || !l.nodeOpen {
			m.recycle(o.Bytes)
			continue
		}
		l.control(o)
		if l.parted {
			o.Bytes = o.Bytes[:0]
		}
		l.natsTap.Leaving(o.Bytes)
		l.mqttTap.Leaving(o.Bytes)
		if l.up != nil {
			m.sendThin(l, o)
			continue
		}
		if len(o.Bytes) > 0 {
			w.trace.Add(trace.ToClient, uint64(o.Conn), uint64(len(o.Bytes)), o.Bytes)
			m.scheduleRead(l, len(o.Bytes))
			w.Watcher.Carries(watch.Connection{ID: l.ID, Client: l.Client, Node: m.Index}, l.toClient, o.Bytes)
			w.queue.Push(sched.Event{
				At: l.toClient, Kind: evToClient, Conn: uint64(o.Conn), Bytes: append([]byte(nil), o.Bytes...),
			})
			m.recycle(o.Bytes)
		}
		if o.Close {
			l.refused = true
			l.toClient = max(l.toClient+1, w.now+w.latency(l, 1))
			w.queue.Push(sched.Event{At: l.toClient, Kind: evLost, Conn: uint64(o.Conn)})
			l.machine.push(sched.Event{At: w.now + 1, Kind: evClosed, Gen: l.gen, Conn: uint64(o.Conn), N: uint64(o.Reason)})
		}
	}
}

func (l *Link) control(o *event.ConnOut) {
	if l.parser == nil {
		return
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
}

// spareMax bounds the buffers that wait to be used again.
const spareMax = 64

func (m *machine) recycle(b []byte) {
	if cap(b) > 0 && len(m.spare) < spareMax {
		network.Poison(b)
		m.spare = append(m.spare, b[:0])
	}
}

// Spare implements node.Network.
func (n *nic) Spare(dst [][]byte) [][]byte {
	m := (*machine)(n)
	dst = append(dst, m.spare...)
	clear(m.spare)
	m.spare = m.spare[:0]
	return dst
}
