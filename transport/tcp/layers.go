package tcp

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"weir/spec/assert"
)

// TLS and WebSocket frames are layers on top of a socket, and cannot resume a write that the socket has taken only in part. A goroutine
// with a blocking write avoids that, but waking a thread for it costs more than a small write itself. So the caller of Flush passes a small
// output through the layers, and the socket below them keeps what the kernel does not take. Only that remainder needs a goroutine.
//
// The layers also write by themselves: TLS answers a request for new keys, and WebSocket a ping. Such a write holds the lock of its layer,
// and may block for as long as the peer does not read. The caller of Flush must never wait for it. So a direct write does not begin
// during a blocking write, and no write blocks during a direct write.

// The bounds on direct writes through layers. Other output gets a goroutine for each connection, so that a wide fan-out or a busy stream is
// encrypted on several processors.
const (
	// layeredBytesMax bounds the output of one connection.
	layeredBytesMax = 8 << 10
	// layeredConnsMax bounds the connections in one FlushAll.
	layeredConnsMax = 8
)

// FlushAll calls Flush for the connections, which are of type *Conn or *PeerConn, but encrypts for only a few on the caller's goroutine.
func FlushAll[C interface{ flush(mayEncrypt bool) }](conns []C) {
	for i, c := range conns {
		// The caller takes the last ones, so that the goroutines of the others run meanwhile.
		c.flush(len(conns)-i <= layeredConnsMax)
	}
}

// belowLayers returns what lies below WebSocket frames and TLS.
func belowLayers(sock net.Conn) net.Conn {
	switch layer := sock.(type) {
	case *framed:
		return belowLayers(layer.Conn)
	case *tls.Conn:
		return belowLayers(layer.NetConn())
	}
	return sock
}

// Resumable returns the socket on which to put TLS or WebSocket frames, so that an incomplete write can be resumed below them.
func Resumable(sock net.Conn) net.Conn {
	if _, already := belowLayers(sock).(*resumable); already {
		return sock
	}
	return &resumable{Conn: sock, reader: sock}
}

// resumable is the socket below the layers.
type resumable struct {
	net.Conn
	// retrying is nil until the first write with WriteAndRetry, so handshakes keep their own deadlines.
	retrying atomic.Pointer[retryingWriter]

	readMu sync.Mutex // linger reads beside the connection's reader
	reader io.Reader

	writeMu   sync.Mutex // held during each write; guards the following fields
	direct    *direct    // not nil during a direct write
	vector    [1][]byte  // the argument of direct.write, which would otherwise be allocated
	remainder []byte     // what the kernel has not taken of a direct write; it precedes all later bytes
}

// newReader returns the fastest reader for a connection whose handshakes are over. base is the socket below all layers.
func newReader(sock, base net.Conn) (io.Reader, error) {
	r, layered := belowLayers(sock).(*resumable)
	if !layered {
		return newDirectReader(sock)
	}
	reader, err := newDirectReader(base)
	if err != nil {
		return nil, err
	}

	r.readMu.Lock()
	defer r.readMu.Unlock()
	r.reader = reader
	return sock, nil
}

// Read implements net.Conn.
func (r *resumable) Read(p []byte) (int, error) {
	r.readMu.Lock()
	defer r.readMu.Unlock()
	return r.reader.Read(p)
}

// writeLayered passes p through the layers of sock without blocking. d writes to the socket below them. It takes all of p, or nothing if p
// needs a goroutine. If remains is set, the caller has to call writeRemainder.
func writeLayered(sock net.Conn, d *direct, p []byte) (n int, remains bool, err error) {
	r, layered := belowLayers(sock).(*resumable)
	if !layered || d.raw == nil || len(p) > layeredBytesMax {
		return 0, false, nil
	}

	frames, web := sock.(*framed)
	if web {
		// Compressing takes too long for the caller, and pongs hold the lock for as long as pings keep coming.
		if frames.deflates(p) || !frames.mu.TryLock() {
			return 0, false, nil
		}
		defer frames.mu.Unlock()
	}

	if !r.beginDirect(d) {
		return 0, false, nil
	}
	if web {
		n, err = frames.writeMessage(p)
	} else {
		n, err = sock.Write(p)
	}
	return n, r.endDirect(), err
}

// beginDirect keeps all writes from blocking until endDirect. It reports false if a write is under way.
func (r *resumable) beginDirect(d *direct) bool {
	if !r.writeMu.TryLock() {
		return false
	}
	defer r.writeMu.Unlock()
	r.direct = d
	return true
}

// endDirect reports whether there is a remainder.
func (r *resumable) endDirect() (remains bool) {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.direct = nil
	return len(r.remainder) > 0
}

// writeRemainder completes a writeLayered with a blocking write. extend begins a new deadline, as for WritePolicy.writer.
func writeRemainder(sock net.Conn, policy WritePolicy, extend func() bool) error {
	extend()
	policy.applyBelowLayers(sock, extend)
	return belowLayers(sock).(*resumable).writeVector(nil)
}

// Write implements net.Conn.
func (r *resumable) Write(p []byte) (int, error) {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if r.direct != nil {
		return r.writeOrKeep(p)
	}
	if err := r.drain(); err != nil {
		return 0, err
	}
	return r.blocking().Write(p)
}

// writeVector is a blocking Write of several buffers in one system call.
func (r *resumable) writeVector(buffers net.Buffers) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	assert.True(r.direct == nil, "no write blocks during a direct write")
	if err := r.drain(); err != nil {
		return err
	}
	_, err := buffers.WriteTo(r.blocking())
	return err
}

// writeOrKeep writes what the kernel takes at once, and adds the rest to the remainder. writeMu is held.
func (r *resumable) writeOrKeep(p []byte) (n int, err error) {
	if len(r.remainder) == 0 {
		r.vector[0] = p
		n, err = r.direct.write(r.vector[:])
		r.vector[0] = nil
	}
	if err != nil && err != syscall.EAGAIN {
		return n, err
	}
	r.remainder = append(r.remainder, p[n:]...)
	return len(p), nil
}

// drain writes the remainder, and may block. writeMu is held.
func (r *resumable) drain() error {
	if len(r.remainder) == 0 {
		return nil
	}
	n, err := r.blocking().Write(r.remainder)
	if err != nil {
		r.remainder = r.remainder[n:]
		return err
	}
	r.remainder = nil
	return nil
}

// blocking returns the writer for blocking writes.
func (r *resumable) blocking() io.Writer {
	if w := r.retrying.Load(); w != nil {
		return w
	}
	return r.Conn
}

// CloseWrite shuts down the write side of the socket.
func (r *resumable) CloseWrite() error {
	if plain, ok := r.Conn.(*net.TCPConn); ok {
		return plain.CloseWrite()
	}
	return errors.ErrUnsupported
}
