package tcp

import (
	"fmt"
	"syscall"
	"time"

	"weir/transport/peerwire"
)

// Queue takes ownership of complete frames and queues them without blocking. It drops datagrams if the queue is half full, and ends the
// session if it is full.
func (p *PeerConn) Queue(frames []byte) {
	p.mu.Lock()
	if p.closed || p.closing {
		p.mu.Unlock()
		return
	}
	if p.queued >= PeerQueueBytesMax && (p.queued >= PeerQueueReadMax || time.Since(p.movedAt) > PeerStandstillMax) {
		waiting := p.queued
		p.mu.Unlock()
		p.Close(fmt.Errorf("%w: %d bytes wait", ErrPeerSlow, waiting))
		return
	}
	if p.queued >= PeerQueueBytesMax/2 {
		frames = withoutDatagrams(frames)
	}
	if len(frames) > 0 {
		if p.queued < PeerQueueBytesMax/2 && p.queued+len(frames) >= PeerQueueBytesMax/2 {
			p.movedAt = time.Now()
		}
		p.queue = append(p.queue, frames)
		p.queued += len(frames)
	}
	p.mu.Unlock()
	p.framesOut.Add(int64(count(frames)))
	p.bytesOut.Add(int64(len(frames)))
}

// withoutDatagrams removes, in place, the frames that may be lost.
func withoutDatagrams(frames []byte) []byte {
	kept := frames[:0]
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err != nil {
			panic("frames of this server are malformed: " + err.Error())
		}
		if !peerwire.KindOf(frame).Datagram() {
			kept = append(kept, frame...)
		}
		frames = rest
	}
	return kept
}

// count counts outgoing frames.
func count(frames []byte) (n int) {
	for len(frames) > 0 {
		_, rest, err := peerwire.Split(frames)
		if err != nil {
			break // as in withoutDatagrams, where it matters
		}
		n, frames = n+1, rest
	}
	return n
}

// Flush writes as much as possible without blocking and leaves the rest to a new goroutine. It is safe for concurrent use.
func (p *PeerConn) Flush() {
	p.mu.Lock()
	if p.writing || p.closed || len(p.queue) == 0 {
		p.mu.Unlock()
		return
	}
	p.writing = true
	p.mu.Unlock()
	if p.direct.raw == nil {
		go p.writeBlocked(nil)
		return
	}
	for range FlushTurnsMax {
		taken := p.take()
		for len(taken) > 0 {
			n, err := p.direct.write(taken)
			if err == syscall.EAGAIN {
				go p.writeBlocked(taken)
				return
			}
			if err != nil {
				p.Close(err)
				return
			}
			taken = p.advance(taken, n)
		}
		if taken == nil {
			return
		}
	}
	go p.writeBlocked(nil)
}

// take returns the queued buffers. If there are none, it returns nil and the caller stops being the writer.
func (p *PeerConn) take() [][]byte {
	p.mu.Lock()
	clear(p.taken)
	p.taken, p.queue = p.queue, p.taken[:0]
	if len(p.taken) > 0 && !p.closed {
		p.mu.Unlock()
		return p.taken
	}
	p.writing = false
	closing, reason := p.closing, p.err
	p.mu.Unlock()
	if closing {
		p.Close(reason)
	}
	return nil
}

// advance drops n written bytes from the front of buffers and gives whole buffers back to their owner.
func (p *PeerConn) advance(buffers [][]byte, n int) [][]byte {
	p.mu.Lock()
	if n > 0 && p.queued >= PeerQueueBytesMax/2 {
		p.movedAt = time.Now()
	}
	p.queued -= n
	p.mu.Unlock()
	for len(buffers) > 0 && n >= len(buffers[0]) {
		n -= len(buffers[0])
		p.options.Release(buffers[0])
		buffers = buffers[1:]
	}
	if n > 0 {
		buffers[0] = buffers[0][n:]
	}
	return buffers
}

// writeBlocked writes taken, and then the queue, with blocking writes.
func (p *PeerConn) writeBlocked(taken [][]byte) {
	for {
		for first := true; len(taken) > 0; first = false {
			n, err := p.writeChunk(taken, first)
			taken = p.advance(taken, n)
			if err != nil {
				p.Close(err)
				return
			}
		}
		if taken = p.take(); taken == nil {
			return
		}
	}
}

// joinedBelowBytes is the size of a full TLS record. A buffer of that size is worth a write of its own, which saves copying it.
const joinedBelowBytes = 16 << 10

// writeChunk writes the start of the buffers in one call, so that TLS records are large. first is set for the first chunk of what was
// taken from the queue.
func (p *PeerConn) writeChunk(buffers [][]byte, first bool) (int, error) {
	policy := p.options.WritePolicy
	if first || policy != WriteOrClose {
		p.extendDeadline()
	}
	chunk := buffers[0]
	if len(buffers) > 1 && len(chunk) < joinedBelowBytes {
		p.joined = p.joined[:0]
		for _, b := range buffers {
			p.joined = append(p.joined, b[:min(len(b), ChunkBytesMax-len(p.joined))]...)
			if len(p.joined) == ChunkBytesMax {
				break
			}
		}
		chunk = p.joined
	}
	return policy.writer(p.sock, p.extendDeadline).Write(chunk[:min(len(chunk), ChunkBytesMax)])
}

// extendDeadline begins a new write deadline. It reports false for a closing connection, whose deadline stays, and for a closed socket.
func (p *PeerConn) extendDeadline() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.closing && p.sock.SetWriteDeadline(time.Now().Add(p.options.WriteDeadline)) == nil
}
