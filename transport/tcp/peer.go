package tcp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"weir/transport/peerwire"
)

// The bounds of a connection between servers.
const (
	// PeerReadBytes is the size of the read buffer; it grows for a frame that is larger, and shrinks again when it is empty
	// and larger than PeerReadKeptBytes.
	PeerReadBytes     = 256 << 10
	PeerReadKeptBytes = 4 << 20
	// A session ends if more than PeerQueueBytesMax is queued and the other server has read nothing for PeerStandstillMax. Above half of
	// that, datagram frames are dropped. A server that keeps reading may have up to PeerQueueReadMax queued, because single messages can be
	// large.
	PeerQueueBytesMax = 128 << 20
	PeerQueueReadMax  = 4 * PeerQueueBytesMax
	PeerStandstillMax = time.Second
)

// TCP keep-alive settings.
const (
	keepAliveIdle     = 5 * time.Second
	keepAliveInterval = time.Second
	keepAliveCount    = 5
)

// ErrPeerSlow ends a session whose other side does not read fast enough.
var ErrPeerSlow = errors.New("the other server reads too slowly")

// ErrPeerSilent ends a session whose heartbeats have stopped.
var ErrPeerSilent = errors.New("the other server has said nothing")

var errAvoided = errors.New("the address is skipped")

// PeerOptions configures a connection between servers.
type PeerOptions struct {
	// TLS is nil for a plain connection.
	TLS *tls.Config
	// Timeout bounds dialing and, separately, the handshake.
	Timeout time.Duration
	// WriteDeadline bounds a blocked write.
	WriteDeadline time.Duration
	// WritePolicy says when that deadline is missed.
	WritePolicy WritePolicy
	// Silence is the read timeout of a session, which may be exceeded by an eighth; 0 means none.
	Silence time.Duration
	// Avoid lists addresses, as "ip:port", that DialPeer skips among those of a name.
	Avoid []string
	// Release takes back written buffers. It must not block.
	Release func(buffer []byte)
}

// PeerConn is a connection to another server. It carries the greetings of the handshake, then frames.
//
// One goroutine performs the handshake with Greet and Greeted. After Start, Queue, Flush and Close are safe for concurrent use, and one
// goroutine calls Run.
type PeerConn struct {
	sock    net.Conn // the TLS connection, if there is one
	base    net.Conn // the socket itself; closing the TLS layer could block
	options PeerOptions

	mu      sync.Mutex
	queue   peerQueue
	queued  int       // bytes that are not written yet
	movedAt time.Time // time of the last progress while the queue is long
	writing bool      // a goroutine is writing, and will drain the queue before it stops
	closing bool      // close once the queue is empty
	closed  bool
	err     error // why it is closed

	taken   peerQueue    // owned by the writer
	partial partialWrite // owned by the writer
	joined  []byte       // owned by the writer
	direct  direct       // owned by the writer

	raw       syscall.RawConn // of base
	borrower  Borrower        // may be nil
	awaitedAt time.Time       // owned by the reader: when it last extended the read deadline

	framesIn, framesOut, bytesIn, bytesOut, lastNanos atomic.Int64 // as in PeerTraffic
}

// DialPeer connects to a server, trying all addresses of its name.
func DialPeer(ctx context.Context, address string, o PeerOptions) (*PeerConn, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	dialer := net.Dialer{KeepAliveConfig: keepAlive(), Control: func(_, resolved string, _ syscall.RawConn) error {
		if slices.Contains(o.Avoid, resolved) {
			return errAvoided // the dialer goes on to the next address
		}
		return nil
	}}
	sock, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	p, err := newPeer(sock, o)
	if err != nil || o.TLS == nil {
		return p, err
	}
	return p, p.protect(tls.Client(Resumable(sock), o.TLS))
}

// AcceptPeer wraps an accepted socket.
func AcceptPeer(sock *net.TCPConn, o PeerOptions) (*PeerConn, error) {
	if err := sock.SetKeepAliveConfig(keepAlive()); err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	p, err := newPeer(sock, o)
	if err != nil || o.TLS == nil {
		return p, err
	}
	return p, p.protect(tls.Server(Resumable(sock), o.TLS))
}

func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount}
}

