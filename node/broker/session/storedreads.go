package session

import (
	"bytes"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/subs"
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
		stream, consumer = consumerOfRequest(local[len(apiPrefix):])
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

// consumerCalls begin the requests that read from a consumer or show its configuration. The stream and the consumer follow.
var consumerCalls = [...]string{"CONSUMER.MSG.NEXT.", "CONSUMER.INFO.", "CONSUMER.CREATE.", "CONSUMER.DURABLE.CREATE.", "CONSUMER.RESET."}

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

// screenFor returns how the messages of a new subscription have to be checked. Those of the client's own inbox are not, because the leader
// has checked the request that they answer.
func (p *policy) screenFor(pattern string) subs.Screen {
	switch {
	case !p.subscriber.DeniesData():
		return subs.Unscreened
	case p.permissions.Overhears(pattern):
		return subs.ScreenInboxes
	case strings.HasPrefix(pattern, "_INBOX"):
		return subs.Unscreened
	}
	return subs.ScreenDeliveries
}

// rescreen adapts the existing subscriptions to new rules. old is the previous value of p.subscriber.
func (p *policy) rescreen(active []*subs.Sub, old *readrules.Subscriber) {
	deniesData := p.subscriber.DeniesData()
	changed := deniesData && (old == nil || old.String() != p.subscriber.String())
	for _, sub := range active {
		// A consumer that the leader has checked against earlier rules may still deliver to the client's inbox.
		outdated := changed || deniesData && sub.Screen != subs.Unscreened
		sub.Screen = p.screenFor(sub.Pattern)
		if outdated && sub.Screen == subs.Unscreened {
			sub.Screen = subs.ScreenDeliveries
		}
	}
}

// withholds reports whether a screened subscription must not get a message.
func (p *policy) withholds(sub *subs.Sub, m *subs.Message, queue string) bool {
	if sub.Screen == subs.ScreenInboxes && (bytes.HasPrefix(m.To, inboxPrefix) || bytes.HasPrefix(m.To, serviceReplyPrefix)) {
		return true
	}
	isDelivery := !bytes.Equal(m.To, m.Subject)
	if !isDelivery || p.filtered || p.mayDeliver(m, queue) { // if filtered is set, the caller asks mayDeliver itself
		return false
	}
	ack, valid := jsapi.ParseAckReply(string(m.Reply))
	return !valid || !p.permissions.NamesConsumer([]byte(ack.Stream), []byte(ack.Consumer))
}
