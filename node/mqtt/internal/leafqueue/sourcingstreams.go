package leafqueue

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/broker/subs"
	"weir/node/multiraft"
)

// This file decides whether a stream stores an MQTT message as it comes from the sender's queue, or as a live message.
//
// While a leaf connection (a link) is up, each message crosses it twice. It crosses at once as a live message, an
// ordinary NATS message for NATS subscribers, and a moment later from the sender's queue. A stream normally ignores the
// live message, and stores the queued one, which also arrives after an outage.
//
// The exception is a stream that sources from the far end: one of its JetStream sources has an external API prefix that
// leads over the link. Suppose that the hub's stream ALL sources the site's stream READINGS, and that both capture
// "readings.>". After an outage, ALL fetches the missed readings from READINGS, so it must not get that backlog from
// the queue too. Such a stream is treated as if the link had no queue:
//
//	the stream                 live message   queued message
//	is ordinary                ignored        stored
//	sources from the far end   stored         ignored
//
// StreamUsesQueue decides about the live message, and receiver.routeToStreams about the queued one. Both ask
// sourcesFromFarEnd, so that a stream stores exactly one of the two. A mirror needs no check, because it captures no
// subjects.
//
// The two questions are asked at different times, so the answer must not change in between. The far end's subscriptions
// show which APIs it leads to, but they end when the link closes, when a leaf cluster changes its primary, or when a
// further link fails. A link therefore remembers each API to which it has led.

// sourcesFromFarEnd reports whether a stream has a source at the far end of the link, or beyond it.
func (l *link) sourcesFromFarEnd(stream *multiraft.Group) bool {
	for _, source := range stream.Entry.Config.Sources {
		if source.External != nil && l.leadsTo(source.External.APIPrefix) {
			return true
		}
	}
	return false
}

// leadsTo reports whether the JetStream API with a prefix is beyond the link, or has been.
func (l *link) leadsTo(apiPrefix string) bool {
	if slices.Contains(l.farAPIs, apiPrefix) {
		return true
	}
	if !l.conn.Serves(apiPrefix) {
		return false
	}
	isUnused := func(known string) bool { return !l.account.hasSourceAt(known) }
	l.farAPIs = append(slices.DeleteFunc(l.farAPIs, isUnused), apiPrefix)
	return true
}

// hasSourceAt reports whether a stream of the account has a source with an external API prefix.
func (a *Account) hasSourceAt(apiPrefix string) bool {
	hasPrefix := func(source *jsapi.StreamSource) bool {
		return source.External != nil && source.External.APIPrefix == apiPrefix
	}
	return slices.ContainsFunc(a.server.Groups.Catalog().Streams(a.name), func(s *meta.Stream) bool {
		return slices.ContainsFunc(s.Config.Sources, hasPrefix)
	})
}

// StreamUsesQueue implements session.QueueEnd. The broker calls it for each live message that will also come from the
// queue. It reports true if streams should ignore the live message. As a side effect, it sets the link up for
// receiving.
func (l *link) StreamUsesQueue(m *subs.Message) bool {
	if !l.server.hasJetStream() {
		return true // no stream could store the live message
	}
	// The queued message will need the link's receiver in a moment, and capturingStream needs the state that is created
	// with it.
	l.ensureDataPath()

	stream := l.account.capturingStream(m.To)
	storesLiveMessage := stream != nil && l.sourcesFromFarEnd(stream)
	return !storesLiveMessage
}
