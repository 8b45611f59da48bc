package recording

import (
	"encoding/binary"

	"weir/node/event"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/sim/world"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Recorder looks at one run, or at one of its inner simulations. Begin is for sim.Options.Watch.
type Recorder struct {
	sites   []*site
	servers []Lane
	places  []place // by event
	full    bool    // a trace keeps no more records
	texts   texts

	// inner holds a recorder for each set of sites that a scenario has run, and began says when the main world stood still for this one.
	inner []*Recorder
	began int64

	messages []message
	sent     map[frameKey]int     // the newest message between servers with the same frame
	flying   map[*byte][]int      // messages between servers by the bytes that carry them
	toServer map[ident.Conn][]int // messages under way on a connection, the oldest first
	toClient map[arrival]int
	leafEnds map[ident.Conn]*leafEnd
	submits  []mark // work for the disk, by worker
	steps    []mark // ends of steps, by server

	strikes    []strike
	injections map[int]injection // by event

	groups   []Group
	replicas map[replicaKey]*known
	states   States
	logs     Logs
}

// message is one frame or piece of a connection.
type message struct {
	from, to      int
	sent, arrives int64
	cause, effect int
	kind          Kind
	group, text   int
	term          uint64
}

// frameKey tells frames apart on their way, by their checksum.
type frameKey struct {
	from, to int
	sum      uint32
}

// mark says that something happened right behind an event.
type mark struct{ event, where int }

// arrival is when bytes reach a client.
type arrival struct {
	client int
	at     int64
}

// New returns a recorder for one run.
func New() *Recorder {
	return &Recorder{
		texts: newTexts(), sent: map[frameKey]int{}, flying: map[*byte][]int{}, toServer: map[ident.Conn][]int{},
		toClient: map[arrival]int{}, replicas: map[replicaKey]*known{}, injections: map[int]injection{}, leafEnds: map[ident.Conn]*leafEnd{},
	}
}

// Begin looks at a run that is about to begin.
func (r *Recorder) Begin(w *world.World, tr *trace.Trace) {
	r.watch("", w, tr)
	w.WatchSites = func() world.SiteWatcher {
		inner := New()
		inner.began = w.Now()
		r.inner = append(r.inner, inner)
		return inner.watch
	}
}

// event is the newest event.
func (r *Recorder) event() int { return len(r.places) - 1 }

// Sends implements watch.Watcher.
func (s *site) Sends(from, to int, frames []byte) {
	from, to = s.lane(from), s.lane(to)
	each(frames, func(frame []byte) {
		m := message{from: from, to: to, sent: s.world.Now(), arrives: None, cause: s.event(), effect: None}
		s.describeFrame(&m, frame)
		s.sent[frameKey{from, to, sum(frame)}] = len(s.messages)
		s.messages = append(s.messages, m)
	})
}

// Passes implements watch.Watcher.
func (s *site) Passes(from, to int, at int64, frames []byte) {
	from, to = s.lane(from), s.lane(to)
	var all []int
	each(frames, func(frame []byte) {
		i, known := s.sent[frameKey{from, to, sum(frame)}]
		if !known {
			return
		}
		if s.messages[i].arrives != None { // It comes twice.
			s.messages = append(s.messages, s.messages[i])
			i = len(s.messages) - 1
			s.messages[i].effect = None
		}
		s.messages[i].arrives = at
		all = append(all, i)
	})
	if len(all) > 0 {
		s.flying[&frames[0]] = all
	}
}

// Arrives implements watch.Watcher.
func (s *site) Arrives(_ int, frames []byte) {
	if len(frames) == 0 {
		return
	}
	for _, i := range s.flying[&frames[0]] {
		s.messages[i].effect, s.messages[i].arrives = s.event(), s.world.Now()
	}
	delete(s.flying, &frames[0])
}

// Carries implements watch.Watcher.
func (s *site) Carries(c watch.Connection, at int64, data []byte) {
	c.ID, c.Client, c.Node = s.conn(c.ID), s.client(c.Client), s.lane(c.Node)
	m := message{from: c.Node, to: c.Client, sent: s.world.Now(), arrives: at, cause: s.event(), effect: None, group: None}
	m.kind, m.text = FromServer, s.texts.add(line(data))
	if !c.ToServer {
		s.toClient[arrival{c.Client, at}] = len(s.messages)
		s.messages = append(s.messages, m)
		return
	}
	m.from, m.to, m.kind = c.Client, c.Node, FromClient
	if m.cause >= 0 && !ofClient(s.places[m.cause].translated().Code) {
		m.cause = None // it answers a ping or dials
	}
	s.toServer[c.ID] = append(s.toServer[c.ID], len(s.messages))
	s.messages = append(s.messages, m)
}

// ofClient says whether events of a code happen at a client.
func ofClient(code trace.Code) bool {
	switch code {
	case trace.Call, trace.Return, trace.Unknown, trace.Deliver:
		return true
	}
	return false
}

// workers is how many workers each server has for its disk.
const workers = event.DiskQueues

// Submits implements watch.Watcher.
func (s *site) Submits(node int, ops []event.Op) {
	for i := range ops {
		worker := s.lane(node)*workers + int(ops[i].Queue())
		s.submits = append(s.submits, mark{s.event(), worker})
	}
}

// each calls f for every frame.
func each(frames []byte, f func(frame []byte)) {
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err != nil {
			return // The world has reported it.
		}
		f(frame)
		frames = rest
	}
}

// sum is the checksum of a frame.
func sum(frame []byte) uint32 { return binary.LittleEndian.Uint32(frame[4:]) }

// clientName returns the label of a client's lane.
func clientName(p *plan.Plan, client int) string {
	switch {
	case client < p.Clients:
		return "client " + digits(client+1)
	case client == p.Clients && p.Machines() > 1:
		return "operator"
	case p.Machines() == 1:
		return "setup " + digits(client-p.Clients+1)
	default:
		return "setup " + digits(client-p.Clients)
	}
}
