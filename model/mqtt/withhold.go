package mqtt

import (
	"slices"

	"weir/model/rules"
)

// The table knows no permissions, so it may offer a connection a message that its user may not read. If the subscription was made under the
// same permissions, the message was never meant for it. Otherwise it is withheld: it stays in flight for a later connection, with its
// packet id and its place in the order, but takes no room in the window.

// WithheldMax bounds the withheld deliveries of a connection, and WindowBytesMax their size.
const WithheldMax = 16384

// nextReader returns whose a subscription is once a reader has repeated it, as most clients do at each connect. It does not pass to another
// user with other permissions while messages wait, because those that this user may not read would then be skipped.
func (s *Subscription) nextReader(next Reader) Reader {
	foreign := s.Reader != Reader{} && !s.Reader.sameUser(next) && !s.Reader.samePermissions(next)
	waiting := len(s.session.flight) > 0 || s.session.Behind()
	if foreign && waiting {
		return s.Reader
	}
	return next
}

// suspend applies a Suspend.
func (t *Table) suspend(s *Session, f Filter) Outcome {
	at, found := s.findSubscription(f)
	if found && f.Group != "" && t.has(rules.MQTTWithholds) {
		t.setSuspended(s.subscriptions[at], true)
		t.advance(s)
	}
	return Done
}

func (t *Table) setSuspended(sub *Subscription, suspended bool) {
	if sub.suspended == suspended {
		return
	}

	s := sub.session
	t.touch(s)
	s.parts -= t.hashSubscription(sub)
	sub.suspended = suspended
	s.parts += t.hashSubscription(sub)
}

// withhold applies a Withhold. It returns Refused, and ends the connection, rather than drop a message of another user. It returns
// Repeated if the delivery has to be ended by PUBREL.
func (t *Table) withhold(s *Session, op *Op) Outcome {
	if !t.has(rules.MQTTWithholds) {
		return t.acknowledge(s, Decline, op.PacketID)
	}

	at, found := s.findPacketID(op.PacketID)
	if !found || at >= s.offered || s.flight[at].Received || s.flight[at].withheld {
		return Done
	}
	t.touch(s)

	d := &s.flight[at]
	owed, toAnother := t.owes(s, op)
	hasRoom := s.withheld < WithheldMax && s.withheldBytes < WindowBytesMax
	// The client may hold the packet id, and would take its next use for a duplicate.
	halfDone := d.QoS == 2 && s.Redelivered(d)

	switch {
	case !halfDone && (t.giveBack(s, d.Queued) || d.QoS == 0 || !owed):
		t.endDelivery(s, at)
	case halfDone && !owed:
		t.receive(s, at)
		t.advance(s)
		return Repeated
	case halfDone || hasRoom:
		t.setWithheld(s, d)
	case toAnother:
		t.disconnect(s)
		return Refused
	default:
		t.noteDrop(s, NotPermitted)
		t.endDelivery(s, at)
	}

	t.advance(s)
	return Done
}

func (t *Table) setWithheld(s *Session, d *Delivery) {
	s.count(d, -1)
	s.parts -= d.hash()
	d.withheld = true
	s.parts += d.hash()
	s.count(d, 1)
}

// owes reports whether a subscription for the subject of a Withhold was made under other permissions, and whether by another user.
func (t *Table) owes(s *Session, op *Op) (owed, toAnother bool) {
	for _, r := range t.routes.match(op.Message.Subject) {
		at, found := s.findSubscription(r.filter)
		if !found {
			continue
		}
		if maker := s.subscriptions[at].Reader; !maker.samePermissions(op.Reader) {
			owed = true
			toAnother = toAnother || maker != Reader{} && !maker.sameUser(op.Reader)
		}
	}
	return owed, toAnother
}

// giveBack returns a message of a shared subscription to the group, and reports whether that has taken it.
func (t *Table) giveBack(s *Session, m Queued) bool {
	if slices.ContainsFunc(s.memberships, func(sub *Subscription) bool { return sub.shared == m.shared && sub.suspended }) {
		t.handOver(m)
		return true
	}
	return t.passOn(s, m)
}
