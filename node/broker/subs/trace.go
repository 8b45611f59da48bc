package subs

// Tracer is a Receiver whose Deliver records its part of Message.Trace and honours Trace.Only.
type Tracer interface {
	Receiver
	// Traces marks the implementation. It is never called.
	Traces()
}

// receiver returns the receiver of a subscription for this message.
func (m *Message) receiver(s *Sub) Receiver {
	if m.Audience != 0 && !m.Audience.includes(s) || m.isolatedFrom(s) {
		return excluded{}
	}
	return m.tracer(s)
}

// tracer is receiver for a subscription in the audience. A trace-only message reaches only Tracers, so a receiver that knows nothing of
// tracing cannot act on one.
func (m *Message) tracer(s *Sub) Receiver {
	if m.Trace != nil && m.Trace.Only {
		if _, traces := s.Receiver.(Tracer); !traces {
			return discard{}
		}
	}
	return s.Receiver
}

// discard accepts every message and drops it.
type discard struct{}

// Deliver implements Receiver.
func (discard) Deliver(*Sub, *Message) bool { return true }
