package session

import "weir/node/event"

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
		out.Conns = append(out.Conns, s.Take())
		o.ready[i] = nil
	}
	o.ready = o.ready[:0]
}
