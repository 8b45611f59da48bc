package session

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/subs"
	"weir/node/internal/violations"
)

// The subscribe rules of a user without check_reads restrict the streams whose subjects they mention. The leader of a stream enforces that,
// by the rules that the session adds to the user's requests; see readrules.Subscriber. But a user can also receive stored messages without
// any request, by subscribing to where they are sent for others. So the session screens those subscriptions.

// withSubscriber returns the header with which a message is routed. That has the user's rules if the message could read a stream.
func (p *policy) withSubscriber(to, hdr, payload []byte) []byte {
	if p.subscriber == nil || !bytes.HasPrefix(to, jetStreamPrefix) {
		return hdr
	}

	var stream, consumer []byte
	switch {
	case readrules.PullsByAck(to, payload):
		ack, _ := jsapi.ParseAckReply(string(to))
		stream, consumer = []byte(ack.Stream), []byte(ack.Consumer)
	case bytes.HasPrefix(to, ackPrefix):
		return hdr
	default:
		local, hasDomain := jsapi.AppendLocal(p.local[:0], to)
		p.local = local[:0]
		if !hasDomain {
			local = to
		}
		if !bytes.HasPrefix(local, apiPrefix) {
			return hdr
		}
		call := local[len(apiPrefix):]
		stream, consumer = consumerOfRequest(call)
		if bytes.HasPrefix(call, []byte(consumerInfoCall)) && p.permissions.ShowsConsumer(stream, consumer) {
			return hdr
		}
	}

	switch {
	case p.permissions.NamesConsumer(stream, consumer):
		return hdr
	case len(hdr) == 0:
		return p.rulesHeader
	}
	// The leader would prefer the rules of a checked user, so the client must not be able to make some up.
	return header.Append(header.Without(hdr, readrules.Field, readrules.SubscriberField), readrules.SubscriberField, p.subscriber.String())
}

const consumerInfoCall = "CONSUMER.INFO."

// consumerCalls begin the requests that read from a consumer or show its configuration. The stream and the consumer follow.
var consumerCalls = [...]string{"CONSUMER.MSG.NEXT.", consumerInfoCall, "CONSUMER.CREATE.", "CONSUMER.DURABLE.CREATE.", "CONSUMER.RESET."}

// consumerOfRequest returns the consumer that the subject of a request names, or nil. call lacks the prefix of the API.
func consumerOfRequest(call []byte) (stream, consumer []byte) {
	for _, words := range consumerCalls {
		if names, ok := bytes.CutPrefix(call, []byte(words)); ok {
			stream, consumer, _ = bytes.Cut(names, []byte("."))
			consumer, _, _ = bytes.Cut(consumer, []byte("."))
			return stream, consumer
		}
	}
	return nil, nil
}

// screenFor returns how the messages of a new subscription have to be checked. Even the client's own inbox is screened, because a
// stream can gain subjects, and the rules can change, after the leader has checked the request for a consumer.
func (p *policy) screenFor(pattern string) subs.Screen {
	switch {
	case !p.subscriber.DeniesData() && !p.subscriber.ListsAllowed():
		return subs.Unscreened
	case p.permissions.Overhears(pattern):
		return subs.ScreenInboxes
	}
	return subs.ScreenDeliveries
}

// withholds reports whether a screened subscription must not get a message.
func (p *policy) withholds(sub *subs.Sub, m *subs.Message, queue string) bool {
	if sub.Screen == subs.ScreenInboxes && (bytes.HasPrefix(m.To, inboxPrefix) || bytes.HasPrefix(m.To, serviceReplyPrefix)) {
		return true
	}
	// What answers a pull request through an import has a subject of the exporting account, about which the rules say nothing.
	isDelivery := !m.Imported && !bytes.Equal(m.To, m.Subject)
	if isDelivery && p.outsideAllowList(m) {
		p.table.Guard.Withheld(violations.DeliveryNotAllowed, m.Subject)
		return true
	}
	if !isDelivery || !p.subscriber.DeniesData() {
		return false
	}
	if p.filtered || p.permissions.MayDeliver(m.Subject, queue) { // if filtered is set, the caller asks mayDeliver itself
		return false
	}
	ack, valid := jsapi.ParseAckReply(string(m.Reply))
	return !valid || !p.permissions.NamesConsumer([]byte(ack.Stream), []byte(ack.Consumer))
}
