package access

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	"weir/node/broker/subs"
)

// A checked user may read a stored message only if it may subscribe to its subject. The leader of the stream decides that, by the rules
// that each API request carries; see package readrules.

// checkedReader adds the rules of a user with check_reads to its requests, and refuses whatever would get around the leader's check. It does
// not decode what a request reads, because a second parser could disagree with the leader's. A change of the permissions replaces it.
type checkedReader struct {
	user  *user
	rules *readrules.Rules
	// header has only the field with the rules. It is immutable, so that all requests without a header can share it.
	header []byte
}

// newCheckedReader returns nil unless the user has check_reads.
func newCheckedReader(u *user) *checkedReader {
	rules := u.permissions.Reads()
	if rules == nil {
		return nil
	}
	return &checkedReader{user: u, rules: rules, header: header.Append(nil, readrules.Field, rules.String())}
}

// admit returns the header with which a message is routed, or the rule that forbids the message.
func (c *checkedReader) admit(call *jsapi.Call, to, hdr, payload []byte) (routed []byte, rule string) {
	conn := &c.user.conn
	if conn.Protocol == MQTTClient && (jsapi.IsJetStream(to) || conn.Table.ImportsService(to)) {
		// Such a message can be routed later and by another server, as a will is. Nothing then says that its publisher is checked, so it
		// must not be able to reach the API.
		return nil, readrules.Elsewhere
	}

	isLocal := !call.HasDomain() || string(call.Prefix) == conn.Table.DomainPrefix
	switch {
	case isLocal && call.IsAPI():
		rule = conn.Host.CannotCheckReads(conn.Identity.Account)
		hdr = c.withRules(hdr)
		if call.Kind == jsapi.CallPurge {
			hdr = c.withPurgeGrant(hdr, payload)
		}
	case isLocal && call.Kind == jsapi.CallBucket:
		rule = c.checkReadingFields(call.AppendLocal(make([]byte, 0, localSubjectBytes)), hdr)
	case readrules.PullsByAck(to, payload):
		rule = readrules.Violation + ": check_reads does not allow +NXT; send an ack and a pull request"
	case jsapi.IsAck(to), bytes.HasPrefix(to, flowPrefix):
		// These read nothing.
	case jsapi.IsJetStream(to):
		rule = readrules.Elsewhere
	default:
		rule = c.checkReadingFields(to, hdr)
	}
	return hdr, rule
}

// withRules returns the header of an API request with the user's rules, in place of any that the client has supplied.
func (c *checkedReader) withRules(hdr []byte) []byte {
	if len(hdr) == 0 {
		return c.header
	}
	return header.Append(header.Without(hdr, readrules.Field), readrules.Field, c.rules.String())
}

// withPurgeGrant adds a grant to the header of a purge if the user may publish to all of its filter. If the leader decodes another filter
// from the body, the grant does not fit, and the leader refuses.
func (c *checkedReader) withPurgeGrant(hdr, body []byte) []byte {
	var request jsapi.PurgeRequest
	if len(body) > readrules.BytesMax || jsapi.Decode(body, &request, false) != nil {
		return hdr
	}
	if !subject.Valid(request.Filter) || !c.user.permissions.MayPublishAll([]byte(request.Filter)) {
		return hdr
	}
	return readrules.GrantPurge(hdr, request.Filter)
}

// checkReadingFields returns the refusal of a publish whose header would make a stream reveal or purge other messages, or "".
func (c *checkedReader) checkReadingFields(to, hdr []byte) string {
	for name, value := range header.Fields(hdr) {
		reveals := false
		switch string(name) {
		case header.ExpectedLastMsgID:
			reveals = true // the error has the id of the stream's last message
		case header.ScheduleSource:
			reveals = true // the schedule would go on copying its source after the user has lost the permission for it
		case header.ExpectedLastSubjectSeqSubject:
			reveals = !c.rules.Covers(string(value)) // the error has the last sequence of this pattern
		case header.ExpectedLastSubjectSeq:
			reveals = subject.HasWildcard(to) && !c.rules.Covers(string(to)) // the subject serves as the pattern
		case header.Rollup:
			if subject.HasWildcard(to) || bytes.EqualFold(value, []byte(header.RollupAll)) {
				return "Permissions Violation: check_reads allows a rollup only of a single subject"
			}
		}
		if reveals {
			return readrules.Violation + ": " + string(name) + " could reveal a message that the user may not subscribe to"
		}
	}
	return ""
}

// mayRead reports false for a consumer's delivery whose stored subject the user may not read.
func (c *checkedReader) mayRead(m *subs.Message) bool {
	return bytes.Equal(m.To, m.Subject) || readrules.Permits(c.rules, m.Subject)
}

// replyEvades reports whether the responses to a request could be used to read without a check.
func (c *checkedReader) replyEvades(to, reply []byte) bool {
	if jsapi.IsJetStream(to) {
		return c.deliveryEvades(reply)
	}
	if subject.IsInbox(reply) {
		return false
	}
	// A service that echoes its input would make a JetStream request with its own permissions. An import or a mapping can lead there too.
	return jsapi.IsJetStream(reply) || c.user.conn.Table.ImportsService(reply) || c.user.isMapped(reply)
}

// deliveryEvades reports whether stored messages that are sent to a subject would get around mayRead. A stream would store them under a
// subject that the user may read, even after the user's rules or the consumer's filters have changed.
func (c *checkedReader) deliveryEvades(to []byte) bool {
	return !subject.IsInbox(to) && (jsapi.IsJetStream(to) || c.user.conn.Table.Captured(to))
}

// IsCheckedRequest reports whether a message is the API request of a checked user, who may be a client of another server.
func IsCheckedRequest(m *subs.Message) bool {
	return len(m.Header) > 0 && jsapi.IsJetStream(m.To) && header.Has(m.Header, readrules.Field)
}
