package engine

import (
	"weir/model/effect"
	"weir/node/mqtt"
	"weir/node/multiraft"
	"weir/node/replica"
)

// observer dispatches what the Raft groups report to the subsystems above them. JetStream gets every event, except for the effects of MQTT
// sessions. The sessions are stored in a stream, so MQTT also learns when this server begins or ceases to serve a stream.
type observer struct {
	multiraft.Observer // JetStream's
	mqtt               *mqtt.Service
}

// Effect passes an effect of an applied entry to the one subsystem that carries it out.
func (o *observer) Effect(g *multiraft.Group, batch *replica.Batch, f *effect.Effect) {
	switch f.Kind {
	case effect.MQTTProgress, effect.MQTTWake, effect.MQTTDropped, effect.MQTTWill:
		o.mqtt.Effect(g, f)
	default:
		o.Observer.Effect(g, batch, f)
	}
}

func (o *observer) StreamServed(g *multiraft.Group) {
	o.Observer.StreamServed(g)
	o.mqtt.StreamServed(g)
}

func (o *observer) LeadershipLost(g *multiraft.Group, stalled bool) {
	o.Observer.LeadershipLost(g, stalled)
	o.mqtt.LeadershipLost(g)
}

func (o *observer) ReplicaDropped(g *multiraft.Group) {
	o.Observer.ReplicaDropped(g)
	o.mqtt.ReplicaGone(g)
}

func (o *observer) StreamDeleting(g *multiraft.Group) {
	o.Observer.StreamDeleting(g)
	o.mqtt.ReplicaGone(g)
}
