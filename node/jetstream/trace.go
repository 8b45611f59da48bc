package jetstream

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/marks"
	"weir/node/broker/bridge"
	"weir/node/broker/msgtrace"
	"weir/node/multiraft"
)

// capturedTraced is Captured for a traced message.
func (in *ingest) capturedTraced(g *multiraft.Group, m *bridge.Message) bool {
	s := msgtrace.Stream{Config: g.Entry.Config, Local: g.Stream != nil}
	if s.Local && s.Config.Retention == jsapi.InterestRetention { // no other report depends on the consumers
		for _, consumer := range g.Stream.Consumers() {
			s.Filters = append(s.Filters, consumer.Filters()...)
			if len(consumer.Filters()) == 0 {
				s.Filters = append(s.Filters, ">")
			}
		}
	}
	stored := *m
	if !m.Trace.Only {
		// The trace ends here: deliveries of the stored message must not start it again.
		stored.Trace, stored.Header = nil, msgtrace.Disable(m.Header)
		if !header.IsCaptured(m.Header) && !m.Numbered && (header.IsCaptured(stored.Header) || marks.HasOffer(stored.Header)) {
			// Disable has moved a field of the client to the front, where only the server may put these.
			stored.Header = header.Delete(header.Delete(stored.Header, header.Crossing), header.Captured)
		}
		s.Unavailable = !in.publish(g, &stored)
	}
	m.Trace.JetStream(s, stored.Subject, stored.Header, stored.Payload)
	return !s.Unavailable
}
