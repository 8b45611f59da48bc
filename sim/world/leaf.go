package world

import (
	"bytes"
	"slices"
	"time"

	"weir/node/auth"
	"weir/node/event"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/transport/wire"
)

// The defaults of package remotes, whose part an Uplink plays.
const (
	leafReconnect   = time.Second
	leafDialTimeout = 5 * time.Second
)

// Uplink keeps one server of an edge site connected to any server of a hub, in the global account.
type Uplink struct {
	// Up and Down hold the lines to and from each server of the hub.
	Up, Down []*network.Line
	// Hub is the server that was dialed last, and Connections counts the connections so far.
	Hub, Connections int
	// DenyImports and DenyExports are the options of the remote. A change applies from the next connection on.
	DenyImports, DenyExports []string
	// WithoutQueues keeps the edge's offer of MQTT queues from the hub, so that each takes the other for a server that has none. It also
	// applies from the next connection on.
	WithoutQueues bool

	edge *machine
	hub  *World
	link *Link // the edge's end of the latest connection
	// accepted has the hub's ends of the connections since the last ResetAtHub.
	accepted []*Link
	silent   bool // as the watcher was last told
}

// NewUplink makes a server dial a hub, which is another world of the same Sites. All lines begin with the given shape.
func (w *World) NewUplink(server int, hub *World, shape network.Shape) *Uplink {
	u := &Uplink{edge: w.machines[server], hub: hub, link: &Link{}}
	hub.edges = append(hub.edges, u.edge)
	u.Hub = int(w.key.Below(uint64(hub.Machines()), "first hub", uint64(server)))
	for range hub.machines {
		u.Up, u.Down = append(u.Up, w.NewLine(shape)), append(u.Down, w.NewLine(shape))
	}
	for _, line := range slices.Concat(u.Up, u.Down) {
		line.Reshaped = u.reportSilence
	}
	u.reportSilence()
	u.redialAfter(leafReconnect / 2)
	return u
}

// reportSilence counts a fault when the first line has fallen silent. It tells the watcher of that, and when the last line carries bytes again.
func (u *Uplink) reportSilence() {
	silent := slices.ContainsFunc(slices.Concat(u.Up, u.Down), func(l *network.Line) bool { return l.Shape().Silent })
	if silent != u.silent {
		if u.silent = silent; silent {
			u.edge.w.trace.CountFault(trace.LeafSilence)
		}
		u.edge.w.Watcher.Silences(u.edge.Index, silent)
	}
}

// Connected reports whether the server of the edge has a connection, which may be dead without its knowledge.
func (u *Uplink) Connected() bool { return u.link.nodeOpen }

// Reset breaks the present connection at the edge. The hub learns of that over its line.
func (u *Uplink) Reset() { u.link.breakOff() }

// ResetAtHub breaks the connections that the hub has from the edge's server. The edge learns of that over its line.
func (u *Uplink) ResetAtHub() {
	for _, l := range u.accepted {
		l.breakOff()
	}
	u.accepted = nil
}

// breakOff ends a leaf connection at one server, if it is open there. What that server has not read yet is lost.
func (l *Link) breakOff() {
	if l.nodeOpen && !l.refused {
		l.machine.sendThin(l, &event.ConnOut{Conn: l.ID, Close: true, Abort: true, Reason: wire.ReadError})
	}
}

func (u *Uplink) redialAfter(d time.Duration) { u.edge.w.lines.After(d, u.redial) }

// redial tries the next server of the hub if there is no connection.
func (u *Uplink) redial() {
	if u.Up[u.Hub].Shape().Silent || u.Down[u.Hub].Shape().Silent {
		u.edge.w.disturbances.leafSilentAt, u.hub.disturbances.leafSilentAt = u.hub.now, u.hub.now
	}
	if u.Connected() || !admits(u.edge) || u.edge.Paused || u.edge.stopping.shutsDown() {
		u.redialAfter(leafReconnect)
		return
	}

	u.Hub = (u.Hub + 1) % u.hub.Machines()
	if u.Up[u.Hub].Shape().Silent || u.Down[u.Hub].Shape().Silent {
		u.redialAfter(leafDialTimeout)
		return
	}
	if hub := u.hub.machines[u.Hub]; admits(hub) && !hub.Paused && hub.stopping == nil {
		u.connect(hub)
	}
	u.redialAfter(leafReconnect)
}

func (u *Uplink) connect(hub *machine) {
	dialed, accepted := u.edge.newLeafLink(), hub.newLeafLink()
	dialed.far, accepted.far = hub, u.edge
	accepted.hidesQueues = u.WithoutQueues
	joinLinks(dialed, accepted, u.Up[u.Hub])
	joinLinks(accepted, dialed, u.Down[u.Hub])
	u.link, u.accepted = dialed, append(u.accepted, accepted)
	u.Connections++
	u.edge.w.Watcher.Links(dialed.leafEnd(), accepted.leafEnd())

	remote := &event.Uplink{
		Account: "$G", DenyImports: u.DenyImports, DenyExports: u.DenyExports,
		Compression: wire.Compression{Mode: wire.CompressionOff}, Negotiated: wire.CompressionOff,
	}
	u.edge.step(event.Input{Kind: event.Opened, Conn: dialed.ID, Text: clientAddress, ConnType: auth.LeafNode, Uplink: remote})
	hub.step(event.Input{Kind: event.Opened, Conn: accepted.ID, Text: clientAddress, ConnType: auth.LeafNode})
}

// hideQueues gives the field of a CONNECT that offers MQTT queues a name which no server knows.
func hideQueues(ops []wire.Op) {
	for i := range ops {
		ops[i].Args = bytes.Replace(ops[i].Args, []byte(`"weir_queues"`), []byte(`"unknown"`), 1)
	}
}

// newLeafLink returns one end of a leaf connection. It has no client.
func (m *machine) newLeafLink() *Link {
	w := m.w
	w.nextID++
	l := &Link{ID: w.nextID, machine: m, gen: m.Gen, nodeOpen: true, leaf: true}
	l.parser = wire.NewLeafParser(wire.Limits{ControlLineBytes: wire.DefaultControlLineBytes, PayloadBytes: wire.DefaultPayloadBytes})
	w.links[l.ID] = l
	w.trace.Add(trace.Opened, uint64(l.ID), 0, []byte("leaf connection of "+m.Name))
	return l
}

func (l *Link) leafEnd() watch.LeafEnd {
	return watch.LeafEnd{Site: l.machine.w.site.Name, Node: l.machine.Index, ID: l.ID}
}

// joinLinks leads what one server writes over a line to another.
func joinLinks(from, to *Link, line *network.Line) {
	pipe := line.Pipe(network.Ends{
		Receive: func(data []byte) { to.tellServer(sched.Event{Kind: evToNode, Bytes: data}) },
		Written: func(n int) { from.tellServer(sched.Event{Kind: evFlushed, N: uint64(n)}) },
		Closed: func() {
			to.tellServer(sched.Event{Kind: evHangup, N: uint64(wire.ClientClosed)})
			if from.parted {
				to.down.Close() // the server that stops waits for this
			}
		},
	})
	from.down, to.up = pipe, pipe
}

// tellServer handles an event of the link at once.
func (l *Link) tellServer(e sched.Event) {
	w := l.machine.w
	e.At, e.Node, e.Gen, e.Conn = w.now, uint32(l.machine.Index), l.gen, uint64(l.ID)
	w.handle(&e)
}
