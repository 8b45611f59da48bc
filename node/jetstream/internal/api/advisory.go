package api

import (
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/spec/ident"
)

// This file publishes the JetStream advisories about streams, consumers and their leaders. An advisory is only built
// if its subject has a subscriber.

// AdvisoryEnv is the part of the server that a Publisher uses. Package api documents the methods.
type AdvisoryEnv interface {
	Now() int64
	Random() uint64
	Catalog() *meta.Machine
	Members(group ident.Group) *jsapi.ClusterInfo
	Reply(account, subject string, header, body []byte)
	HasInterest(account, subject string) bool
	// Consumers returns the consumers of a stream, or nil if this server has no replica of it.
	Consumers(group ident.Group) []*consumer.State
}

// Advisories publishes advisories.
type Advisories struct {
	World AdvisoryEnv
	// Cluster and Domain appear in advisories. SystemAccount receives those about the cluster.
	Cluster, Domain, SystemAccount string
}

// Event returns the common fields of a new advisory.
func (p *Advisories) Event(kind string) advisory.Event {
	return advisory.Event{
		Type: kind,
		ID:   jsapi.EventID(p.World.Random(), p.World.Random()),
		Time: jsapi.Time(p.World.Now()),
	}
}

// Stream announces that the stream was created, changed or deleted.
func (p *Advisories) Stream(entry *meta.Stream, subject, action string) {
	subject += entry.Name
	if !p.World.HasInterest(entry.Account, subject) {
		return
	}
	p.World.Reply(entry.Account, subject, nil, jsapi.AppendJSON(nil, advisory.StreamAction{
		Event: p.Event(advisory.TypeStreamAction), Stream: entry.Name, Action: action, Domain: p.Domain,
	}))
}

// ConsumerCreated announces that a consumer was created. The node calls it for each ConsumerCreated effect of a
// group that it leads: that covers consumers however they came to be.
func (p *Advisories) ConsumerCreated(account, stream, consumer string) {
	p.adviseConsumer(account, stream, consumer, advisory.AdvisoryCreate)
	p.adviseConsumerLeader(account, stream, consumer)
}

// ConsumerDeleted announces that a consumer was deleted, by request or for inactivity. The node calls it for
// each ConsumerDeleted effect of a group that it leads. Consumers that end with their stream have no such effect; the
// stream's deletion tells about them.
func (p *Advisories) ConsumerDeleted(account, stream, consumer string) {
	p.adviseConsumer(account, stream, consumer, advisory.AdvisoryDelete)
}

func (p *Advisories) adviseConsumer(account, stream, consumer, action string) {
	subject := advisory.SubjectConsumerCreated
	if action == advisory.AdvisoryDelete {
		subject = advisory.SubjectConsumerDeleted
	}
	subject += stream + "." + consumer
	if !p.World.HasInterest(account, subject) {
		return
	}
	p.World.Reply(account, subject, nil, jsapi.AppendJSON(nil, advisory.ConsumerActionEvent{
		Event: p.Event(advisory.TypeConsumerAction), Stream: stream, Consumer: consumer, Action: action,
		Domain: p.Domain,
	}))
}
