package access

import (
	"bytes"
	"slices"
	"strings"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rights"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/subs"
)

// user says which subjects the configured rules allow on one connection. Its answers use nothing up. It implements subs.Sender.
type user struct {
	conn Connection
	// permissions is nil if everything but the reserved subjects is allowed.
	permissions *auth.Permissions
	// origin is the subs.Link.Origin of a leaf connection.
	origin string
	// responder is nil unless the permissions have allow_responses.
	responder *responder
}

// Permissions returns nil if everything is allowed.
func (u *user) Permissions() *auth.Permissions { return u.permissions }

// System reports whether the connection is in the system account.
func (u *user) System() bool { return u.conn.System }

// SetOrigin gives a leaf connection its subs.Link.Origin.
func (u *user) SetOrigin(origin string) { u.origin = origin }

// MayPublish reports whether the user may publish to a subject that is mapped already, or to a whole pattern.
func (u *user) MayPublish(to []byte) bool {
	switch {
	case reserved(to, u.conn.System):
		return false
	case u.permissions == nil:
		return true
	case u.permissions.Reads() != nil && jsapi.IsJetStream(to):
		return false // a message that the server sends for a checked user would lack the user's rules
	}
	allowed := u.permissions.MayPublishAll(to) || u.allowedByDomain(to)
	return allowed && !u.deniedByDomain(to)
}

// MayAck implements subs.Sender. It does not use up a permission to respond.
func (u *user) MayAck(ack []byte) bool {
	return u.permissions == nil || u.permissions.MayPublish(ack) || u.responder != nil && !u.Denies(ack) && u.responder.replies.Holds(ack)
}

// Denies reports whether a subject is reserved or matches a deny rule for publishing, whatever the allow rules say.
func (u *user) Denies(to []byte) bool {
	return reserved(to, u.conn.System) || u.permissions != nil && (u.permissions.Denies(to) || u.deniedByDomain(to))
}

// localSubjectBytes is the length up to which a subject without its domain needs no allocation.
const localSubjectBytes = 256

// allowedByDomain reports whether a subject names this server's domain, and its local form is allowed. A leaf node needs permission for the
// subject on the wire, which is the one that it checks itself.
func (u *user) allowedByDomain(to []byte) bool {
	prefix := u.conn.Table.DomainPrefix
	if prefix == "" || u.conn.Protocol == LeafNode || len(to) <= len(prefix) || string(to[:len(prefix)]) != prefix {
		return false
	}
	if next := to[len(prefix)]; next == '*' || next == '>' {
		return false // stands for the subjects of buckets too
	}

	call := jsapi.ParseCall(to)
	return u.permissions.MayPublishAll(call.AppendLocal(make([]byte, 0, localSubjectBytes))) && !u.permissions.Denies(to)
}

// deniedByDomain reports whether a subject names any domain, and its local form is denied.
func (u *user) deniedByDomain(to []byte) bool {
	if to[0] != '$' {
		return false
	}
	call := jsapi.ParseCall(to)
	return call.HasDomain() && u.permissions.Denies(call.AppendLocal(make([]byte, 0, localSubjectBytes)))
}

// PublishPatterns implements subs.Sender.
func (u *user) PublishPatterns() []string {
	if u.permissions == nil {
		return nil
	}
	return u.permissions.Config().Publish.Allow
}

// MaySubscribe is MayJoin without a queue group.
func (u *user) MaySubscribe(pattern []byte) bool { return u.MayJoin(pattern, nil) }

// MayJoin reports whether the user may subscribe to a pattern, in a queue group unless queue is empty. Deny rules may still keep some
// messages from that subscription.
func (u *user) MayJoin(pattern, queue []byte) bool {
	return u.permissions == nil || u.permissions.MaySubscribe(pattern, queue)
}

// MayGet reports whether the user may be sent a message that none of its checked subscriptions has matched, such as one that an MQTT
// session has queued for an earlier user.
func (u *user) MayGet(to []byte, queue string) bool {
	return u.permissions == nil || u.permissions.MaySubscribe(to, []byte(queue)) && u.permissions.MayDeliver(to, queue)
}

