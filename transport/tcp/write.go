package tcp

import (
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"weir/transport/wire"
)

// Write limits.
const (
	// VectorMax bounds the buffers that one system call writes.
	VectorMax = 64
	// ChunkBytesMax bounds one blocking write. Each chunk has its own deadline, so a slow client that keeps reading is not mistaken for a
	// dead one.
	ChunkBytesMax = 256 << 10
	// FlushTurnsMax bounds the writes that Flush does on its caller's goroutine, which has work of its own.
	FlushTurnsMax = 16
)

// Queue appends b to the output without blocking. The connection owns b until Written returns it.
//
// b is copied into the previous buffer if it fits, so that a slow client's backlog uses memory in proportion to its length.
func (c *Conn) Queue(b []byte) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	if c.parting {
		c.mu.Unlock()
		c.handler.Written(c.id, len(b), b)
		return
	}
	if n := len(c.queue); n > 0 && len(b) <= cap(c.queue[n-1])-len(c.queue[n-1]) {
		c.queue[n-1] = append(c.queue[n-1], b...)
		c.mu.Unlock()
		c.handler.Written(c.id, 0, b)
		return
	}
	c.queue = append(c.queue, b)
	c.mu.Unlock()
}

// Flush writes as much as possible without blocking and leaves the rest to a new goroutine. It is safe for concurrent use.
func (c *Conn) Flush() { c.flush(true) }

func (c *Conn) flush(mayEncrypt bool) {
	switch starts, protected := c.startWriting(); {
	case !starts:
	case !protected:
		c.flushPlain()
	case mayEncrypt:
		c.flushLayered()
	default:
		go c.writeBlocked(nil)
	}
}

// flushLayered is Flush for the writer of a connection with TLS or WebSocket frames.
func (c *Conn) flushLayered() {
	c.mu.Lock()
	sock, policy := c.sock, c.policy
	small := len(c.queue) == 1 && len(c.queue[0]) <= layeredBytesMax
	c.mu.Unlock()
	if !small || c.piped || c.compressor.active() {
		go c.writeBlocked(nil) // it also takes what is queued until it runs
		return
	}

	taken := c.take()
	if len(taken) == 1 && !c.compressor.active() { // both may have changed
		n, remains, err := writeLayered(sock, &c.direct, taken[0])
		taken = c.advance(taken, n)
		switch {
		case err != nil:
			c.writeFailed(err)
			return
		case remains:
			go c.resumeLayered(sock, policy)
			return
		case len(taken) == 0:
			taken = c.take()
		}
	}
	if len(taken) > 0 {
		go c.writeBlocked(taken)
	}
}

// resumeLayered writes the remainder of flushLayered, and then the queue, with blocking writes.
func (c *Conn) resumeLayered(sock net.Conn, policy WritePolicy) {
	if err := writeRemainder(sock, policy, c.extendDeadline); err != nil {
		c.writeFailed(err)
		return
	}
	c.writeBlocked(nil)
}

// writeFailed ends the connection.
func (c *Conn) writeFailed(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.end(wire.SlowConsumerWriteDeadline)
	} else {
		c.end(wire.WriteError)
	}
}

// flushPlain is Flush for the writer of a socket without layers.
func (c *Conn) flushPlain() {
	for range FlushTurnsMax {
		taken := c.take()
		if len(taken) == 0 {
			return
		}
		if c.compressor.active() {
			// Compressing takes too long for the caller. This is checked after take because compression can begin during this loop.
			go c.writeBlocked(taken)
			return
		}
		left, err := c.tryWrite(taken)
		if err != nil {
			c.end(wire.WriteError)
			return
		}
		if len(left) > 0 {
			go c.writeBlocked(left)
			return
		}
	}
	go c.writeBlocked(nil)
}

// startWriting makes the caller the writer if output is queued and there is none. It also returns c.protected.
func (c *Conn) startWriting() (starts, protected bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writing || c.held || c.closed || len(c.queue) == 0 {
		return false, false
	}
	c.writing = true
	c.armVigil()
	return true, c.protected
}