// newPeer takes ownership of the socket and starts the handshake timeout.
func newPeer(sock net.Conn, o PeerOptions) (*PeerConn, error) {
	p := &PeerConn{sock: sock, base: sock, options: o}
	err := sock.SetDeadline(time.Now().Add(o.Timeout))
	if plain, ok := sock.(*net.TCPConn); ok && err == nil {
		if p.raw, err = plain.SyscallConn(); err == nil {
			err = p.direct.open(plain)
		}
	}
	if err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	return p, nil
}

// protect performs the TLS handshake.
func (p *PeerConn) protect(sock *tls.Conn) error {
	p.sock = sock
	if err := sock.Handshake(); err != nil {
		p.Close(err)
		return fmt.Errorf("TLS route handshake: %w", err)
	}
	return nil
}

// Address returns the remote address.
func (p *PeerConn) Address() net.Addr { return p.sock.RemoteAddr() }

// TLS returns the state of the TLS session, or nil for a plain connection.
func (p *PeerConn) TLS() *tls.ConnectionState {
	if sock, ok := p.sock.(*tls.Conn); ok {
		return new(sock.ConnectionState())
	}
	return nil
}

// Greet sends a greeting.
func (p *PeerConn) Greet(g *peerwire.Greeting) error {
	data, err := peerwire.AppendGreeting(nil, g)
	if err != nil {
		return err
	}
	_, err = p.sock.Write(data)
	return err
}

// Greeted reads exactly one greeting.
func (p *PeerConn) Greeted() (*peerwire.Greeting, error) {
	var head [peerwire.GreetingHeadBytes]byte
	if _, err := io.ReadFull(p.sock, head[:]); err != nil {
		return nil, err
	}
	n, err := peerwire.GreetingLength(head[:])
	if err != nil {
		return nil, err
	}
	data := make([]byte, n)
	if _, err := io.ReadFull(p.sock, data); err != nil {
		return nil, err
	}
	return peerwire.ParseGreeting(data)
}

// Start ends the handshake. The final greeting, unless nil, is sent before any frame.
func (p *PeerConn) Start(last *peerwire.Greeting) error {
	if err := p.sock.SetDeadline(time.Time{}); err != nil {
		return err
	}
	p.lastNanos.Store(time.Now().UnixNano())
	if last == nil {
		return nil
	}
	data, err := peerwire.AppendGreeting(nil, last)
	p.mu.Lock()
	p.queue.add(data)
	p.queued += len(data)
	p.mu.Unlock()
	return err
}

// Run passes batches of complete frames to take, valid until it returns. While a frame is slow to arrive, it passes an empty batch
// every peerwire.ProgressNanos. Run returns the error that ended the connection.
func (p *PeerConn) Run(take func(frames []byte)) error {
	reader, err := newReader(p.sock, p.base)
	if err != nil {
		p.Close(err)
		return p.Err()
	}

	// The loop has a goroutine of its own, so that the caller learns of the end even while a borrowed one is stuck.
	ended := make(chan struct{})
	loop := readLoop{read: p.frameReader(reader, take), wait: func() bool { return true }, borrower: p.borrower, ended: func() { close(ended) }}
	go loop.run()
	<-ended
	return p.Err()
}

// Lend lets b use the goroutine that reads. It must be called before Run.
func (p *PeerConn) Lend(b Borrower) { p.borrower = b }

// frameReader returns the readLoop.read of Run.
func (p *PeerConn) frameReader(reader io.Reader, take func(frames []byte)) func() bool {
	buffer, have := make([]byte, PeerReadBytes), 0
	return func() bool {
		if err := p.awaitMore(); err != nil {
			p.Close(err)
			return false
		}
		n, err := reader.Read(buffer[have:])
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) {
			n, err = p.readLate(reader, buffer[have:])
		}
		have += n
		p.bytesIn.Add(int64(n))
		whole, frames, wrong := wholeFrames(buffer[:have])
		stillArriving := whole == 0 && n > 0 && time.Now().UnixNano()-p.lastNanos.Load() >= peerwire.ProgressNanos
		if whole > 0 || stillArriving {
			p.framesIn.Add(int64(frames))
			p.lastNanos.Store(time.Now().UnixNano())
			take(buffer[:whole])
			have = copy(buffer, buffer[whole:have])
		}
		if err = errors.Join(wrong, err); err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) {
				err = fmt.Errorf("%w for %v", ErrPeerSilent, p.options.Silence)
			}
			p.Close(err)
			return false
		}
		switch {
		case have == len(buffer):
			larger := make([]byte, min(2*len(buffer), peerwire.HeadBytes+peerwire.FrameBytesMax))
			copy(larger, buffer)
			buffer = larger
		case have == 0 && len(buffer) > PeerReadKeptBytes:
			buffer = make([]byte, PeerReadBytes)
		}
		return true
	}
}

