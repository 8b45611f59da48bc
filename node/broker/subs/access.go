package subs

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/rights"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/event"
	"weir/node/internal/violations"
	"weir/spec/ident"
)

// Permissions are checked by the publisher's server, against the publisher's account. That check cannot see what a subject means in
// another account or beyond a leaf connection. So the rules in this file hold for every message, whoever has published it.

// Guard is the owner of a table, as the rules of access need it.
type Guard interface {
	// AliasesRequest reports whether a mapping or a service import of the account can turn a subject into a request.
	AliasesRequest(to []byte) bool
	// Destinations returns the subjects into which the mappings of the account can turn a subject.
	Destinations(to []byte) [][]byte
	// Withheld tells the operator that a rule has removed a message on the subject, or a part of that message.
	Withheld(rule violations.Rule, subject []byte)

	// Unmet returns a right that a message of the account needs, here or behind service imports, and that its sender lacks; or nil.
	Unmet(claim Claim) *rights.Need
	// UnmetByExporter is Unmet for a message that a stream import brings from a connection of another account, or from 0.
	UnmetByExporter(exporter *Table, from ident.Conn, claim Claim) *rights.Need
	// Capturer returns the configuration of the account's stream that captures a subject, or nil if this server knows none.
	Capturer(to []byte) *jsapi.StreamConfig
	// TakesAck reports whether an ack names a stream of the account that this server knows.
	TakesAck(ack jsapi.AckReply) bool
	// DomainAPI returns the prefix of the API subjects that name this server's domain, or "".
	DomainAPI() string
	// Account returns the name of the account.
	Account() string
}

// Sender has the permissions of a connection.
type Sender interface {
	// MayPublish reports whether they allow a subject that is mapped already, or all of a pattern.
	MayPublish(to []byte) bool
	// MayAck reports whether they allow an ack on a subject.
	MayAck(ack []byte) bool
	// MaySubscribe reports whether they allow a subscription without a queue group.
	MaySubscribe(to []byte) bool
	// GetsEverything reports whether they allow a subscription to all subjects, and deny none of them.
	GetsEverything() bool
	// PublishPatterns returns the patterns of their allow list for publishing. Deny rules still apply. The slice is read-only.
	PublishPatterns() []string
}

// Claim is a message whose header fields or ack may need rights; see package rights.
type Claim struct {
	// Sender is nil if it has no permissions. Origin is its Link.Origin if it is a leaf connection.
	Sender Sender
	Origin string
	// The rest is as in Message. Only a stream import sets Shown, which is Message.Subject.
	To, Shown, Reply, Header, Payload []byte
}

// ownerless is the Guard of a table that belongs to no account.
type ownerless struct{}

func (ownerless) AliasesRequest([]byte) bool                             { return false }
func (ownerless) Destinations([]byte) [][]byte                           { return nil }
func (ownerless) Withheld(violations.Rule, []byte)                       {}
func (ownerless) Unmet(Claim) *rights.Need                               { return nil }
func (ownerless) UnmetByExporter(*Table, ident.Conn, Claim) *rights.Need { return nil }
func (ownerless) Capturer([]byte) *jsapi.StreamConfig                    { return nil }
func (ownerless) TakesAck(jsapi.AckReply) bool                           { return false }
func (ownerless) DomainAPI() string                                      { return "" }
func (ownerless) Account() string                                        { return "" }

// LeadsToRequest reports whether a server would execute what a client of this account publishes to the subject, as a request (see
// jsapi.IsRequest) or as a post.
func (t *Table) LeadsToRequest(to []byte) bool {
	// Nearly all reply subjects are inboxes, which need no search.
	if len(to) == 0 || subject.IsInbox(to) {
		return false
	}
	return jsapi.IsRequest(to) || IsSessionCopy(to) || t.Guard.AliasesRequest(to)
}

// AdmitReply returns the reply subject with which a message may enter the account from another account or from a leaf connection, or nil.
// An ack subject passes: no client can name one, so the message is a consumer's delivery.
func (t *Table) AdmitReply(reply []byte) []byte {
	if jsapi.IsAck(reply) || !t.LeadsToRequest(reply) {
		return reply
	}
	t.Guard.Withheld(violations.ReplyIsRequest, reply)
	return nil
}

