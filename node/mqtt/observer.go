package mqtt

import (
	"weir/model/effect"
	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/multiraft"
	"weir/node/replica"
)

// Effect carries out an effect of the MQTT sessions in a stream. batch is nil unless this process has proposed the entry.
func (s *Service) Effect(g *multiraft.Group, batch *replica.Batch, f *effect.Effect) {
	switch {
	case f.Kind != effect.MQTTWill:
		s.leader.Effect(g, f)
	case f.Seq != 0 && s.leader.Serves(g.ID):
		s.willLink(g).routeWill(f.Seq)
	case f.Seq == 0 && batch != nil: // before rules.MQTTKeepsUnroutedWills, only the proposer routes a will
		a := s.Broker.Account(g.Entry.Account)
		if stream := a.StreamOf(f.Subject); stream != 0 {
			a.Store(stream, subs.Message{Subject: f.Subject, Header: f.Header, Payload: f.Payload})
		}
		s.publishWill(g.Entry.Account, mqtt.Message{Subject: f.Subject, Header: f.Header, Payload: f.Payload, Retain: f.Changed})
	}
}

// StreamServed reports that this server has begun to serve a stream as its leader. Streams without sessions are ignored.
func (s *Service) StreamServed(g *multiraft.Group) {
	if !holdsSessions(g) {
		return
	}

	if !s.leader.Serves(g.ID) {
		s.leader.Serve(g)
		s.repeatWills(g)
	}
	s.LeaderFound(g.ID)
}

// LeadershipLost reports that this server no longer leads a group.
func (s *Service) LeadershipLost(g *multiraft.Group) { s.leader.Resign(g.ID) }

// ReplicaGone reports that this server's replica of a stream was dropped, or that the stream is being deleted.
func (s *Service) ReplicaGone(g *multiraft.Group) { s.leader.Forget(g.ID) }
