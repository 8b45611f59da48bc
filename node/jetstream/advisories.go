package jetstream

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/multiraft"
)

// advise publishes the advisory or metric for a consumer effect. Only the leader does so, and only for entries that it proposed.
func (o *observer) advise(g *multiraft.Group, f *effect.Effect) {
	switch f.Kind {
	case effect.ConsumerCreated:
		o.api.Advisories.ConsumerCreated(g.Entry.Account, g.Entry.Name, f.Name)
		return
	case effect.ConsumerDeleted:
		o.api.Advisories.ConsumerDeleted(g.Entry.Account, g.Entry.Name, f.Name)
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
		o.accounts.PublishEvent(g.Account, advisory.SubjectConsumerMaxDeliver+tail, func(event advisory.Event) any {
			event.Type = advisory.TypeMaxDeliver
			return advisory.MaxDeliverEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, StreamSeq: f.Seq, Deliveries: f.Deliveries, Domain: o.config.Domain,
			}
		})
	case effect.Naked:
		o.accounts.PublishEvent(g.Account, advisory.SubjectConsumerNaked+tail, func(event advisory.Event) any {
			event.Type = advisory.TypeNaked
			return o.deliveryEvent(event, g, f, name)
		})
	case effect.Terminated:
		o.adviseTerminated(g.Account, termination{advisory.SubjectConsumerTerminated + tail, o.deliveryEvent(advisory.Event{}, g, f, name)})
	case effect.PauseChanged:
		o.accounts.PublishEvent(g.Account, advisory.SubjectConsumerPause+tail, func(event advisory.Event) any {
			event.Type = advisory.TypePause
			return advisory.PauseEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, Paused: f.Paused, PauseUntil: jsapi.Time(f.PauseUntil),
				Domain: o.config.Domain,
			}
		})
	case effect.Acked:
		o.accounts.PublishEvent(g.Account, advisory.SubjectConsumerAck+tail, func(event advisory.Event) any {
			event.Type = advisory.TypeConsumerAck
			return advisory.ConsumerAckEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
				Delay: f.Elapsed, Deliveries: f.Deliveries, Domain: o.config.Domain,
			}
		})
	}
}

func (o *observer) deliveryEvent(event advisory.Event, g *multiraft.Group, f *effect.Effect, consumer string) advisory.DeliveryEvent {
	return advisory.DeliveryEvent{
		Event: event, Stream: g.Entry.Name, Consumer: consumer, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
		Deliveries: f.Deliveries, Reason: f.Reason, Domain: o.config.Domain,
	}
}