// DeniesShown reports whether the user may receive messages that are routed to an inbox, but none that shows a certain subject.
func (u *user) DeniesShown(inbox, shown []byte) bool {
	return u.permissions != nil && u.permissions.MayDeliver(inbox, "") && !u.permissions.MayDeliver(shown, "")
}

// mayShow reports whether a leaf node may send a message to one subject that shows another. A stream that captures the message stores it
// under the shown subject, which therefore needs permission too.
func (u *user) mayShow(to, shown []byte) bool {
	permitted := subject.Valid(shown) && (u.permissions == nil || u.MayPublish(shown))
	return permitted || !u.conn.Table.Captured(to)
}

// mayBeSent reports whether the server may publish to a subject or pattern at the user's request.
func (u *user) mayBeSent(to []byte) bool {
	ownInbox := subject.IsInbox(to) && u.MaySubscribe(to)
	return ownInbox || u.MayPublish(to)
}

// mayReceive reports whether the server may send to a subject or pattern that the user may not publish to, because it is one on which
// the user receives, such as an inbox with a prefix of its own. Deny rules hold, and what is sent must not reach a stream or a service.
func (u *user) mayReceive(to, queue []byte) bool {
	if !subject.Valid(to) || subject.TokenCount(to) > subject.TokensMax {
		return false
	}
	// A mirror or source beyond a link names such subjects for its messages and responses. nats-server asks only for the right to subscribe.
	isResponse := bytes.HasPrefix(to, []byte(jsapi.ExternalReplyPrefix)) && subject.ValidLiteral(to)
	forCopy := u.conn.Protocol == LeafNode && (isResponse || jsapi.IsExternalDelivery(to))
	if strings.IndexByte("$*>", to[0]) >= 0 && !forCopy || reservedReply(to) {
		return false // other servers and systems may serve such subjects
	}
	partlyDenied := subject.HasWildcard(to) && u.permissions.Filters(to)
	if partlyDenied || !u.permissions.MaySubscribe(to, queue) {
		return false
	}
	if slices.ContainsFunc(u.permissions.Config().Publish.Deny, func(denied string) bool { return subject.Overlaps(to, denied) }) {
		return false
	}
	return !u.conn.Table.AnyOverlapping(to, func(sub *subs.Sub) bool {
		onlyListens := forCopy && sub.Origin != "" && subject.HasWildcard(sub.Pattern) // another copy would have the literal subject
		return sub.MayBeService(u.origin) && !onlyListens || u.ofOtherUser(sub)
	})
}

// ofOtherUser reports whether another user's client has subscribed to exactly one subject, as a service does. Patterns and queue groups do
// not count: observers use the former, and the instances of an application, which may have a user each, the latter.
func (u *user) ofOtherUser(sub *subs.Sub) bool {
	other, isClient := sub.Receiver.(Client)
	return isClient && other.ClientUser() != u.conn.Identity.User && sub.Queue == "" && !subject.HasWildcard(sub.Pattern)
}

// guardsReply reports whether a request needs permission for its reply subject. Requests between clients usually do not, as responders
// have permissions of their own.
func (u *user) guardsReply(to, reply []byte) bool {
	switch {
	case u.conn.Table.Served(to), u.conn.Protocol != LeafNode && subs.IsSessionCopy(to):
		return true
	case subject.IsInbox(reply), u.conn.Protocol == LeafNode && bytes.HasPrefix(reply, flowPrefix):
		return false // the latter comes from a consumer behind the link
	}
	return u.conn.Table.Served(reply) // the response would be stored, or executed as a request of the responder
}

// mapsIntoForbiddenStream reports whether a mapping would take a response to a stream or an imported service, on a subject that the
// requester may not publish to.
func (u *user) mapsIntoForbiddenStream(reply []byte) bool {
	return !subject.IsInbox(reply) && u.conn.Table.MapsIntoStream(reply, func(mapped []byte) bool { return u.mayPublishMapped(reply, mapped) })
}

// mayPublishMapped reports whether the user may publish to a subject that a mapping turns into another.
func (u *user) mayPublishMapped(sent, mapped []byte) bool {
	// A leaf node knows no mappings of this server. So its allow list applies before the mapping, and only its deny rules after it.
	if u.conn.Protocol == LeafNode && u.MayPublish(sent) {
		return !u.Denies(mapped)
	}
	return u.MayPublish(mapped)
}

