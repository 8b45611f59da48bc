package leafqueue

import (
	"weir/node/broker/subs"
	"weir/node/multiraft"
)

// This file decides which of the two copies of an MQTT message a stream stores.
//
// While a leaf connection (a link) is up, each message crosses it twice: at once as a plain NATS message, for NATS
// subscribers, and a moment later from the sender's queue. The plain message is marked as queued. A stream normally
// ignores it, and stores the copy from the queue, which also arrives after an outage.
//
// The exception is a stream that has a source beyond the link:
//
//	the stream                      stores the plain message   stores the copy from the queue
//	has no source beyond the link   no                         yes
//	has a source beyond the link    yes                        no
//
// StreamUsesQueue decides the first column, and receiver.routeToStreams the second. Both ask sourcesFromFarEnd, so that
// no stream gets a message twice or never.

// sourcesFromFarEnd reports whether a stream has a source beyond the link. Such a stream fetches what it has missed by
// itself, and would store a backlog twice if the queue brought it too. So it gets only the plain messages.
func (l *link) sourcesFromFarEnd(g *multiraft.Group) bool {
	for _, source := range g.Entry.Config.Sources {
		if source.External != nil && l.conn.Serves(source.External.APIPrefix) {
			return true
		}
	}
	return false
}

// StreamUsesQueue implements session.QueueEnd. The broker calls it for each plain message that is marked as queued. If
// it reports false, the stream that captures the message stores that copy.
func (l *link) StreamUsesQueue(m *subs.Message) bool {
	if !l.server.hasJetStream() {
		return true // there is no stream
	}
	// The message is about to come from the queue too, so the link needs its data path now at the latest. That opens
	// the account's gateway, without which capturingStream cannot look up the subject.
	l.ensureDataPath()

	g := l.account.capturingStream(m.To)
	return g == nil || !l.sourcesFromFarEnd(g)
}
