package tcp

import (
	"errors"
	"io"
	"net"
	"os"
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
	p.applyBelowLayers(sock, extend)
	return sock
}

// applyBelowLayers makes the Resumable socket below sock, if there is one, follow the policy.
func (p WritePolicy) applyBelowLayers(sock net.Conn, extend func() bool) {
	if r, ok := belowLayers(sock).(*resumable); ok && p == WriteAndRetry && r.retrying.Load() == nil {
		r.retrying.Store(&retryingWriter{r.Conn, extend})
	}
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
