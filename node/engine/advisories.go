package engine

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/node/groups"
)

// advise publishes the advisory or metric for a consumer effect. Only the leader does so, and only for entries that it proposed.
func (e *Engine) advise(g *groups.Group, f *effect.Effect) {
	switch f.Kind {
	case effect.ConsumerCreated:
		e.api.Advisories.ConsumerCreated(g.Entry.Account, g.Entry.Name, f.Name)
		return
	case effect.ConsumerDeleted:
		e.api.Advisories.ConsumerDeleted(g.Entry.Account, g.Entry.Name, f.Name)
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
		e.publishEvent(g.Account, jsevent.SubjectConsumerMaxDeliver+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeMaxDeliver
			return jsevent.MaxDeliverEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, StreamSeq: f.Seq, Deliveries: f.Deliveries,
			}
		})
	case effect.Naked:
		e.publishEvent(g.Account, jsevent.SubjectConsumerNaked+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeNaked
			return e.deliveryEvent(event, g, f, name)
		})
	case effect.Terminated:
		e.publishEvent(g.Account, jsevent.SubjectConsumerTerminated+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeTerminated
			return e.deliveryEvent(event, g, f, name)
		})
	case effect.PauseChanged:
		e.publishEvent(g.Account, jsevent.SubjectConsumerPause+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypePause
			return jsevent.PauseEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, Paused: f.Paused, PauseUntil: jsapi.Time(f.PauseUntil),
				Domain: e.config.JetStream.Domain,
			}
		})
	case effect.Acked:
		e.publishEvent(g.Account, jsevent.SubjectConsumerAck+tail, func(event jsevent.Event) any {
			event.Type = jsevent.TypeConsumerAck
			return jsevent.ConsumerAckEvent{
				Event: event, Stream: g.Entry.Name, Consumer: name, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
				Delay: f.Elapsed, Deliveries: f.Deliveries,
			}
		})
	}
}

func (e *Engine) deliveryEvent(event jsevent.Event, g *groups.Group, f *effect.Effect, consumer string) jsevent.DeliveryEvent {
	return jsevent.DeliveryEvent{
		Event: event, Stream: g.Entry.Name, Consumer: consumer, ConsumerSeq: f.ConsumerSeq, StreamSeq: f.Seq,
		Deliveries: f.Deliveries, Reason: f.Reason,
	}
}

// publishEvent builds and publishes an event if the subject has subscribers.
func (e *Engine) publishEvent(a *groups.Account, subject string, build func(jsevent.Event) any) {
	to := []byte(subject)
	if !a.HasInterest(to) {
		return
	}
	event := jsevent.Event{ID: jsapi.EventID(e.random.Uint64(), e.random.Uint64()), Time: jsapi.Time(e.wall)}
	a.Send(to, nil, jsapi.AppendJSON(nil, build(event)))
}
