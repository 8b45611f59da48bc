package mqtt

import (
	"weir/model/effect"
	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/mapping"
	"weir/node/multiraft"
	"weir/node/replica"
)

// Observer returns a receiver of the events of the Raft groups that takes what concerns MQTT sessions, and passes all else on to next.
func (s *Service) Observer(next multiraft.Observer) multiraft.Observer {
	return &observer{Observer: next, service: s}
}

type observer struct {
	multiraft.Observer
	service *Service
}

func (o *observer) Effect(g *multiraft.Group, batch *replica.Batch, f *effect.Effect) {
	switch f.Kind {
	case effect.MQTTProgress, effect.MQTTWake, effect.MQTTDropped:
		o.service.leader.Effect(g, f)
	case effect.MQTTWill:
		if batch != nil { // only the proposer, so that NATS does not get it twice
			o.service.routeWill(g.Entry.Account, f)
		}
	default:
		o.Observer.Effect(g, batch, f)
	}
}

// routeWill publishes a will, which the MQTT sessions have, to NATS subscribers and streams, and to other accounts and systems.
func (s *Service) routeWill(account string, f *effect.Effect) {
	a := s.Broker.Account(account)
	m := subs.Message{Subject: f.Subject, Header: f.Header, Payload: f.Payload}
	if stream := a.StreamOf(m.Subject); stream != 0 {
		a.Store(stream, m)
	}

	will := mqtt.Message{Subject: f.Subject, Header: f.Header, Payload: f.Payload, Retain: f.Changed, Expiry: mapping.Expiry(f.Header)}
	will.QoS, _ = mapping.QoS(f.Header)
	m.Logged, m.Audience = true, s.export(a, &will, 0, nil)
	a.Publish(m.Subject, m)
}

func (o *observer) StreamServed(g *multiraft.Group) {
	o.Observer.StreamServed(g)
	if holdsSessions(g) {
		o.service.leader.Serve(g)
		o.service.LeaderFound(g.ID)
	}
}

func (o *observer) LeadershipLost(g *multiraft.Group, stalled bool) {
	o.Observer.LeadershipLost(g, stalled)
	o.service.leader.Resign(g.ID)
}

func (o *observer) ReplicaDropped(g *multiraft.Group) {
	o.Observer.ReplicaDropped(g)
	o.service.leader.Forget(g.ID)
}

func (o *observer) StreamDeleting(g *multiraft.Group) {
	o.Observer.StreamDeleting(g)
	o.service.leader.Forget(g.ID)
}
