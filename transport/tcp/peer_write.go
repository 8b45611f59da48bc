package tcp

import (
	"fmt"
	"syscall"
	"time"

	"weir/transport/peerwire"
)

// peerQueue holds bytes that are to be written, in order.
type peerQueue struct {
	buffers [][]byte
	owned   []bool           // for each buffer: it goes to PeerOptions.Release once it is written
	parts   []peerwire.Parts // the frames among the buffers whose checksums the writer has to set
}

func (q *peerQueue) add(frames []byte) {
	q.buffers = append(q.buffers, frames)
	q.owned = append(q.owned, true)
}

func (q *peerQueue) addParts(frame peerwire.Parts) {
	for _, part := range frame {
		q.buffers = append(q.buffers, part)
		q.owned = append(q.owned, false)
	}
	q.parts = append(q.parts, frame)
}

// emptied returns an empty queue in the same memory.
func (q *peerQueue) emptied() peerQueue {
	clear(q.buffers)
	clear(q.parts)
	return peerQueue{buffers: q.buffers[:0], owned: q.owned[:0], parts: q.parts[:0]}
}

// Queue takes ownership of complete frames and queues them without blocking. It drops datagrams if the queue is half full, and ends the
// session if it is full.
func (p *PeerConn) Queue(frames []byte) {
	if !p.lockQueue() {
		return
	}
	defer p.mu.Unlock()
	if p.dropsDatagrams() {
		frames = withoutDatagrams(frames)
	}
	if len(frames) > 0 {
		p.queue.add(frames)
		p.countQueued(count(frames), len(frames))
	}
}

// QueueParts is Queue for a frame in parts. The writer seals the frame and writes the parts as they are. It releases none of them.
func (p *PeerConn) QueueParts(frame peerwire.Parts) {
	if !p.lockQueue() {
		return
	}
	defer p.mu.Unlock()
	if !p.dropsDatagrams() || !peerwire.KindOf(frame[0]).Datagram() {
		p.queue.addParts(frame)
		p.countQueued(1, frame.Len())
	}
}

// lockQueue reports whether frames may be queued, and then returns with mu held. It ends the session if the queue is full.
func (p *PeerConn) lockQueue() bool {
	p.mu.Lock()
	if p.closed || p.closing {
		p.mu.Unlock()
		return false
	}
	if p.queued >= PeerQueueBytesMax && (p.queued >= PeerQueueReadMax || time.Since(p.movedAt) > PeerStandstillMax) {
		waiting := p.queued
		p.mu.Unlock()
		p.Close(fmt.Errorf("%w: %d bytes wait", ErrPeerSlow, waiting))
		return false
	}
	return true
}

// dropsDatagrams reports whether the queue is half full. mu is held.
func (p *PeerConn) dropsDatagrams() bool { return p.queued >= PeerQueueBytesMax/2 }

// countQueued accounts for frames that have been queued. mu is held.
func (p *PeerConn) countQueued(frames, bytes int) {
	if p.queued < PeerQueueBytesMax/2 && p.queued+bytes >= PeerQueueBytesMax/2 {
		p.movedAt = time.Now()
	}
	p.queued += bytes
	p.framesOut.Add(int64(frames))
	p.bytesOut.Add(int64(bytes))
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
func (p *PeerConn) Flush() { p.flush(true) }

func (p *PeerConn) flush(mayEncrypt bool) {
	p.mu.Lock()
	if p.writing || p.closed || len(p.queue.buffers) == 0 {
		p.mu.Unlock()
		return
	}
	p.writing = true
	small := p.queued <= layeredBytesMax
	p.mu.Unlock()

	switch {
	case p.options.TLS == nil && p.direct.raw != nil:
		p.flushPlain()
	case small && mayEncrypt:
		p.flushLayered()
	default:
		go p.writeBlocked(nil)
	}
}

// flushLayered is Flush for the writer of a connection with TLS.
func (p *PeerConn) flushLayered() {
	taken := p.take()
	if taken == nil {
		return
	}

	n, remains, err := writeLayered(p.sock, &p.direct, p.nextChunk(taken))
	taken = p.advance(taken, n)
	switch {
	case err != nil:
		p.Close(err)
		return
	case remains:
		go p.resumeLayered(taken)
		return
	case len(taken) == 0:
		taken = p.take()
	}
	if len(taken) > 0 {
		go p.writeBlocked(taken)
	}
}

// resumeLayered writes the remainder of flushLayered, then taken, and then the queue, with blocking writes.
func (p *PeerConn) resumeLayered(taken [][]byte) {
	if err := writeRemainder(p.sock, p.options.WritePolicy, p.extendDeadline); err != nil {
		p.Close(err)
		return
	}
	p.writeBlocked(taken)
}

// flushPlain is Flush for the writer of a socket without TLS.
func (p *PeerConn) flushPlain() {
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
	p.taken, p.queue = p.queue, p.taken.emptied()
	if len(p.taken.buffers) > 0 && !p.closed {
		p.mu.Unlock()
		for _, frame := range p.taken.parts {
			frame.Seal()
		}
		return p.taken.buffers
	}
	p.writing = false
	closing, reason := p.closing, p.err
	p.mu.Unlock()
	if closing {
		p.Close(reason)
	}
	return nil
}

// advance drops n written bytes from the front of buffers, which are the rest of p.taken, and gives whole buffers back to their owner.
func (p *PeerConn) advance(buffers [][]byte, n int) [][]byte {
	p.mu.Lock()
	if n > 0 && p.queued >= PeerQueueBytesMax/2 {
		p.movedAt = time.Now()
	}
	p.queued -= n
	p.mu.Unlock()
	for len(buffers) > 0 && n >= len(buffers[0]) {
		n -= len(buffers[0])
		whole := p.partial.finish(buffers[0])
		if p.taken.owned[len(p.taken.owned)-len(buffers)] {
			p.options.Release(whole)
		}
		buffers = buffers[1:]
	}
	if n > 0 {
		buffers[0] = p.partial.skip(buffers[0], n)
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
	return policy.writer(p.sock, p.extendDeadline).Write(p.nextChunk(buffers))
}

// nextChunk returns the start of the buffers as one slice, which is valid until the next call.
func (p *PeerConn) nextChunk(buffers [][]byte) []byte {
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
	return chunk[:min(len(chunk), ChunkBytesMax)]
}

// extendDeadline begins a new write deadline. It reports false for a closing connection, whose deadline stays, and for a closed socket.
func (p *PeerConn) extendDeadline() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.closing && p.sock.SetWriteDeadline(time.Now().Add(p.options.WriteDeadline)) == nil
}