// awaitMore extends the read deadline. Doing so on every read would be costly, so it happens only after a sixteenth of the timeout, and the
// deadline is longer to compensate.
func (p *PeerConn) awaitMore() error {
	if p.options.Silence == 0 {
		return nil
	}
	now, slack := time.Now(), p.options.Silence/16
	if now.Sub(p.awaitedAt) < slack {
		return nil
	}
	p.awaitedAt = now
	return p.sock.SetReadDeadline(now.Add(p.options.Silence + slack))
}

// readLate tries one more read after a timeout. If this process was paused or starved, data may have arrived in time.
func (p *PeerConn) readLate(reader io.Reader, buffer []byte) (int, error) {
	p.awaitedAt = time.Time{}
	if err := p.sock.SetReadDeadline(time.Now().Add(p.options.Silence / 16)); err != nil {
		return 0, err
	}
	return reader.Read(buffer)
}

// wholeFrames returns the size and number of the complete, valid frames at the start of data. An error refers to the frame after them.
func wholeFrames(data []byte) (whole, frames int, err error) {
	for len(data)-whole >= peerwire.HeadBytes {
		n, err := peerwire.Length(data[whole:])
		if err != nil {
			return whole, frames, err
		}
		if len(data)-whole < peerwire.HeadBytes+n {
			break
		}
		if err := peerwire.Verify(data[whole : whole+peerwire.HeadBytes+n]); err != nil {
			return whole, frames, err
		}
		whole += peerwire.HeadBytes + n
		frames++
	}
	return whole, frames, nil
}

// Ended reports whether the other side has closed the connection, even if Run is still reading earlier data. It asks the kernel only after
// a period of silence.
func (p *PeerConn) Ended(silence time.Duration) bool {
	if p.raw == nil || time.Now().UnixNano()-p.lastNanos.Load() < int64(silence) {
		return false
	}
	ended := false // escapes, so it is declared only where it is needed
	err := p.raw.Control(func(fd uintptr) { ended = hungUp(fd) })
	return err != nil || ended
}

// Close closes the connection immediately. The first reason is kept.
func (p *PeerConn) Close(reason error) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}
	p.closed, p.err, p.queue = true, reason, peerQueue{}
	p.mu.Unlock()
	// The other side may be gone already; there is nothing to do about an error here.
	_ = p.base.Close()
}

// Finish ends the connection when everything queued is written, or after the write deadline.
func (p *PeerConn) Finish(reason error) {
	p.mu.Lock()
	idle := !p.writing && len(p.queue.buffers) == 0
	if !idle && !p.closing {
		// If this fails, so does the write, which closes the connection.
		_ = p.sock.SetWriteDeadline(time.Now().Add(p.options.WriteDeadline))
	}
	p.closing = true
	if p.err == nil {
		p.err = reason
	}
	p.mu.Unlock()
	if idle {
		p.Close(reason)
		return
	}
	p.Flush()
}

// Err returns the reason why the connection ended.
func (p *PeerConn) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// PeerTraffic holds the counters of a connection between servers.
type PeerTraffic struct {
	// FramesIn and BytesIn count received frames, FramesOut and BytesOut queued ones.
	FramesIn, FramesOut, BytesIn, BytesOut int64
	// Pending is how many bytes wait to be written.
	Pending int
	// LastNanos is when the last frame came, in unix nanoseconds.
	LastNanos int64
}

// Traffic returns the current counters.
func (p *PeerConn) Traffic() PeerTraffic {
	p.mu.Lock()
	pending := p.queued
	p.mu.Unlock()
	return PeerTraffic{
		FramesIn: p.framesIn.Load(), FramesOut: p.framesOut.Load(), BytesIn: p.bytesIn.Load(), BytesOut: p.bytesOut.Load(),
		Pending: pending, LastNanos: p.lastNanos.Load(),
	}
}
