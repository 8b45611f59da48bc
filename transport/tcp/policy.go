package tcp

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
)

// WritePolicy says when a peer that reads slowly has missed the write deadline.
type WritePolicy string

// The policies.
const (
	// WriteInChunks gives each ChunkBytesMax of output a deadline of its own.
	WriteInChunks WritePolicy = ""
	// WriteOrClose gives one deadline to all the output that is queued when a write begins.
	WriteOrClose WritePolicy = "close"
	// WriteAndRetry begins the deadline again as long as the peer takes any bytes. TLS and WebSocket cannot resume a write that has timed
	// out, so for them it is WriteInChunks unless they lie on a Resumable socket.
	WriteAndRetry WritePolicy = "retry"
)

// writer returns the writer for blocking writes to sock. extend begins a new deadline, unless it reports false.
func (p WritePolicy) writer(sock net.Conn, extend func() bool) io.Writer {
	if p != WriteAndRetry {
		return sock
	}
	if _, plain := sock.(*net.TCPConn); plain {
		return retryingWriter{sock, extend}
	}
	if r, ok := belowLayers(sock).(*resumable); ok && r.retrying.Load() == nil {
		r.retrying.Store(&retryingWriter{r.Conn, extend})
	}
	return sock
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

// Resumable returns the socket on which to put TLS or WebSocket frames, so that WriteAndRetry can retry below them.
func Resumable(sock net.Conn) net.Conn {
	if _, already := belowLayers(sock).(*resumable); already {
		return sock
	}
	return &resumable{Conn: sock}
}

type resumable struct {
	net.Conn
	// retrying is nil until the first write with WriteAndRetry, so handshakes keep their own deadlines.
	retrying atomic.Pointer[retryingWriter]
}

// Write implements net.Conn.
func (r *resumable) Write(p []byte) (int, error) {
	if w := r.retrying.Load(); w != nil {
		return w.Write(p)
	}
	return r.Conn.Write(p)
}

// CloseWrite shuts down the write side of the socket.
func (r *resumable) CloseWrite() error {
	if plain, ok := r.Conn.(*net.TCPConn); ok {
		return plain.CloseWrite()
	}
	return errors.ErrUnsupported
}

type retryingWriter struct {
	sock   net.Conn
	extend func() bool
}

func (w retryingWriter) Write(p []byte) (written int, err error) {
	for attempt := 0; ; attempt++ {
		n, err := w.sock.Write(p[written:])
		written += n
		// The kernel wakes a blocked writer only when much of its buffer is free. So only a new attempt shows whether the peer has read
		// anything during the first.
		stuck := n == 0 && attempt > 0
		if !errors.Is(err, os.ErrDeadlineExceeded) || stuck || !w.extend() {
			return written, err
		}
	}
}
