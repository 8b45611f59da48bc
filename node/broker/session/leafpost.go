package session

import (
	"bytes"

	"weir/node/broker/subs"
)

// A leaf node that keeps no MQTT sessions routes the posts of its clients (see subs.PostTaker) like any other message, and its hub takes
// them. A leaf node never takes one from its hub. Each site would acknowledge it, and the first PubAck would say nothing about a site
// whose link is down.

// post reports whether an admitted message is a post that the sessions have taken, or that must be dropped. sent is its subject on the link.
func (l *leaf) post(sent []byte, m *subs.Message) bool {
	s := l.session
	posted := s.table.PostedSubject(m.To)
	if posted == nil || l.link.Up || !bytes.Equal(m.To, m.Subject) || l.isSessionCopy(m) {
		return false
	}
	// nats-server and older releases have not checked that their client may publish to the posted subject.
	if !l.remote.guardsReplies && bytes.Equal(sent, m.To) {
		m.Reply = nil // so that no further hub takes it for a post
		return !l.isSessionCopy(m)
	}

	// If a mapping has made the message a post, the link's rules have been applied to the subject that it was sent on.
	to := m.To
	if bytes.Equal(sent, to) {
		mapped := l.admitCopied(posted)
		if len(mapped) == 0 {
			return true
		}
		to = subs.WithPosted(to, mapped)
	} else if s.policy.Denies(posted) {
		return true
	}

	if len(m.Reply) > 0 && !s.policy.MayGet(m.Reply, "") {
		m.Reply = nil // the PubAck could reach only clients of this side
	}
	return s.table.Post(to, m)
}

// isSessionCopy reports whether a message on the subject of a session copy is one, or has been taken for one by the sessions of the leaf node.
func (l *leaf) isSessionCopy(m *subs.Message) bool {
	ofNATSServer := bytes.HasPrefix(m.Reply, []byte("$MQTT."))
	hasMQTTField := bytes.Contains(m.Header, []byte("\r\nNmqtt-Pub:")) || bytes.Contains(m.Header, []byte("\r\nNmqtt-RFlags:"))
	return ofNATSServer || hasMQTTField && (len(m.Reply) == 0 || l.queue.copySubs > 0)
}
