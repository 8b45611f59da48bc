package session

import (
	"strconv"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/rights"
	"weir/node/broker/msgtrace"
	"weir/node/broker/subs"
)

// Sender returns the permissions of the connection.
func (s *Session) Sender() subs.Sender { return &s.policy }

// MayPublish implements subs.Sender.
func (p *policy) MayPublish(to []byte) bool { return p.mayCause(to) }

// MaySubscribe implements subs.Sender.
func (p *policy) MaySubscribe(to []byte) bool {
	return p.permissions == nil || p.permissions.MaySubscribe(to, nil)
}

// PublishPatterns implements subs.Sender.
func (p *policy) PublishPatterns() []string {
	if p.permissions == nil {
		return nil
	}
	return p.permissions.Config().Publish.Allow
}

// unmet returns a right that a header field or an ack needs and that the user lacks, or nil; see package rights.
func (p *policy) unmet(to, reply, hdr, payload []byte) *rights.Need {
	if p.permissions == nil || !rights.MayNeed(to, reply, hdr, payload) {
		return nil
	}
	return p.table.Guard.Unmet(subs.Claim{Sender: p, Origin: p.origin, To: to, Reply: reply, Header: hdr, Payload: payload})
}

// limitPull keeps the ack +NXT from the consumers from which the user may not pull. need is nil, or is met elsewhere.
func (p *policy) limitPull(m *subs.Message, need *rights.Need) {
	if need != nil {
		m.Puller, m.PullsElsewhere = p, need.Local
	}
}

// refuseUnmet refuses a message whose sender lacks a right. It also answers a request, because clients do not connect an -ERR with one.
func (p *publisher) refuseUnmet(to, reply, payload []byte, need *rights.Need, t *msgtrace.Trace) {
	s, rule := p.session, need.Rule()
	switch need.Right {
	case rights.Read:
		p.rejectWithDetail(t, "Permissions Violation for Subscription to "+strconv.Quote(string(need.Subject)), rule)
	case rights.Write, rights.Cancel:
		p.rejectWithDetail(t, violation(need.Subject), rule)
	default:
		p.rejectWithDetail(t, violation(to), rule)
	}
	if len(reply) == 0 || jsapi.IsAck(reply) {
		return
	}

	if need.Right == rights.Pull {
		to = need.Subject // the ack subject, whatever an import calls it
	}
	hdr, body, ok := readrules.Refusal(to, payload, rights.Violation+rule)
	if sub := s.table.PlainOf(s.params.ID, reply); ok && sub != nil {
		m := &subs.Message{To: reply, Subject: reply, Header: hdr, Payload: body}
		m.DeliverTo(sub)
	}
}