// MayLeave reports whether a message on the subject to may be sent over a route or a leaf connection. This server never executes what it
// publishes to a subject of a client's choice (see Message.FromClient), but another server would take that for a client's request
// or post.
func (t *Table) MayLeave(to []byte, m *Message) bool {
	couldBePost := IsSessionCopy(to) && m.Audience&OnlySessions == 0
	if !jsapi.IsRequest(to) && !couldBePost || m.FromClient() || m.Authorized {
		return true
	}
	isWill := m.Logged // its subject was checked like that of a publish
	// A stream that captures a delivery sends its PubAck to the ack subject, where that has no effect.
	isIgnored := jsapi.IsAck(to) && jsapi.ParseAckBody(m.Payload).Kind == jsapi.AckUnknown
	if isWill || isIgnored {
		return true
	}
	t.Guard.Withheld(violations.DestinationIsRequest, to)
	return false
}

// ShownHeader returns the header with which a message is sent to a connection.
func (t *Table) ShownHeader(m *Message) []byte {
	if len(m.Header) == 0 {
		return m.Header // inlined, for the many messages without a header
	}
	return t.ShownHeaderOf(m, m.Header)
}

// ShownHeaderOf is ShownHeader for a header that the message had while a stream import delivered it.
func (t *Table) ShownHeaderOf(m *Message, hdr []byte) []byte {
	if len(hdr) == 0 || !ForgesHeartbeat(hdr, m.Payload) {
		return hdr
	}
	t.Guard.Withheld(violations.ForgedHeartbeat, m.Subject)
	return header.Without(hdr, header.ConsumerStalled)
}

// WithoutSessionFields returns a header of the message without the fields in which a session tells a stream's leader about its user. A
// client whose pattern matches a request or a publish must not learn the sender's permissions. A leaf connection keeps the fields, because
// the leader may be beyond it.
func (m *Message) WithoutSessionFields(hdr []byte) []byte {
	if len(hdr) == 0 {
		return hdr // inlined, for the many messages without a header
	}
	return m.withoutSessionFields(hdr)
}

func (m *Message) withoutSessionFields(hdr []byte) []byte {
	if !bytes.Contains(hdr, []byte("Weir-")) {
		return hdr
	}
	if bytes.Contains(m.Subject, []byte("$JS.")) {
		for _, name := range [...]string{readrules.Field, readrules.SubscriberField, header.LimitedClient} {
			hdr = header.Delete(hdr, name)
		}
	}
	if isStored := jsapi.IsAck(m.Reply) || header.Has(hdr, header.Stream); isStored {
		return hdr // a reader gets what the stream has stored
	}
	return header.Delete(header.Delete(hdr, header.HideLastMsgID), header.MQTTGuarded)
}

// ForgesHeartbeat reports whether a message could make a client publish to a subject of the sender's choice. Libraries can take a message
// for a heartbeat if it is empty or has a status, and then answer on the subject in header.ConsumerStalled. In a real heartbeat, which may
// come from another account or over a link, that is a subject of flow control.
func ForgesHeartbeat(hdr, payload []byte) bool {
	const withoutStatus = "NATS/1.0\r\n"
	if len(payload) > 0 && bytes.HasPrefix(hdr, []byte(withoutStatus)) {
		return false
	}
	switch header.Mentions(hdr, header.ConsumerStalled) {
	case 0:
		return false
	case 1:
		to := header.Get(hdr, header.ConsumerStalled)
		return !jsapi.IsFlowControl(to) || bytes.ContainsAny(to, " \t\r\n")
	default:
		return true
	}
}

// ShowsLogin reports whether the message is a request to an authorization callout, or the response to one, and is not encrypted.
func (m *Message) ShowsLogin() bool { return len(m.To) > 0 && m.To[0] == '$' && m.showsLogin() }

func (m *Message) showsLogin() bool {
	if string(m.To) == auth.CalloutSubject {
		return !header.Has(m.Header, header.ServerXKey)
	}
	// No header marks an encrypted response. The other kind is a JWT, and may contain a bearer token.
	const jwtPrefix = "eyJ"
	return bytes.HasPrefix(m.To, []byte(event.Replies)) && bytes.HasPrefix(m.Payload, []byte(jwtPrefix))
}
