package effects

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/node/groups"
)

// advise publishes the advisory or metric for a consumer effect. Only the leader does so, and only for entries that it proposed.
func (d *Dispatcher) advise(g *groups.Group, f *effect.Effect) {
	switch f.Kind {
	case effect.ConsumerCreated:
		d.Advisories.ConsumerCreated(g.Entry.Account, g.Entry.Name, f.Name)
		return
	case effect.ConsumerDeleted:
		d.Advisories.ConsumerDeleted(g.Entry.Account, g.Entry.Name, f.Name)
		return
	}
	consumer := g.Stream.Consumer(f.Consumer)
	if consumer == nil {
		return
	}
	name := consumer.Name()
	tail := g.Entry.Name + "." + name
	switch f.Kind {
	case effect.MaxDeliveries:
		d.Tenants.PublishEvent(g.Account, jsevent.SubjectConsumerMaxDeliver+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeMaxDeliver
			return jsevent.MaxDeliverEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, StreamSeq: f.Seq, Deliveries: f.Deliveries, Domain: d.Domain,
			}
		})
	case effect.Naked:
		d.Tenants.PublishEvent(g.Account, jsevent.SubjectConsumerNaked+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeNaked
			return d.deliveryEvent(event, g, f, name)
		})
	case effect.Terminated:
		d.adviseTerminated(g.Account, termination{jsevent.SubjectConsumerTerminated + tail, d.deliveryEvent(jsevent.Event{}, g, f, name)})
	case effect.PauseChanged:
		d.Tenants.PublishEvent(g.Account, jsevent.SubjectConsumerPause+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypePause
			return jsevent.PauseEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, Paused: f.Paused, PauseUntil: jsapi.Time(f.PauseUntil),
				Domain: d.Domain,
			}
		})
	case effect.Acked:
		d.Tenants.PublishEvent(g.Account, jsevent.SubjectConsumerAck+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeConsumerAck
			return jsevent.ConsumerAckEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
				Delay: f.Elapsed, Deliveries: f.Deliveries, Domain: d.Domain,
			}
		})
	}
}

func (d *Dispatcher) deliveryEvent(event jsevent.Event, g *groups.Group, f *effect.Effect, consumer string) jsevent.DeliveryEvent {
	return jsevent.DeliveryEvent{
		Event: event, Stream: g.Entry.Name, Consumer: consumer, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
		Deliveries: f.Deliveries, Reason: f.Reason, Domain: d.Domain,
	}
}
