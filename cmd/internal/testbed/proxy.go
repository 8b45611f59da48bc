//go:build unix

package testbed

import (
	"net"
	"sync"
	"time"
)

// Direction is one of the two directions of a connection through a Proxy.
type Direction bool

// The directions.
const (
	ToTarget   Direction = true
	FromTarget Direction = false
)

// chunkMax is how much a proxy moves at once.
const chunkMax = 32 << 10

// Proxy forwards TCP connections to one address, and disturbs them on request. It is safe for concurrent use.
type Proxy struct {
	listener net.Listener
	target   string

	mu       sync.Mutex
	changed  *sync.Cond
	stalled  map[Direction]bool
	delay    map[Direction]time.Duration
	refusing bool
	open     map[net.Conn]bool
}

// NewProxy listens on address and forwards to target.
func NewProxy(address, target string) (*Proxy, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	p := &Proxy{
		listener: listener, target: target,
		stalled: map[Direction]bool{}, delay: map[Direction]time.Duration{}, open: map[net.Conn]bool{},
	}
	p.changed = sync.NewCond(&p.mu)
	go p.accept()
	return p, nil
}

// Address returns the address that the proxy listens on.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Stall silently holds back all that travels in a direction, or lets it go on. Nothing is lost unless the connection ends meanwhile.
func (p *Proxy) Stall(d Direction, on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalled[d] = on
	p.changed.Broadcast()
}

// Delay sets how long each chunk that travels in a direction is held back.
func (p *Proxy) Delay(d Direction, by time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay[d] = by
}

// Refuse closes all connections, with whatever is stalled in them, and from then on each new one. With false it accepts them again.
func (p *Proxy) Refuse(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusing = on
	if !on {
		return
	}
	for c := range p.open {
		_ = c.Close() // the other side learns of it, or is gone
	}
	clear(p.open)
	p.changed.Broadcast()
}

// Close ends all connections and stops listening.
func (p *Proxy) Close() error {
	p.Refuse(true)
	return p.listener.Close()
}

func (p *Proxy) accept() {
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		go p.join(near)
	}
}

// join connects a dialer with the target, once both directions are open.
func (p *Proxy) join(near net.Conn) {
	if !p.keep(near) {
		return
	}
	defer p.drop(near)
	if !p.pass(near, ToTarget) || !p.pass(near, FromTarget) {
		return
	}
	far, err := net.Dial("tcp", p.target)
	if err != nil || !p.keep(far) {
		return
	}
	go p.move(near, far, FromTarget)
	p.move(far, near, ToTarget)
}

// move copies one direction until the connection ends, then ends both sides.
func (p *Proxy) move(to, from net.Conn, d Direction) {
	defer p.drop(to)
	defer p.drop(from)
	chunk := make([]byte, chunkMax)
	for {
		n, readErr := from.Read(chunk)
		// A close travels in packets too, so it waits like data.
		if !p.pass(to, d) {
			return
		}
		if _, err := to.Write(chunk[:n]); err != nil || readErr != nil {
			return
		}
	}
}

// pass waits out the delay and the stall of a direction. It reports false if c has been closed.
func (p *Proxy) pass(c net.Conn, d Direction) bool {
	p.mu.Lock()
	delay := p.delay[d]
	p.mu.Unlock()
	time.Sleep(delay)

	p.mu.Lock()
	defer p.mu.Unlock()
	for p.stalled[d] && p.open[c] {
		p.changed.Wait()
	}
	return p.open[c]
}

// keep notes an open connection, or closes it if the proxy refuses.
func (p *Proxy) keep(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusing {
		_ = c.Close() // nothing was sent on it
		return false
	}
	p.open[c] = true
	return true
}

func (p *Proxy) drop(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] {
		delete(p.open, c)
		_ = c.Close() // the other side learns of it, or is gone
		p.changed.Broadcast()
	}
}
