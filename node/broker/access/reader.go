package access

import (
	"bytes"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/internal/violations"
)

// The subscribe rules of a user without check_reads also restrict its reads of streams. The leader of a stream enforces that, by the
// rules that the user's requests carry; see readrules.Subscriber. But a user can also receive stored messages without any request,
// by subscribing to where they are sent for others. And a push consumer runs without further requests, while a reload can narrow the rules
// and the stream can gain subjects. So the reader also screens deliveries.

// readScopesMax is the number of consumers at which reader.scopes starts over.
const readScopesMax = 1024

// reader keeps stored messages from a user whose subscribe rules forbid them. A change of the permissions replaces it.
type reader struct {
	user  *user
	rules *readrules.Subscriber
	// header has only the fields with the rules. It is immutable, so that all requests without a header can share it.
	header []byte
	// allowingHeader is the same for readrules.Subscriber.AppendAllowingTo. It is nil until a request needs it.
	allowingHeader []byte

	// scopes remembers what the rules mean for the consumers that deliver to the connection, so that a delivery compares no configurations.
	// It is keyed by jsapi.AckPrefix.
	//
	// len(scopes) <= readScopesMax, and its values hold for the state of the catalog at catalogIndex.
	scopes       map[string]readScope
	catalogIndex uint64
}

// readScope is what a user may read of the messages of one consumer.
type readScope struct {
	// rules are those to which the leader would hold a get from the consumer's stream. They are nil if the user may read all of that stream,
	// or if this server does not know it.
	rules *readrules.Rules
	// stream is the name of the consumer's stream. listed is what the allow list of a client allows there, wherever that stream is.
	stream string
	listed readrules.Listed
	// named is set if a publish rule grants all messages of the consumer. bound is set if one at least lets the user bind to it, which lifts
	// only the allow list. named implies bound.
	named, bound bool
}

// newReader returns nil if the user's subscribe rules restrict no stream, or if the user has check_reads.
func newReader(u *user) *reader {
	subscriber := u.permissions.ClientSubscriber()
	if u.conn.Protocol == LeafNode {
		subscriber = u.permissions.Subscriber()
	}
	if subscriber == nil {
		return nil
	}
	if host := u.conn.Host; host != nil { // the author of a will has no connection, and reads nothing
		subscriber = subscriber.AtScale(host.RulesScale())
	}
	return &reader{user: u, rules: subscriber, header: subscriber.AppendTo(nil)}
}

// withRules returns the header with which a message is routed. If the message could read a stream, that has the rules of each user on its
// way so far, and the leader applies them all.
func (r *reader) withRules(call *jsapi.Call, to, hdr, payload []byte) []byte {
	switch {
	case !r.needsRules(call, to, payload):
		return hdr
	case len(hdr) == 0 && call.Kind == jsapi.CallDirectGet && r.rules.AllowsAnywhere(call.Tail):
		// Libraries get each key with such a request, and each request that is under way between servers holds a copy of its header.
		if r.allowingHeader == nil {
			r.allowingHeader = r.rules.AppendAllowingTo(nil)
		}
		return r.allowingHeader
	case len(hdr) == 0:
		return r.header
	}

	// A client is the first on the way, so any rules in its header are made up. Those of a checked user never cross a link.
	if r.user.conn.Protocol == LeafNode {
		hdr = header.Without(hdr, readrules.Field)
	} else {
		hdr = header.Without(hdr, readrules.Field, readrules.SubscriberField)
	}
	return r.rules.AppendTo(hdr)
}

// needsRules reports whether a message could read a stream, other than through a consumer that the user's publish rules grant by name.
func (r *reader) needsRules(call *jsapi.Call, to, payload []byte) bool {
	permissions := r.user.permissions
	switch {
	case readrules.PullsByAck(to, payload):
		ack, _ := jsapi.ParseAckReply(string(to))
		return !permissions.NamesConsumer([]byte(ack.Stream), []byte(ack.Consumer))
	case !call.IsAPI(), jsapi.IsAck(to):
		return false
	case call.Kind == jsapi.CallConsumerInfo:
		return !permissions.ShowsConsumer(call.Stream, call.Consumer)
	}
	return !permissions.NamesConsumer(call.Stream, call.Consumer)
}

