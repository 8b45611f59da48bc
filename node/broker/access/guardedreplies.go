package access

import (
	"bytes"
	"slices"

	"weir/model/header"
	"weir/node/broker/subs"
	"weir/node/internal/violations"
)

// A response must not be stored where its requester may not publish. Only the requester's server knows the permissions, and only the
// stream's cluster knows the stream. If a leaf connection lies between them, one of two things crosses it:
//
//   - The response, if the responder is on the requester's side. The stream's side then has announced its interest, and with it that it is a
//     stream's; see subs.StoredPrefix. So the requester's server refuses the request.
//   - The request, if the responder is on the stream's side. Deny rules or isolation may have kept the stream's interest from the requester's
//     server. So the request says that its reply subject is guarded, and each server that it enters by a link checks that subject.
//
// An inbox is never guarded, and a guarded subject that leads into no stream is answered as any other.

// replyGuard applies those rules on one connection. It has no state of its own.
type replyGuard struct{ user *user }

// guards reports whether a subject that the user names for a response must not lead into a stream.
func (g replyGuard) guards(reply []byte) bool {
	return subs.MayBeStored(reply) && !g.user.MayPublish(reply)
}

// storedBeyondLink reports whether a response would be stored beyond a leaf connection, on a subject that the user may not publish to.
func (g replyGuard) storedBeyondLink(reply []byte) bool {
	if !subs.MayBeStored(reply) {
		return false
	}

	// A leaf node answers itself for the streams on its own side.
	table := g.user.conn.Table
	stored := func(to []byte) bool { return table.StoredBeyondLink(to, g.user.origin) }
	forbiddenMapped := func(mapped []byte) bool { return !g.user.mayPublishMapped(reply, mapped) && stored(mapped) }
	// A mapping with weights leaves some messages their subject.
	return !g.user.MayPublish(reply) && stored(reply) || slices.ContainsFunc(table.Guard.Destinations(reply), forbiddenMapped)
}

// withGuard returns the header of a message with header.MQTTGuarded, if it has a guarded response topic and may cross a link. The mark is in
// the header because the log of the MQTT sessions keeps nothing else.
func (g replyGuard) withGuard(to, hdr []byte) []byte {
	if !anyResponseTopic(hdr, g.guards) || !g.user.leadsToLink(to) {
		return hdr
	}
	return header.Append(header.Without(hdr, header.MQTTGuarded), header.MQTTGuarded, "1")
}

// enter checks a message that a leaf connection has brought with the guards of other servers. The message loses a guarded reply subject or
// response topic that leads into a stream. It is not refused, because its publisher may have been told that it is delivered.
func (g replyGuard) enter(m *subs.Message) {
	guardsTopic := len(m.Header) > 0 && header.Has(m.Header, header.MQTTGuarded)
	if !m.GuardedReply && !guardsTopic {
		return
	}

	table := g.user.conn.Table
	// The requester's side has checked its own streams, but not under the names that the mappings of this server give to a response.
	beyondAnyLink := func(mapped []byte) bool { return table.StoredBeyondLink(mapped, "") }
	stored := func(reply []byte) bool {
		found := subs.MayBeStored(reply) && (table.LeadsIntoStream(reply) || table.StoredBeyondLink(reply, g.user.origin) ||
			slices.ContainsFunc(table.Guard.Destinations(reply), beyondAnyLink))
		if found {
			table.Guard.Withheld(violations.ReplyIsStoredBeyondLink, reply)
		}
		return found
	}
	if guardsTopic {
		m.GuardedReply = m.GuardedReply || anyResponseTopic(m.Header, func(topic []byte) bool { return bytes.Equal(topic, m.Reply) })
		if anyResponseTopic(m.Header, stored) {
			m.Header = header.Without(m.Header, header.MQTTResponse, header.MQTTGuarded)
		}
	}
	if m.GuardedReply && stored(m.Reply) {
		m.Reply, m.GuardedReply = nil, false
	}
}

// anyResponseTopic reports whether a condition holds for a response topic in a header. A NATS client can send several.
func anyResponseTopic(hdr []byte, holds func(topic []byte) bool) bool {
	for name, value := range header.Fields(hdr) {
		if string(name) == header.MQTTResponse && holds(value) {
			return true
		}
	}
	return false
}
