package access

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"

	"weir/model/header"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/internal/step"
)

// With allow_responses, a user may publish to the reply subject of each request that it receives. It could send a request to itself, and
// so publish anywhere. Such a request cannot be told from an ordinary one, so it is delivered, but with the mark of its user. The
// connections of that user gain no right to answer it.
//
// A marked request never crosses a leaf connection. The server beyond it may ignore marks, or know the same user by another name.

// responder has the rights that allow_responses has granted to one connection.
type responder struct {
	step *step.Context
	// replies never holds the reply subject of a request that had mark.
	replies *auth.Replies
	// mark stands for the user, and is the same on every server of the cluster.
	mark subs.Requester
}

// renewResponder returns the responder for the present permissions of a user, or nil if they allow no responses. The reply subjects of old,
// which may be nil, stay granted.
func renewResponder(old *responder, u *user) *responder {
	if u.permissions == nil || u.permissions.Responses() == nil {
		return nil
	}

	r, limits := old, *u.permissions.Responses()
	if r == nil {
		r = &responder{step: u.conn.Step, replies: auth.NewReplies(limits)}
	}
	r.replies.SetRights(limits)

	// Users without a name share one mark, because any two of their connections may belong to the same client.
	sum := sha256.Sum256([]byte(u.conn.Identity.LastingUser()))
	r.mark = subs.Requester(sum[:])
	return r
}

// grant permits responses to a message, unless that is the user's own request. It reports whether that has displaced an earlier grant.
func (r *responder) grant(m *subs.Message) (evicted bool) {
	if len(m.Reply) == 0 || r.isOwnRequest(m) {
		return false
	}
	return r.replies.Add(m.Reply, r.step.Mono)
}

// holds reports whether the connection was sent a request with this reply subject.
func (r *responder) holds(reply []byte) bool { return r.replies.Holds(reply) }

// spend reports whether the connection may respond on a subject now, and counts the response.
func (r *responder) spend(to []byte) bool { return r.replies.Spend(to, r.step.Mono) }

// withMark puts the user's mark into the header of an MQTT message.
func (r *responder) withMark(hdr []byte) []byte {
	return header.Append(hdr, header.MQTTRequester, hex.EncodeToString(r.mark[:]))
}

// isOwnRequest reports whether a message has the user's mark.
func (r *responder) isOwnRequest(m *subs.Message) bool {
	if !IsMarked(m) {
		return false
	}
	var text [2 * len(r.mark)]byte
	hex.Encode(text[:], r.mark[:])
	return m.Requester == r.mark || bytes.Equal(mqttRequester(m), text[:])
}

// IsMarked reports whether some user must gain no right to the reply subject of a message.
func IsMarked(m *subs.Message) bool {
	return m.Requester != (subs.Requester{}) || mqttRequester(m) != nil
}

// mqttRequester returns the mark that withMark has put into the header, or nil if the reply subject is not the one that it guards.
func mqttRequester(m *subs.Message) []byte {
	if len(m.Reply) == 0 || !bytes.HasPrefix(m.Header, []byte(header.MQTTStart)) || subject.IsInbox(m.Reply) {
		return nil
	}
	toResponseTopic := bytes.Equal(m.Reply, header.Get(m.Header, header.MQTTResponse)) || bytes.HasPrefix(m.Reply, serviceReplyPrefix)
	if !toResponseTopic {
		return nil // a service has copied the header into a request with a reply subject of its own
	}
	return header.Get(m.Header, header.MQTTRequester)
}
