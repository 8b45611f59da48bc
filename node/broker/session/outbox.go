package session

import (
	"weir/node/event"
	"weir/node/internal/budget"
	"weir/transport/wire"
)

// SpareMax bounds the buffers that an Outbox keeps for reuse.
const SpareMax = 256

// Outbox collects the sessions that have output in the current step, and recycles their buffers. The zero value is ready to use.
type Outbox struct {
	ready []*Session // each at most once
	spare [][]byte
}

// add registers a session that is about to produce output, and returns a buffer for it.
func (o *Outbox) add(s *Session) []byte {
	o.ready = append(o.ready, s)
	return o.Buffer()
}

// Buffer returns an empty buffer, possibly nil.
func (o *Outbox) Buffer() []byte {
	n := len(o.spare)
	if n == 0 {
		return nil
	}
	buffer := o.spare[n-1]
	o.spare[n-1] = nil
	o.spare = o.spare[:n-1]
	return buffer[:0]
}

// Flush emits the output of the sessions, and takes back the buffers in out.Spare.
func (o *Outbox) Flush(out *event.Outputs) {
	o.spare = append(o.spare, out.Spare[:min(len(out.Spare), max(SpareMax-len(o.spare), 0))]...)
	clear(out.Spare)
	out.Spare = out.Spare[:0]
	for i, s := range o.ready {
		for s.ready {
			out.Conns = append(out.Conns, s.Take())
		}
		o.ready[i] = nil
	}
	o.ready = o.ready[:0]
}

// One step may deliver megabytes to a client. A single buffer for them would be copied again and again as it grows, and would end up too
// large to be kept for reuse. So a large output continues in further buffers, each of which holds whole messages.
const (
	// bufferBytes is the size beyond which a buffer does not grow. Payloads are often powers of two, so it adds room for their protocol lines.
	bufferBytes = 256<<10 + 8<<10
	// framingBytes is enough for the verb, the lengths and the separators of a message.
	framingBytes = 32
)

// encodedBytes returns an upper bound on the size of a message in the protocol.
func encodedBytes(m *wire.Msg) int {
	return framingBytes + len(m.Subject) + len(m.Sid) + len(m.Reply) + len(m.Header) + len(m.Payload)
}

// beginMessage is begin for a message of about so many bytes.
func (s *Session) beginMessage(bytes int) {
	s.begin()
	if len(s.out)+bytes <= cap(s.out) || len(s.out) == 0 {
		return
	}
	// Under a memory limit, the host takes only smaller buffers back.
	size := s.config.Budget.Fit(budget.SpareBuffer, bufferBytes)
	if len(s.out)+bytes <= size {
		return
	}

	s.filled = append(s.filled, s.out)
	s.filledBytes += len(s.out)
	s.out = s.host.Outbox().Buffer()
	// A message that shares its buffer with no second one is left to append, which allocates no more than it needs.
	if cap(s.out) < size && bytes <= size/2 {
		s.out = make([]byte, 0, size)
	}
}

// untakenBytes returns the size of the output that waits for Take.
func (s *Session) untakenBytes() int { return s.filledBytes + len(s.out) }

// takeBuffer removes the oldest buffer from the output. After the last one, the session is no longer ready.
func (s *Session) takeBuffer() (buffer []byte) {
	if len(s.filled) == 0 {
		buffer = s.out
		s.out, s.filled, s.ready = nil, nil, false
		return buffer
	}

	buffer, s.filled[0] = s.filled[0], nil
	s.filled = s.filled[1:]
	s.filledBytes -= len(buffer)
	return buffer
}

// abort drops the output, and tells the host to drop what it has not written. The session must end in the same step.
func (s *Session) abort() {
	s.begin()
	s.out, s.filled, s.filledBytes = s.out[:0], nil, 0
	s.orders.Abort = true
}
