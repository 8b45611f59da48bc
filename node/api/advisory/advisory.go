// Package advisory publishes the JetStream advisories about streams, consumers and their leaders. An advisory is only built
// if its subject has a subscriber.
package advisory

import (
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/model/meta"
	"weir/spec/ident"
)

// World is the part of the server that a Publisher uses. Package api documents the methods.
type World interface {
	Now() int64
	Random() uint64
	Catalog() *meta.Machine
	Members(group ident.Group) *jsapi.ClusterInfo
	Reply(account, subject string, header, body []byte)
	HasInterest(account, subject string) bool
	// Consumers returns the consumers of a stream, or nil if this server has no replica of it.
	Consumers(group ident.Group) []*consumer.State
}

// Publisher publishes advisories.
type Publisher struct {
	World World
	// Cluster and Domain appear in advisories. SystemAccount receives those about the cluster.
	Cluster, Domain, SystemAccount string
}

// Event returns the common fields of a new advisory.
func (p *Publisher) Event(kind string) jsevent.Event {
	return jsevent.Event{
		Type: kind,
		ID:   jsapi.EventID(p.World.Random(), p.World.Random()),
		Time: jsapi.Time(p.World.Now()),
	}
}

// Stream announces that the stream was created, changed or deleted.
func (p *Publisher) Stream(entry *meta.Stream, subject, action string) {
	subject += entry.Name
	if !p.World.HasInterest(entry.Account, subject) {
		return
	}
	p.World.Reply(entry.Account, subject, nil, jsapi.AppendJSON(nil, jsevent.StreamAction{
		Event: p.Event(jsevent.TypeStreamAction), Stream: entry.Name, Action: action, Domain: p.Domain,
	}))
}

// ConsumerCreated announces that a consumer was created. The node calls it for each ConsumerCreated effect of a
// group that it leads: that covers consumers however they came to be.
func (p *Publisher) ConsumerCreated(account, stream, consumer string) {
	p.adviseConsumer(account, stream, consumer, jsevent.AdvisoryCreate)
	p.adviseConsumerLeader(account, stream, consumer)
}

// ConsumerDeleted announces that a consumer was deleted, by request or for inactivity. The node calls it for
// each ConsumerDeleted effect of a group that it leads. Consumers that end with their stream have no such effect; the
// stream's deletion tells about them.
func (p *Publisher) ConsumerDeleted(account, stream, consumer string) {
	p.adviseConsumer(account, stream, consumer, jsevent.AdvisoryDelete)
}

func (p *Publisher) adviseConsumer(account, stream, consumer, action string) {
	subject := jsevent.SubjectConsumerCreated
	if action == jsevent.AdvisoryDelete {
		subject = jsevent.SubjectConsumerDeleted
	}
	subject += stream + "." + consumer
	if !p.World.HasInterest(account, subject) {
		return
	}
	p.World.Reply(account, subject, nil, jsapi.AppendJSON(nil, jsevent.ConsumerActionEvent{
		Event: p.Event(jsevent.TypeConsumerAction), Stream: stream, Consumer: consumer, Action: action,
		Domain: p.Domain,
	}))
}