// isMapped reports whether a mapping of the account matches a subject.
func (u *user) isMapped(to []byte) bool { return u.conn.Host.Maps(u.conn.Identity.Account, to) }

// leadsToLink reports whether another leaf connection has interest in a subject. It sees neither what a service import leads to nor interest
// that is still on its way, so routes and links check again.
func (u *user) leadsToLink(to []byte) bool { return u.conn.Table.LeadsToLink(to, u.origin) }

// unmet returns a right that a header field or an ack needs and that the user lacks, or nil; see package rights.
func (u *user) unmet(to, reply, hdr, payload []byte) *rights.Need {
	if u.permissions == nil || !rights.MayNeed(to, reply, hdr, payload) {
		return nil
	}
	return u.conn.Table.Guard.Unmet(subs.Claim{Sender: u, Origin: u.origin, To: to, Reply: reply, Header: hdr, Payload: payload})
}

// withLimits returns the header of a restricted user's message, with the fields that leave a check to the server that has the facts for it.
func (u *user) withLimits(to, hdr []byte) []byte {
	// A wrong expectation makes a stream quote the ID of its last message.
	if header.Has(hdr, header.ExpectedLastMsgID) && !u.readsWholeStream(to) {
		hdr = header.Set(hdr, header.HideLastMsgID, "true")
	}

	// Only the server that reads an archive sees the deliver subjects of its consumers. An import may offer the API under any prefix.
	isRestore := jsapi.IsJetStream(to) && bytes.Contains(to, []byte(".STREAM.RESTORE."))
	if isRestore && !u.permissions.MayPublishAll([]byte(">")) {
		hdr = header.Set(hdr, header.LimitedClient, "true")
	}
	return hdr
}

// readsWholeStream reports whether the user may subscribe to all that the stream holds which captures a subject.
func (u *user) readsWholeStream(to []byte) bool {
	// A stream that this server does not know, and one with other inputs or a transform, may hold any subject.
	stored := []string{">"}
	if stream := u.conn.Table.Guard.Capturer(to); stream != nil && len(stream.Sources) == 0 && stream.SubjectTransform == nil {
		stored = stream.Subjects
	}
	return !slices.ContainsFunc(stored, func(pattern string) bool { return !u.getsAllOf(pattern) })
}

// AdmitWill makes the further checks that the will of an MQTT client needs after Admit. It returns the header to store, which lacks a rollup
// that the user may not make in every stream. rule explains a refusal or that removal, and is otherwise empty.
func (u *user) AdmitWill(to, hdr []byte) (stored []byte, rule string, permitted bool) {
	need := u.unmetInAnyStream(to, hdr)
	if need != nil && need.Cause == header.Rollup {
		rule = "the will is kept without " + header.Rollup + ", which needs the right to publish to every subject or to purge every stream"
		hdr = header.Delete(hdr, header.Rollup)
		need = u.unmetInAnyStream(to, hdr)
	}
	if need != nil {
		return nil, need.Rule(), false
	}
	return hdr, rule, true
}

// MayKeepWill reports whether the present permissions allow the subject and header that AdmitWill has admitted.
func (u *user) MayKeepWill(to, hdr []byte) bool {
	return u.MayPublish(to) && u.unmet(to, nil, hdr, nil) == nil && u.unmetInAnyStream(to, hdr) == nil
}

var everyPurge = []byte("$JS.API.STREAM.PURGE.*")

// unmetInAnyStream is unmet for a message whose stream may not exist yet. It holds the user to the subjects that the header fields name.
func (u *user) unmetInAnyStream(to, hdr []byte) *rights.Need {
	if u.permissions == nil {
		return nil
	}
	for _, n := range rights.AppendNeeds(nil, to, nil, hdr, nil) {
		met := true
		switch n.Right {
		case rights.Write, rights.Cancel:
			met = u.MayPublish(n.Subject)
		case rights.Read:
			met = u.MaySubscribe(n.Subject)
		case rights.Remove:
			met = u.permissions.MayPublishAll(n.Subject) || u.MayPublish(everyPurge)
		}
		if !met {
			return &n
		}
	}
	return nil
}