// screenFor returns how the messages of a new subscription have to be checked. Even the client's own inbox is screened, because a
// stream can gain subjects, and the rules can change, after the leader has checked the request for a consumer.
func (r *reader) screenFor(pattern string) subs.Screen {
	// A leaf node gets the responses for its own service imports through one subscription, which names its server after the prefix.
	server, isReturnPath := strings.CutPrefix(pattern, subs.ReturnPrefix)
	ownReturnPaths := r.user.conn.Protocol == LeafNode && isReturnPath && !subject.HasWildcard(subject.Token(server, 0))
	if r.user.permissions.Overhears(pattern) && !ownReturnPaths {
		return subs.ScreenInboxes
	}
	return subs.ScreenDeliveries
}

// withholds reports whether a screened subscription must not get a message.
func (r *reader) withholds(sub *subs.Sub, m *subs.Message, queue string) bool {
	if sub.Screen == subs.ScreenInboxes && (subject.IsInbox(m.To) || bytes.HasPrefix(m.To, serviceReplyPrefix)) {
		return true
	}
	return r.hides(m, queue)
}

// hides reports whether a message is a consumer's delivery of something that the user may not read.
func (r *reader) hides(m *subs.Message, queue string) bool {
	// What comes through an import has a subject of the exporting account, about which the rules say nothing.
	isDelivery := !bytes.Equal(m.To, m.Subject) || jsapi.IsAck(m.Reply)
	if !isDelivery || m.Imported || m.Exported {
		return false
	}

	scope := r.scopeOf(m.Reply)
	if len(m.Origin) > 0 {
		scope.rules = nil // the catalog does not describe the streams beyond a leaf connection, even if they have the same name
	}

	// An allowed subject that is no inbox is the operator's grant of what is delivered there.
	heldToAllowList := !scope.bound && subject.IsInbox(m.To) && r.rules.ListsAllowed()
	switch {
	case scope.named:
		return false
	case heldToAllowList && (!readrules.Permits(scope.rules, m.Subject) || r.lacksEntry(&scope, m)):
		r.user.conn.Table.Guard.Withheld(violations.DeliveryNotAllowed, m.Subject)
		return true
	case scope.rules != nil && readrules.Denies(scope.rules, m.Subject):
		return true // perhaps under the name that a transform has given it
	}
	// A stream can hold subjects that its configuration no longer shows.
	return !r.user.permissions.MayDeliver(m.Subject, queue) && r.rules.DeniesData()
}

// lacksEntry reports whether the allow list of a client keeps it from a delivery. That is only logged until the upgrades of both this cluster
// and the consumer's cluster are finalized.
func (r *reader) lacksEntry(scope *readScope, m *subs.Message) bool {
	stored := m.Subject
	if m.ListCheck == subs.ListIgnored || !readrules.Lacks(scope.listed, stored) {
		return false
	}
	conn := &r.user.conn
	if m.ListCheck == subs.ListChecked && conn.Host.AllowListsBind() {
		return true
	}
	user := conn.Identity.User
	conn.Step.Unlisted(conn.Identity.Account, user, scope.stream, func() (string, string) { return user, string(stored) })
	return false
}

// scopeOf returns the scope for the reply subject of a delivery. It is the zero value unless that is an ack subject.
func (r *reader) scopeOf(reply []byte) readScope {
	consumer := jsapi.AckPrefix(reply)
	if consumer == nil {
		return readScope{}
	}

	conn := &r.user.conn
	if index := conn.Host.CatalogIndex(); r.scopes == nil || r.catalogIndex != index || len(r.scopes) >= readScopesMax {
		r.scopes, r.catalogIndex = map[string]readScope{}, index
	}
	scope, known := r.scopes[string(consumer)]
	if known {
		return scope
	}

	ack, valid := jsapi.ParseAckReply(string(reply))
	if !valid {
		return readScope{} // not remembered, or a forged ack subject would lift the rules for the real consumer
	}
	stream, name := []byte(ack.Stream), []byte(ack.Consumer)
	scope = readScope{named: r.user.permissions.NamesConsumer(stream, name), bound: r.user.permissions.ShowsConsumer(stream, name)}
	if !scope.named {
		scope.stream, scope.listed = ack.Stream, r.rules.ListedIn(ack.Stream)
		scope.rules = conn.Host.ReadRules(conn.Identity.Account, ack.Stream, r.rules)
	}
	r.scopes[string(consumer)] = scope
	return scope
}
