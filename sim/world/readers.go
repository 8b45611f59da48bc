package world

import (
	"slices"

	"weir/node"
	"weir/node/broker/fastpath"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/sim/internal/keyed"
	"weir/spec/ident"
	"weir/transport/wire"
)

// A readerPool routes messages between the clients of a simulated server without its engine, as the readers of their connections do in
// production (package fastpath).
//
// There several readers work side by side. Here one works after the other, but what clients get of its messages is handed over later, client by
// client and mixed with what other readers hand over. Which comes first is a choice of the seed. As in production everything has been handed
// over when the engine works, and before the same client is heard again.

// busyMax is how many readers are at work at the same time.
const busyMax = 3

// readerServer is the readers' interface to their server.
type readerServer struct {
	Node *node.Node
	// Now and Send are the node's clock and network.
	Now  func() event.Time
	Send func([]event.ConnOut)
	// Key is the key of the run's draws, Life the number of the process.
	Key  keyed.Key
	Life uint64
}

// readerPool are those of the connections of one server.
type readerPool struct {
	readerServer
	// draws is how many draws there were at the time drawn: they are keyed by both.
	drawn int64
	draws uint64

	idle []*fastpath.Router
	busy []*reader
	// crowded are clients that the engine has to close: too much waits for them.
	crowded []ident.Conn
}

// reader is one that has routed messages and not handed over everything.
type reader struct {
	router *fastpath.Router
	conn   ident.Conn
	left   []session.Parcel
}

// newReaderPool returns the readers of a server that has just started.
func newReaderPool(s readerServer) *readerPool { return &readerPool{readerServer: s} }

// Uint64 implements subs.Random.
func (r *readerPool) Uint64() uint64 {
	if now := r.Now().Mono; now != r.drawn {
		r.drawn, r.draws = now, 0
	}
	r.draws++
	return r.Key.Draw("readers", r.Life, uint64(r.drawn), r.draws)
}

// any returns the index of one of the readers that are busy.
func (r *readerPool) any() int { return int(r.Uint64() % uint64(len(r.busy))) }

// Busy reports whether deliveries are pending, in which case the owner must call Settle soon.
func (r *readerPool) Busy() bool { return len(r.busy) > 0 }

// Route routes the leading operations that concern only local clients and returns their number. The rest go to the engine.
func (r *readerPool) Route(conn ident.Conn, ops []wire.Op) int {
	if i := slices.IndexFunc(r.busy, func(b *reader) bool { return b.conn == conn }); i >= 0 {
		r.finish(i)
	}
	from := r.Node.Engine().Broker().FastPathSession(conn)
	if from == nil {
		return 0
	}
	if len(r.busy) == busyMax {
		r.finish(r.any())
	}
	if len(r.idle) == 0 {
		r.idle = append(r.idle, fastpath.New(r, func() []byte { return nil }))
	}
	last := len(r.idle) - 1
	b := &reader{router: r.idle[last], conn: conn}
	r.idle = r.idle[:last]
	done := b.router.Route(from, ops)
	b.left = b.router.Parcels()
	r.busy = append(r.busy, b)
	for len(r.busy) > 0 && r.Uint64()%4 > 0 {
		r.hand(r.any())
	}
	return done
}

// hand makes a reader deliver one client's parcel, or finish if none is left.
func (r *readerPool) hand(i int) {
	b := r.busy[i]
	if len(b.left) == 0 {
		b.router.Finish(r.Now(), 0)
		r.busy = slices.Delete(r.busy, i, i+1)
		r.idle = append(r.idle, b.router)
		return
	}
	p := &b.left[0]
	b.left = b.left[1:]
	if fits, _ := p.Arrive(r.Now(), 0); !fits {
		r.crowded = append(r.crowded, p.To.ID())
		return
	}
	r.Send([]event.ConnOut{{Conn: p.To.ID(), Bytes: p.Bytes}})
}

// finish makes a reader deliver all its parcels.
func (r *readerPool) finish(i int) {
	for b := r.busy[i]; i < len(r.busy) && r.busy[i] == b; {
		r.hand(i)
	}
}

// Drain has all readers hand over everything, and appends what the engine has to hear of it. It is called before each step of the engine.
func (r *readerPool) Drain(inputs []event.Input) []event.Input {
	for len(r.busy) > 0 {
		r.hand(r.any())
	}
	for _, router := range r.idle {
		router.FlushStats()
	}
	for _, conn := range r.crowded {
		inputs = append(inputs, event.Input{Kind: event.Flushed, Conn: conn})
	}
	r.crowded = r.crowded[:0]
	return inputs
}
