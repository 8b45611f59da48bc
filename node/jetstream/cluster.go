package jetstream

import (
	"fmt"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/bridge"
	"weir/node/internal/peers"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// HandleFrame handles a frame from another server that is neither for Raft nor for the broker. After an error the session has to end.
func (s *Service) HandleFrame(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Follow:
		return s.copies.mirrors.HandleRequest(p.ID, f)
	case peerwire.Copies:
		s.peers.Passed(p, f)
		s.copies.mirrors.HandleResponse(p.ID, f)
	case peerwire.Publish, peerwire.Request:
		s.peers.Passed(p, f)
		return s.forwarder.HandleForwarded(p, f)
	case peerwire.Response:
		s.peers.Passed(p, f)
		s.forwarder.HandleResponse(p.ID, f)
	case peerwire.GiveBack:
		s.requests.takeBack(f)
	case peerwire.NotLeader:
		return s.forwarder.HandleReturned(p, f)
	case peerwire.Ask:
		s.forwarder.HandleQuery(p.ID, f)
	case peerwire.Answer:
		s.forwarder.HandleQueryResponse(p.ID, f)
	case peerwire.Reply:
		s.forwarder.HandleReply(f)
	default:
		return fmt.Errorf("%w: kind %d does not belong here", peerwire.ErrMalformed, f.Kind)
	}
	return nil
}

// ServerDown handles the end of the session with another server. What was requested from it is requested again, or fails.
func (s *Service) ServerDown(id ident.Server) {
	s.forwarder.ServerDown(id)
	s.deliveries.dispatcher.ServerDown(s.step.Mono, id)
	s.copies.mirrors.ServerLost(id)
}

// LeaderFound resumes everything that was waiting for the leader of a group.
func (s *Service) LeaderFound(id ident.Group) {
	if !s.config.Enabled {
		s.forwarder.Relay.LeaderChanged(id)
		return
	}
	g := s.groups.Get(id)
	if g == nil || s.groups.Leader(id) == 0 {
		return
	}
	s.forwarder.Queries.LeaderKnown(id)
	if g.Entry != nil {
		s.copies.originFound(g.Entry)
	}
	s.forwarder.LeaderChanged(id)
}

// Admits reports whether a message that another server has routed here is to reach its subscribers. It is false for a delivery that is
// given back or has been repeated, and for what an ordered consumer sends while it is being moved back to the position of its client.
func (s *Service) Admits(from ident.Server, f *peerwire.Frame) bool {
	return s.forwarder.Admits(from, f)
}

// FlushPeer calls done once another server has processed everything that was sent to it, has disconnected, or has timed out.
func (s *Service) FlushPeer(server ident.Server, done func()) { s.forwarder.FlushPeer(server, done) }

// Relay sends a message from a server without JetStream to the leader of a stream. It returns false if it cannot track that leader.
func (s *Service) Relay(account string, stream ident.Group, m *bridge.Message) bool {
	m = markIfOutput(m) // the leader cannot tell who has sent a relayed message
	return s.forwarder.PublishRemote(s.accounts.OrDetached(account), stream, m)
}

// Leave tells the Service that the server is about to stop.
func (s *Service) Leave() { s.forwarder.Leave() }

// Left reports whether, after Leave, the other servers have stopped forwarding messages for groups that are no longer led here.
func (s *Service) Left() bool { return s.forwarder.Left() }

// Relaying reports whether messages of clients are still on their way out to leaders.
func (s *Service) Relaying() bool { return s.forwarder.Sending() }

// AwaitsAnswers reports whether leaders on other servers still owe answers that reach their clients through this server, or whether
// other servers have yet to confirm deliveries without acks.
func (s *Service) AwaitsAnswers() bool {
	return s.forwarder.Relay.AwaitsAnswers() || s.deliveries.dispatcher.Confirming()
}

// forwarded implements forward.Handler. What has waited for a leader, or comes from another server, is dispatched like any input.
type forwarded struct{ s *Service }

func (f forwarded) Store(g *multiraft.Group, m *bridge.Message, from forward.Source) bool {
	return f.s.ingest.storeForwarded(g, m, from)
}

func (f forwarded) Dispatch(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	return f.s.requests.dispatch(a, m, path)
}

func (f forwarded) HandleQuery(q *api.Query, done func([]byte)) {
	if q.Topic == forward.ResumeQuery {
		done(f.s.deliveries.locals.answerResume(q))
		return
	}
	f.s.api.HandleQuery(q, done)
}

func (f forwarded) Unavailable(r *api.Request) api.Outcome { return f.s.api.Unavailable(r) }

func (f forwarded) SendPubAck(g *multiraft.Group, reply []byte, ack jsapi.PubAck) {
	f.s.ingest.sendPubAck(g, reply, ack)
}

func (f forwarded) Captures(g *multiraft.Group, subject []byte) bool {
	return readrules.Captures(g.Entry.Config, subject)
}