// take returns the queued buffers. If there are none, the caller stops being the writer, and a pending Close or Part completes.
func (c *Conn) take() [][]byte {
	c.mu.Lock()
	clear(c.taken)
	c.taken, c.queue = c.queue, c.taken[:0]
	if len(c.taken) > 0 && !c.closed {
		c.mu.Unlock()
		return c.taken
	}
	c.writing = false
	closing, parting, reason := c.closing, c.parting, c.reason
	if c.protected && !closing && !c.closed {
		// Clear the deadline, or it would later fail the writes that TLS and WebSocket make on their own. An error means that the socket is
		// closed, which the reader notices.
		_ = c.sock.SetWriteDeadline(time.Time{})
	}
	c.mu.Unlock()
	switch {
	case closing:
		c.end(reason)
	case parting:
		go c.endWriting() // it may block on the TLS close_notify
	}
	return nil
}

// tryWrite writes without blocking and returns the unwritten rest.
func (c *Conn) tryWrite(buffers [][]byte) ([][]byte, error) {
	for len(buffers) > 0 {
		n, err := c.direct.write(buffers)
		if err == syscall.EAGAIN {
			return buffers, nil
		}
		if err != nil {
			return buffers, err
		}
		buffers = c.advance(buffers, n)
	}
	return nil, nil
}

// partialWrite remembers the beginning of a buffer that takes several writes. If only its tail were reused, the buffer would shrink with
// each use, and would keep more memory alive than its capacity shows.
type partialWrite struct{ whole []byte }

// skip returns what is left of a buffer after n more bytes have been written.
func (w *partialWrite) skip(buffer []byte, n int) []byte {
	if w.whole == nil {
		w.whole = buffer
	}
	return buffer[n:]
}

// finish returns the whole buffer whose tail has been written.
func (w *partialWrite) finish(tail []byte) (whole []byte) {
	if w.whole == nil {
		return tail
	}
	whole, w.whole = w.whole, nil
	return whole
}

// advance reports n bytes as written and drops them from the front of buffers.
func (c *Conn) advance(buffers [][]byte, n int) [][]byte {
	for len(buffers) > 0 && n >= len(buffers[0]) {
		c.handler.Written(c.id, len(buffers[0]), c.partial.finish(buffers[0]))
		n -= len(buffers[0])
		buffers = buffers[1:]
	}
	if n > 0 {
		buffers[0] = c.partial.skip(buffers[0], n)
		c.handler.Written(c.id, n, nil)
	}
	return buffers
}

// writeBlocked writes taken, and then the queue, with blocking writes.
func (c *Conn) writeBlocked(taken [][]byte) {
	for {
		for first := true; len(taken) > 0; first = false {
			n, err := c.writeChunk(taken[0], first)
			if n > 0 {
				taken = c.advance(taken, n)
			}
			if err != nil {
				c.writeFailed(err)
				return
			}
		}
		if taken = c.take(); len(taken) == 0 {
			return
		}
	}
}

// writeChunk writes the start of b. first is set for the first chunk of what was taken from the queue.
func (c *Conn) writeChunk(b []byte, first bool) (int, error) {
	c.mu.Lock()
	sock, policy := c.sock, c.policy
	c.mu.Unlock()
	if first || policy != WriteOrClose {
		c.extendDeadline()
	}
	b = b[:min(len(b), ChunkBytesMax)]
	to := policy.writer(sock, c.extendDeadline)
	if _, web := sock.(*framed); c.compressor.active() && !web {
		return c.compressor.write(to, b)
	}
	return to.Write(b)
}

// extendDeadline begins a new write deadline. It reports false for a closing connection, whose deadline stays, and for a closed socket.
func (c *Conn) extendDeadline() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.closing && !c.closed && c.sock.SetWriteDeadline(time.Now().Add(c.deadline)) == nil
}

// SetWritePolicy replaces the policy, which is WriteInChunks at first.
func (c *Conn) SetWritePolicy(p WritePolicy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.policy = p
}
