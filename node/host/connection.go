package host

import (
	"crypto/tls"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"weir/node/auth"
	"weir/node/broker/fastpath"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// connection is a client or leaf connection. It is the tcp.Handler of its Conn.
type connection struct {
	*tcp.Conn
	host *Host
	// feedback passes orders to the dialer of a remote; nil for accepted connections.
	feedback func(*event.LeafOrder)
	// port is the type of the port that has accepted the connection.
	port auth.ConnType
	// stranger is set if the fence of that port has let the connection pass on condition that it logs in.
	stranger auth.Stranger
	// tls is the state after the TLS handshake of an accepted connection, or nil. Host.mu guards it.
	tls *tls.ConnectionState
	// mqttVersion is the mqttwire.Version of an MQTT client, for the protocol trace.
	mqttVersion atomic.Uint32
	// mqttClient is the client ID that an MQTT client has sent, or empty. It belongs to the reader.
	mqttClient string
	// parted is set once the client has been sent away. Host.mu guards it.
	parted bool

	// queued is locked while the reader has an input in Host.queue, so that Closed can wait for that input.
	queued sync.Mutex

	// mu guards the client's session while several readers route messages to it, see route.
	mu sync.Mutex
	// written counts sent bytes that have not been reported to the session. listed is set while the connection is in Host.written.
	written atomic.Int64
	listed  atomic.Bool

	// The remaining fields belong to the reader: receivers to flush, receivers over their pending limit, the number of batches until direct
	// routing is tried again, and the last such backoff.
	touched touched
	crowded []ident.Conn
	skips   int
	skipped int
}

// newConnection wraps the socket of a client or of a leaf node.
func (h *Host) newConnection(id ident.Conn, sock *net.TCPConn) (c *connection, err error) {
	c = &connection{host: h}
	c.Conn, err = tcp.NewConn(id, sock, c, h.options.WriteDeadline)
	if err != nil {
		return nil, err
	}
	c.SetWritePolicy(h.options.WritePolicy)
	c.limitMemory()
	return c, nil
}

// skipsMax bounds the backoff, in batches, after direct routing has failed. For a client that publishes to streams every attempt is wasted.
const skipsMax = 63

// Ops implements tcp.Handler. It routes a leading run of client-to-client messages directly and passes the rest to the engine.
func (c *connection) Ops(_ ident.Conn, ops []wire.Op) {
	for len(ops) > 0 && ops[0].Kind == wire.KindPub && !c.host.tracer.Load().logsTraffic() {
		if c.skips > 0 {
			c.skips--
			break
		}
		n := c.route(ops)
		if n == 0 {
			c.skipped = min(2*c.skipped+1, skipsMax)
			c.skips = c.skipped
			break
		}
		c.skipped = 0
		ops = ops[n:]
	}
	if len(ops) > 0 {
		(*clients)(c.host).Ops(c, ops)
	}
}

// route delivers messages under the read lock, concurrently with other readers. It returns the number of operations consumed.
func (c *connection) route(ops []wire.Op) (done int) {
	h := c.host
	h.mu.RLock()
	shared := h.node.Engine().Shared()
	if shared {
		ops = ops[:h.takeRoutingTurn(ident.Conn(c.ID()), len(ops))]
	}
	from := h.node.Engine().Broker().FastPathSession(ident.Conn(c.ID()))
	if from == nil || h.phase().Draining() {
		h.mu.RUnlock()
		return 0
	}
	r := h.routers.take(c.ID())
	now := (*clock)(h).Now()
	done = r.Route(from, ops)
	stalls, stallNanos := c.queueParcels(r, now)
	c.mu.Lock()
	r.Finish(now, stalls)
	c.mu.Unlock()
	r.mu.Unlock()
	if shared {
		h.chargeRouting(from.Identity().Account, now.Mono)
	}
	h.mu.RUnlock()
	if stallNanos > 0 {
		c.Stall(time.Duration(stallNanos))
	}
	c.touched.flush()
	clear(c.touched)
	c.touched = c.touched[:0]
	for _, id := range c.crowded {
		h.step(event.Input{Kind: event.Flushed, Conn: id}) // closes the client
	}
	c.crowded = c.crowded[:0]
	return done
}

// queueParcels queues the routed messages at their receivers. It returns how many of those are congested and how long the publisher must stall.
func (c *connection) queueParcels(r *router, now event.Time) (stalls int, stallNanos int64) {
	parcels := r.Parcels()
	for i := range parcels {
		p := &parcels[i]
		to := c.host.conns[p.To.ID()]
		if to == nil {
			continue // closed, but the engine does not know yet
		}
		to.mu.Lock()
		fits, stall := p.Arrive(now, int(to.written.Swap(0)))
		to.mu.Unlock()
		if !fits {
			c.crowded = append(c.crowded, p.To.ID())
			c.host.release(p.Bytes)
			continue
		}
		to.Queue(p.Bytes)
		c.touched = append(c.touched, to.Conn)
		if stall > 0 {
			stalls, stallNanos = stalls+1, max(stallNanos, stall)
		}
	}
	return stalls, stallNanos
}

// Written implements tcp.Handler. The bytes are reported with the next step.
func (c *connection) Written(_ ident.Conn, n int, buffer []byte) {
	lists := false
	if n > 0 {
		c.written.Add(int64(n))
		lists = !c.listed.Load() && !c.listed.Swap(true)
	}
	if !lists && cap(buffer) == 0 {
		return
	}
	c.host.writtenMu.Lock()
	defer c.host.writtenMu.Unlock()
	if lists {
		c.host.written = append(c.host.written, c)
	}
	c.host.keep(buffer)
}

// Refused implements tcp.Handler.
func (c *connection) Refused(id ident.Conn, failure wire.Failure) {
	(*clients)(c.host).Refused(id, failure)
}

// Closed implements tcp.Handler. A failed write can end a connection while its last input is queued. The engine must get that input first,
// because it ignores the publishes, acks and DISCONNECT of a closed connection.
func (c *connection) Closed(id ident.Conn, reason wire.Reason) {
	report := func() {
		defer c.queued.Unlock()
		(*clients)(c.host).Closed(id, reason)
	}
	if c.queued.TryLock() {
		report()
		return
	}
	go func() { // the caller may have the output of other connections to write
		c.queued.Lock()
		report()
	}()
}

// Greet implements tcp.Handler.
func (c *connection) Greet(id ident.Conn) { (*clients)(c.host).Greet(id) }

// router is a fastpath.Router with its lock.
type router struct {
	mu sync.Mutex
	*fastpath.Router
}

// routers holds one router per CPU, so that connections share their subject caches.
type routers []*router

func newRouters(buffer func() []byte) routers {
	rs := make(routers, processors())
	for i := range rs {
		rs[i] = &router{Router: fastpath.New(rand.NewPCG(rand.Uint64(), rand.Uint64()), buffer)}
	}
	return rs
}

// take locks and returns a router, preferably the same one for each call with an id.
func (rs routers) take(id uint64) *router {
	first := int(id % uint64(len(rs)))
	for i := range rs {
		if r := rs[(first+i)%len(rs)]; r.mu.TryLock() {
			return r
		}
	}
	r := rs[first]
	r.mu.Lock()
	return r
}

// flushStats adds directly routed messages to the account statistics. Host.mu is held.
func (rs routers) flushStats() {
	for _, r := range rs {
		r.FlushStats()
	}
}
