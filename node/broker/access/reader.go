package access

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/internal/violations"
)

// The subscribe rules of a user without check_reads restrict the streams whose subjects they mention. The leader of a stream enforces that,
// by the rules that the user's requests carry; see readrules.Subscriber. But a user can also receive stored messages without any request,
// by subscribing to where they are sent for others. And a push consumer runs without further requests, while a reload can narrow the rules
// and the stream can gain subjects. So the reader also screens deliveries.

// readScopesMax is the number of consumers at which reader.scopes starts over.
const readScopesMax = 1024

// reader keeps stored messages from a user whose subscribe rules mention them. A change of the permissions replaces it.
type reader struct {
	user  *user
	rules *readrules.Subscriber
	// header has only the field with the rules. It is immutable, so that all requests without a header can share it.
	header []byte

	// scopes remembers which rules restrict the consumers that deliver to the connection, so that a delivery compares no configurations.
	// It is keyed by jsapi.AckPrefix, and a nil value means that the user may read all of the consumer's messages.
	//
	// len(scopes) <= readScopesMax, and its values hold for the state of the catalog at catalogIndex.
	scopes       map[string]*readrules.Rules
	catalogIndex uint64
}

// newReader returns nil if the user's subscribe rules restrict no stream, or if the user has check_reads.
func newReader(u *user) *reader {
	rules := u.permissions.Subscriber()
	if rules == nil {
		return nil
	}
	return &reader{user: u, rules: rules, header: header.Append(nil, readrules.SubscriberField, rules.String())}
}

// withRules returns the header with which a message is routed. That has the user's rules if the message could read a stream.
func (r *reader) withRules(call *jsapi.Call, to, hdr, payload []byte) []byte {
	switch {
	case !r.needsRules(call, to, payload):
		return hdr
	case len(hdr) == 0:
		return r.header
	}
	// The leader would prefer the rules of a checked user, so the client must not be able to make some up.
	return header.Append(header.Without(hdr, readrules.Field, readrules.SubscriberField), readrules.SubscriberField, r.rules.String())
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
	switch {
	case !r.rules.DeniesData() && !r.rules.ListsAllowed():
		return subs.Unscreened
	case r.user.permissions.Overhears(pattern):
		return subs.ScreenInboxes
	}
	return subs.ScreenDeliveries
}

// withholds reports whether a screened subscription must not get a message.
func (r *reader) withholds(sub *subs.Sub, m *subs.Message, queue string) bool {
	if sub.Screen == subs.ScreenInboxes && (subject.IsInbox(m.To) || bytes.HasPrefix(m.To, serviceReplyPrefix)) {
		return true
	}

	// What answers a pull request through an import has a subject of the exporting account, about which the rules say nothing.
	isDelivery := !m.Imported && !bytes.Equal(m.To, m.Subject)
	if !isDelivery {
		return false
	}
	if r.outsideAllowList(m) {
		r.user.conn.Table.Guard.Withheld(violations.DeliveryNotAllowed, m.Subject)
		return true
	}

	permissions := r.user.permissions
	if !r.rules.DeniesData() || permissions.MayDeliver(m.Subject, queue) {
		return false
	}
	ack, valid := jsapi.ParseAckReply(string(m.Reply))
	return !valid || !permissions.NamesConsumer([]byte(ack.Stream), []byte(ack.Consumer))
}

// outsideAllowList reports whether a consumer's delivery shows a subject that the user's allow list excludes from its stream.
func (r *reader) outsideAllowList(m *subs.Message) bool {
	// An allowed subject that is no inbox is the operator's grant of what is delivered there. The catalog describes neither the streams of
	// other accounts nor those beyond a leaf connection, even if they have the same name.
	if !subject.IsInbox(m.To) || m.Exported || len(m.Origin) > 0 || !r.rules.ListsAllowed() {
		return false
	}
	consumer := jsapi.AckPrefix(m.Reply)
	if consumer == nil {
		return false
	}

	conn := &r.user.conn
	if index := conn.Host.CatalogIndex(); r.scopes == nil || r.catalogIndex != index || len(r.scopes) >= readScopesMax {
		r.scopes, r.catalogIndex = map[string]*readrules.Rules{}, index
	}
	rules, known := r.scopes[string(consumer)]
	if !known {
		ack, valid := jsapi.ParseAckReply(string(m.Reply))
		if valid && !r.user.permissions.ShowsConsumer([]byte(ack.Stream), []byte(ack.Consumer)) {
			rules = conn.Host.ReadRules(conn.Identity.Account, ack.Stream, r.rules)
		}
		r.scopes[string(consumer)] = rules
	}
	return rules != nil && !readrules.Permits(rules, m.Subject)
}
