package forward

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	"weir/node/broker/bridge"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
)

// The response to the creation of an ordered consumer is recognized by its reply subject (readers.go). A direct get with the same reply
// subject can put a stored message in its place, and the next leader would create whatever consumer that message describes. So a response
// must agree with those parts of the request to which the user's permissions have been applied.

// permit is what the permissions of a client have let it ask for in a request to create a consumer.
type permit struct {
	// name and filter come from the subject of the request. Each is empty if the subject leaves it open.
	name, filter string
	// deliverSubject and deliverGroup have passed the checks of the user's session.
	deliverSubject, deliverGroup string
	// rules is nil if the client may read the whole stream.
	rules *readrules.Rules
}

// permitOf returns nil if the request is invalid, or too large to be followed. stream is the one that the request names. listsBind is set
// if rules.AllowListsBindBySubject is in force.
func permitOf(m *bridge.Message, stream *jsapi.StreamConfig, cluster readrules.Cluster, listsBind bool, parsed *api.ParsedSubscribers) *permit {
	var request jsapi.ConsumerCreateRequest
	if len(m.Payload) > orderedCreationBytesMax || jsapi.Decode(m.Payload, &request, false) != nil {
		return nil
	}

	name, filter, _ := bytes.Cut(consumerOf(m.Subject, createPrefix), []byte("."))
	p := &permit{
		name: string(name), filter: string(filter),
		deliverSubject: request.Config.DeliverSubject, deliverGroup: request.Config.DeliverGroup,
	}
	if field := header.Get(m.Header, readrules.Field); field != nil {
		checked, err := readrules.Parse(string(field))
		if err != nil {
			return nil
		}
		p.rules = checked
	}
	users := 0
	for value := range readrules.SubscriberValues(m.Header) {
		subscriber, err := parsed.Parse(value)
		if users++; err != nil || users > readrules.UsersMax {
			return nil
		}
		scope := subscriber.Scope(stream, cluster)
		p.rules = readrules.Both(scope.Rules(), p.rules)
		if listsBind {
			p.rules = readrules.Both(scope.Listed(), p.rules)
		}
	}
	return p
}

// clusterOf returns the argument of permitOf for the streams of an account.
func (rs *Readers) clusterOf(a *multiraft.Account) readrules.Cluster {
	return readrules.Cluster{Origins: api.Origins(rs.Groups.Catalog(), a.Name(), rs.Domain), Scale: rs.Groups.Scale()}
}

// mayBeRefused reports whether the leader may refuse a request for the subscribe rules that it carries, and should then log the client.
// Pull requests and direct gets are too frequent to describe their client each time.
func mayBeRefused(m *bridge.Message) bool {
	frequent := bytes.HasPrefix(m.Subject, []byte("$JS.API.CONSUMER.MSG.NEXT.")) || bytes.HasPrefix(m.Subject, []byte(directGets))
	return !frequent && header.Has(m.Header, readrules.SubscriberField)
}

// allows reports whether the client may have the consumer that a response describes. A nil permit allows nothing.
func (p *permit) allows(info *jsapi.ConsumerSummary) bool {
	if p == nil || info.DeliverSubject != p.deliverSubject {
		return false
	}
	if p.name != "" && info.Name != p.name {
		return false
	}

	// The summary is right only for JSON that a server has written, so parse the configuration as the next leader would.
	config, err := jsapi.ParseConsumerConfig(info.Config)
	if err != nil || config.DeliverSubject != p.deliverSubject || config.DeliverGroup != p.deliverGroup {
		return false
	}
	return p.allowsFilters(config.Filters()) && p.rules.CoversExcept(config.Filters(), config.Hidden())
}

// allowsFilters also accepts filters that select less than the request, because the leader narrows the filters of a checked user.
func (p *permit) allowsFilters(filters []string) bool {
	if len(filters) == 0 {
		filters = []string{">"}
	}
	selectsMore := func(filter string) bool { return !subject.Valid(filter) || !subject.Subset(filter, p.filter) }
	return p.filter == "" || !slices.ContainsFunc(filters, selectsMore)
}
