package mqtt

import (
	"weir/model/effect"
	"weir/node/multiraft"
)

// Effect carries out an effect of the MQTT sessions in a stream.
func (s *Service) Effect(g *multiraft.Group, f *effect.Effect) {
	switch {
	case f.Kind != effect.MQTTWill:
		s.leader.Effect(g, f)
	case f.Seq != 0 && s.leader.Serves(g.ID):
		s.willAccount(g).routeWill(f.Seq)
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
