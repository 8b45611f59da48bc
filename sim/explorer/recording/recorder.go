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

// Recorder looks at one run. Begin is for sim.Options.Watch.
type Recorder struct {
	world *world.World
	trace *trace.Trace
	texts texts

	messages []message
	sent     map[frameKey]int     // the newest message between servers with the same frame
	flying   map[*byte][]int      // messages between servers by the bytes that carry them
	toServer map[ident.Conn][]int // messages under way on a connection, the oldest first
	toClient map[arrival]int
	submits  []mark // work for the disk, by worker
	steps    []mark // ends of steps, by server

	strikes    []strike
	injections map[int]injection // by event

	groups   []Group
	groupOf  map[ident.Group]int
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
		toClient: map[arrival]int{}, groupOf: map[ident.Group]int{}, replicas: map[replicaKey]*known{}, injections: map[int]injection{},
	}
}

// Begin looks at a run that is about to begin and whose trace is kept.
func (r *Recorder) Begin(w *world.World, tr *trace.Trace) {
	r.world, r.trace = w, tr
	w.Watcher = r
}

// event is the newest event of the trace.
func (r *Recorder) event() int { return len(r.trace.Records) - 1 }

// Sends implements watch.Watcher.
func (r *Recorder) Sends(from, to int, frames []byte) {
	each(frames, func(frame []byte) {
		m := message{from: from, to: to, sent: r.trace.Time, arrives: None, cause: r.event(), effect: None}
		r.describeFrame(&m, frame)
		r.sent[frameKey{from, to, sum(frame)}] = len(r.messages)
		r.messages = append(r.messages, m)
	})
}

// Passes implements watch.Watcher.
func (r *Recorder) Passes(from, to int, at int64, frames []byte) {
	var all []int
	each(frames, func(frame []byte) {
		i, known := r.sent[frameKey{from, to, sum(frame)}]
		if !known {
			return
		}
		if r.messages[i].arrives != None { // It comes twice.
			r.messages = append(r.messages, r.messages[i])
			i = len(r.messages) - 1
			r.messages[i].effect = None
		}
		r.messages[i].arrives = at
		all = append(all, i)
	})
	if len(all) > 0 {
		r.flying[&frames[0]] = all
	}
}

// Arrives implements watch.Watcher.
func (r *Recorder) Arrives(_ int, frames []byte) {
	if len(frames) == 0 {
		return
	}
	for _, i := range r.flying[&frames[0]] {
		r.messages[i].effect, r.messages[i].arrives = r.event(), r.trace.Time
	}
	delete(r.flying, &frames[0])
}

// Carries implements watch.Watcher.
func (r *Recorder) Carries(c watch.Connection, at int64, data []byte) {
	m := message{from: c.Node, to: c.Client, sent: r.trace.Time, arrives: at, cause: r.event(), effect: None, group: None}
	m.kind, m.text = FromServer, r.texts.add(line(data))
	if !c.ToServer {
		r.toClient[arrival{c.Client, at}] = len(r.messages)
		r.messages = append(r.messages, m)
		return
	}
	m.from, m.to, m.kind = c.Client, c.Node, FromClient
	if m.cause >= 0 && !ofClient(r.trace.Records[m.cause].Code) {
		m.cause = None // it answers a ping or dials
	}
	r.toServer[c.ID] = append(r.toServer[c.ID], len(r.messages))
	r.messages = append(r.messages, m)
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
func (r *Recorder) Submits(node int, ops []event.Op) {
	for i := range ops {
		worker := node*workers + int(ops[i].Queue())
		r.submits = append(r.submits, mark{r.event(), worker})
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
