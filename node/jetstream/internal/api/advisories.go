package api

import (
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// Advisories publishes the JetStream advisories about streams, consumers and their leaders. An advisory is only built if its subject has
// a subscriber.
type Advisories struct {
	config  *Config
	step    *step.Context
	backend *Backend
	members func(ident.Group) *jsapi.ClusterInfo
}

// Event returns the common fields of a new advisory.
func (a *Advisories) Event(kind string) advisory.Event {
	return advisory.Event{
		Type: kind,
		ID:   jsapi.EventID(a.step.Random.Uint64(), a.step.Random.Uint64()),
		Time: jsapi.Time(a.step.Wall),
	}
}

// Stream announces that the stream was created, changed or deleted.
func (a *Advisories) Stream(entry *meta.Stream, subject, action string) {
	subject += entry.Name
	if !a.backend.HasInterest(entry.Account, []byte(subject)) {
		return
	}
	a.backend.Reply(entry.Account, []byte(subject), nil, jsapi.AppendJSON(nil, advisory.StreamAction{
		Event: a.Event(advisory.TypeStreamAction), Stream: entry.Name, Action: action, Domain: a.config.Domain,
	}))
}

// ConsumerCreated announces that a consumer was created. The node calls it for each ConsumerCreated effect of a
// group that it leads: that covers consumers however they came to be.
func (a *Advisories) ConsumerCreated(account, stream, consumer string) {
	a.adviseConsumer(account, stream, consumer, advisory.AdvisoryCreate)
	a.adviseConsumerLeader(account, stream, consumer)
}

// ConsumerDeleted announces that a consumer was deleted, by request or for inactivity. The node calls it for
// each ConsumerDeleted effect of a group that it leads. Consumers that end with their stream have no such effect; the
// stream's deletion tells about them.
func (a *Advisories) ConsumerDeleted(account, stream, consumer string) {
	a.adviseConsumer(account, stream, consumer, advisory.AdvisoryDelete)
}

func (a *Advisories) adviseConsumer(account, stream, consumer, action string) {
	subject := advisory.SubjectConsumerCreated
	if action == advisory.AdvisoryDelete {
		subject = advisory.SubjectConsumerDeleted
	}
	subject += stream + "." + consumer
	if !a.backend.HasInterest(account, []byte(subject)) {
		return
	}
	a.backend.Reply(account, []byte(subject), nil, jsapi.AppendJSON(nil, advisory.ConsumerActionEvent{
		Event: a.Event(advisory.TypeConsumerAction), Stream: stream, Consumer: consumer, Action: action,
		Domain: a.config.Domain,
	}))
}
