package host

import (
	"sync"

	"weir/node/event"
	"weir/transport/tcp"
)

// Clients that find the engine busy share a step. The reader that comes first waits for the lock, and steps the inputs of all that have
// come by then. The end of a step, which proposes, appends and sends, is then paid once, and the lock changes hands once.

// joinedBytesMax bounds the messages that join a step, and sharedOpsMax its operations. One read of a busy client brings as much.
const joinedBytesMax = 256 << 10

// joinedStep collects the inputs of one step.
type joinedStep struct {
	inputs     []event.Input
	ops, bytes int
	done       sync.WaitGroup
}

// joining holds the step that still takes inputs.
type joining struct {
	mu    sync.Mutex
	open  *joinedStep   // or nil
	spare []event.Input // memory for the next one
}

// add adds an input to the open step, or opens one if it does not fit. The first reader of a step has to run it.
func (j *joining) add(in *event.Input) (s *joinedStep, first bool) {
	bytes := 0
	for i := range in.Ops {
		bytes += len(in.Ops[i].Header) + len(in.Ops[i].Payload)
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	s = j.open
	first = s == nil || s.ops+len(in.Ops) > sharedOpsMax || s.bytes+bytes > joinedBytesMax
	if first {
		s = &joinedStep{inputs: j.spare}
		s.done.Add(1)
		j.open, j.spare = s, nil
	}
	s.inputs = append(s.inputs, *in)
	s.ops += len(in.Ops)
	s.bytes += bytes
	return s, first
}

// close makes a step take no more inputs.
func (j *joining) close(s *joinedStep) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.open == s {
		j.open = nil
	}
}

// finish lets the readers of a closed step go on.
func (j *joining) finish(s *joinedStep) {
	clear(s.inputs)
	j.mu.Lock()
	j.spare = s.inputs[:0]
	j.mu.Unlock()
	s.done.Done()
}

// stepJoined returns once an input of the client on conn has been stepped. mu is not held.
func (h *Host) stepJoined(conn *tcp.Conn, in *event.Input) {
	s, first := h.joining.add(in)
	if !first {
		s.done.Wait()
		conn.Flush() // the first reader would write to one socket after the other
		return
	}

	h.mu.Lock()
	h.joining.close(s)
	if h.phase().Draining() {
		h.mu.Unlock()
		h.joining.finish(s)
		return
	}

	responses := h.advance(s.inputs...)
	h.joining.finish(s)
	responses.flush()
	h.log.offer(readerOf(in), inlineBytesFor(len(in.Ops)))
}
