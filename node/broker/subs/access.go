package subs

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/event"
	"weir/node/internal/violations"
)

// Permissions are checked by the publisher's server, against the publisher's account. That check cannot see what a subject means in
// another account or beyond a leaf connection. So the rules in this file hold for every message, whoever has published it.

// Guard is the owner of a table, as the rules of access need it.
type Guard interface {
	// AliasesRequest reports whether a mapping or a service import of the account can turn a subject into a request.
	AliasesRequest(to []byte) bool
	// Withheld tells the operator that a rule has removed a message on the subject, or a part of that message.
	Withheld(rule violations.Rule, subject []byte)
}

// ownerless is the Guard of a table that belongs to no account.
type ownerless struct{}

func (ownerless) AliasesRequest([]byte) bool       { return false }
func (ownerless) Withheld(violations.Rule, []byte) {}

// LeadsToRequest reports whether a server would execute what a client of this account publishes to the subject; see jsapi.IsRequest.
func (t *Table) LeadsToRequest(to []byte) bool {
	// Nearly all reply subjects are inboxes, which need no search.
	if len(to) == 0 || bytes.HasPrefix(to, []byte("_INBOX")) {
		return false
	}
	return jsapi.IsRequest(to) || t.Guard.AliasesRequest(to)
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
// publishes to a subject of a client's choice (see Message.FromClient), but another server would take that for a client's request.
func (t *Table) MayLeave(to []byte, m *Message) bool {
	if !jsapi.IsRequest(to) || m.FromClient() || m.Authorized {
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
	return t.shownHeader(m)
}

func (t *Table) shownHeader(m *Message) []byte {
	if !ForgesHeartbeat(m.Header, m.Payload) {
		return m.Header
	}
	t.Guard.Withheld(violations.ForgedHeartbeat, m.Subject)
	return header.Without(m.Header, header.ConsumerStalled)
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
