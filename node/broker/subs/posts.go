package subs

import "bytes"

// A post is a message that a NATS client publishes to the subject of a session copy, such as $MQTT.msgs.door.open. It is not routed. The
// MQTT sessions of the account take it as if an MQTT client had published it to door.open, and answer with a PubAck.

// PostTaker is the owner of a table, as posts need it.
type PostTaker interface {
	// TakePost gives a post to the sessions, and answers it sooner or later. m.To is the subject with its prefix. TakePost reports false,
	// and does nothing, if this server cannot keep sessions for the account.
	TakePost(m *Message) bool
}

// IsSessionCopy reports whether a subject begins with QueuedPrefix or RetainedPrefix.
func IsSessionCopy(to []byte) bool {
	return len(to) > 1 && to[1] == mqttPrefix[1] && isSessionCopy(to) // inlined, because each publish asks several times
}

func isSessionCopy(to []byte) bool {
	form, _ := FormOf(to)
	return form != Ordinary
}

// PostedSubject returns the subject for which a client's message on the subject to is a post, or nil if the message is no post. A service
// import comes first, so that an account can leave its devices to another account.
func (t *Table) PostedSubject(to []byte) []byte {
	if !IsSessionCopy(to) || t.ImportsService(to) {
		return nil
	}
	if _, posted := FormOf(to); len(posted) > 0 {
		return posted
	}
	return nil
}

// MapPost applies the account's mappings to the subject within that of a post, as they apply to the topic of an MQTT client. It returns any
// other subject as it is, and nil if a mapping drops the post.
func (t *Table) MapPost(to []byte, rename func([]byte) (renamed []byte, changed bool)) []byte {
	posted := t.PostedSubject(to)
	if posted == nil {
		return to
	}

	switch renamed, changed := rename(posted); {
	case !changed:
		return to
	case len(renamed) == 0:
		return nil
	default:
		return WithPosted(to, renamed)
	}
}

// WithPosted returns the subject of a post with the result of a mapping in place of its posted subject.
func WithPosted(to, mapped []byte) []byte {
	if IsSessionCopy(mapped) { // the mapping turns plain publishes into posts
		return mapped
	}
	_, posted := FormOf(to)
	return append(bytes.Clone(to[:len(to)-len(posted)]), mapped...)
}

// Post gives a message to the sessions if it is a post, and reports whether they have taken it.
func (t *Table) Post(to []byte, m *Message) bool {
	onlyTraced := m.Trace != nil && m.Trace.Only
	if t.PostedSubject(to) == nil || t.Posts == nil || onlyTraced {
		return false
	}
	m.To = to
	return t.Posts.TakePost(m) || t.relayPost(m)
}

// A server without JetStream sends posts to the leader of the sessions, with relayPrefix before their subjects. No connection can give a
// message on such a subject the audience OnlySessions, so the leader knows that permissions have been checked.
const relayPrefix = mqttPrefix + "relay."

// relayPost reports false unless this server has no JetStream, and another server of its cluster leads the sessions.
func (t *Table) relayPost(m *Message) bool {
	to := append([]byte(relayPrefix), m.To...)
	if t.matchInternal(to).groupNamed(HomeGroup) == nil {
		return false
	}

	relayed := Message{
		From: m.From, FromLeafNode: m.FromLeafNode, Subject: to, Reply: m.Reply, Header: m.Header, Payload: m.Payload, Audience: OnlySessions | NotLinks,
	}
	return t.Route(to, &relayed) > 0
}

// AcceptRelayedPosts subscribes Table.Posts to the posts of servers without JetStream. The caller announces the subscription to them.
func (t *Table) AcceptRelayedPosts() *Sub {
	sub := &Sub{Receiver: relayedPosts{t}, Pattern: relayPrefix + ">", Home: true, NoImports: true, Unannounced: true}
	t.Subscribe(sub)
	return sub
}

type relayedPosts struct{ table *Table }

// Deliver implements Receiver.
func (r relayedPosts) Deliver(_ *Sub, m *Message) bool {
	post := *m
	post.To = m.To[len(relayPrefix):]
	return m.Audience&OnlySessions != 0 && IsSessionCopy(post.To) && r.table.Posts.TakePost(&post)
}
