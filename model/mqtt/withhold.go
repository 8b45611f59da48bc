package mqtt

import (
	"slices"

	"weir/model/rules"
)

// The table knows no permissions, so it may offer a connection a message that its user may not read. If the subscription was made under the
// same permissions, the message was never meant for it. Otherwise it is withheld: it stays in flight for a later connection, with its
// packet id and its place in the order, but takes no room in the window.

// nextReader returns whose a subscription is once a reader has repeated it, as most clients do at each connect. It does not pass to another
// user with other permissions while messages wait, because those that this user may not read would then be skipped.
func (sub *Subscription) nextReader(next Reader) Reader {
	foreign := sub.Reader != Reader{} && !sub.Reader.sameUser(next) && !sub.Reader.samePermissions(next)
	waiting := len(sub.session.window.Deliveries()) > 0 || sub.session.Behind()
	if foreign && waiting {
		return sub.Reader
	}
	return next
}

// suspend applies a Suspend.
func (s *Session) suspend(f Filter) Outcome {
	at, found := s.findSubscription(f)
	if found && f.Group != "" && s.table.has(rules.MQTTWithholds) {
		s.subscriptions[at].setSuspended(true)
		s.advance()
	}
	return Done
}

func (sub *Subscription) setSuspended(suspended bool) {
	if sub.suspended == suspended {
		return
	}

	s := sub.session
	s.markChanged()
	s.parts -= sub.hash()
	sub.suspended = suspended
	s.parts += sub.hash()
}

// withhold applies a Withhold. It returns Refused, and ends the connection, rather than drop a message of another user. It returns
// Repeated if the delivery has to be ended by PUBREL.
func (s *Session) withhold(op *Op) Outcome {
	if !s.table.has(rules.MQTTWithholds) {
		return s.acknowledge(Decline, op.PacketID)
	}

	at, found := s.window.Find(op.PacketID)
	offered := s.window.Offered(0)
	if !found || at >= len(offered) || offered[at].Received || offered[at].Withheld {
		return Done
	}
	s.markChanged()

	d := &offered[at]
	owed, toAnother := s.owes(op)
	hasRoom := s.window.MayWithhold()
	// The client may hold the packet id, and would take its next use for a duplicate.
	halfDone := d.QoS == 2 && s.Redelivered(d)

	switch {
	case !halfDone && (s.giveBack(d.Queued) || d.QoS == 0 || !owed):
		s.window.End(at)
	case halfDone && !owed:
		s.window.Receive(at)
		s.advance()
		return Repeated
	case halfDone || hasRoom:
		s.window.Withhold(at)
	case toAnother:
		s.disconnect()
		return Refused
	default:
		s.noteDrop(NotPermitted)
		s.window.End(at)
	}

	s.advance()
	return Done
}

// owes reports whether a subscription for the subject of a Withhold was made under other permissions, and whether by another user.
func (s *Session) owes(op *Op) (owed, toAnother bool) {
	for _, r := range s.table.routes.match(op.Message.Subject) {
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
func (s *Session) giveBack(m Queued) bool {
	if slices.ContainsFunc(s.memberships, func(sub *Subscription) bool { return sub.shared == m.Shared && sub.suspended }) {
		s.table.handOver(m)
		return true
	}
	return s.passOn(m)
}
