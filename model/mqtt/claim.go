package mqtt

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
)

// Whoever gets a session can drop its messages. So a user gets the session of a client id only if it has made the session's subscriptions,
// or may subscribe to them itself.
//
// The table knows who has made a subscription, but only the gateway knows what its user may do. The table therefore answers a Connect that
// meets the subscriptions of another user with Contested. The gateway checks those subscriptions, and repeats the Connect with their
// checksum, which fits only as long as they are the same. If its user may not have them, it asks for a session of its own; see users.go.

// Claim is what a Login says about its user.
type Claim struct {
	Reader Reader
	// Approved is the Checksum of the foreign subscriptions that the gateway has found permitted, or Unapproved, or 0.
	Approved uint64
}

// Unapproved says that the user may not have the subscriptions that it has met, and asks for a session of its own. No Checksum is even. It
// needs rules.MQTTSessionPerUser.
const Unapproved = 2

func (c *Claim) append(dst []byte) []byte {
	return binary.AppendUvarint(c.Reader.Append(dst), c.Approved)
}

func readClaim(r *fields.Reader) *Claim { return &Claim{Reader: ReadReader(r), Approved: r.Uvarint()} }

// Foreign yields the filters of the subscriptions that were made by another user, and under other permissions. An unknown user is another.
func (r Reader) Foreign(subscriptions []*Subscription) iter.Seq[Filter] {
	return func(yield func(Filter) bool) {
		for _, sub := range subscriptions {
			own := sub.Reader != Reader{} && (r.sameUser(sub.Reader) || r.samePermissions(sub.Reader))
			if !own && !yield(sub.Filter) {
				return
			}
		}
	}
}

// MadeAny reports whether the user itself has made one of some subscriptions.
func (r Reader) MadeAny(subscriptions []*Subscription) bool {
	return slices.ContainsFunc(subscriptions, func(sub *Subscription) bool { return sub.Reader != Reader{} && r.sameUser(sub.Reader) })
}

// Checksum identifies a list of filters. It is 0 only for an empty list. It is part of the log format.
func Checksum(filters iter.Seq[Filter]) (sum uint64) {
	for f := range filters {
		sum = codec.Hash(sum, codec.HashBytes([]byte(f.Pattern)), codec.HashBytes([]byte(f.Group))) | 1
	}
	return sum
}

// login applies a Connect or TryConnect. full is as in Batch.
func (t *Table) login(g *Gateway, op *Op, full bool) (_ Outcome, token uint64) {
	l := op.Login
	sessionID := t.chooseSession(l)

	// Another user's connection is ended only by those who could have its session, and by the owner of the first session. Otherwise any
	// user could lock a device out by borrowing its client id while it is offline.
	other := t.predecessor(sessionID)
	if other != nil && other.gateway != nil {
		claim := l.Claim
		if first := t.byClientID[l.ClientID]; sessionID == l.ClientID && claim.owns(first) {
			claim = nil
		}
		if outcome, token := other.resists(op.Kind, claim); outcome != Done {
			return outcome, token
		}
		// A claim approves the subscriptions of one session at a time, so this cannot wait until the chosen session has been checked too.
		other.vacate(false)
	}

	if s := t.byClientID[sessionID]; s != nil {
		if outcome, token := s.resists(op.Kind, l.Claim); outcome != Done {
			return outcome, token
		}
	}

	if other != nil && other.will != nil { // after its delay, it would follow the messages of the next user
		other.publishWill()
		other.schedule()
	}
	l.ClientID = sessionID
	return t.connect(g, op.Conn, l, full), 0
}

// owns reports whether a session has subscriptions, and none of them is foreign to the user of a claim. Either may be nil.
func (c *Claim) owns(s *Session) bool {
	return c != nil && s != nil && len(s.subscriptions) > 0 && Checksum(c.Reader.Foreign(s.subscriptions)) == 0
}

// resists returns Done if a Connect or TryConnect may take a session, and otherwise its outcome.
func (s *Session) resists(kind OpKind, c *Claim) (_ Outcome, token uint64) {
	switch {
	case s.contests(c):
		return Contested, s.token()
	case kind == TryConnect && s.gateway != nil && s.will != nil:
		return Occupied, 0
	}
	return Done, 0
}

// contests reports whether a claim, which may be nil, has to be checked against the subscriptions of a session first.
func (s *Session) contests(c *Claim) bool {
	t := s.table
	expired := s.endAt != 0 && s.endAt <= t.stream.Now() // its Tick may not have come yet
	if c == nil || expired {
		return false
	}
	if unrestricted := c.Reader.Digests.User != 0 && c.Reader.Digests.Permissions == 0; unrestricted && t.has(rules.MQTTSessionPerUser) {
		return false
	}

	t.meter.Steps += len(s.subscriptions)
	foreign := Checksum(c.Reader.Foreign(s.subscriptions))
	return foreign != 0 && foreign != c.Approved
}

// token is the Token of a Contested notice. It has the slot of the session, and enough of the serial to tell it from the slot's next user.
func (s *Session) token() uint64 { return s.serial<<32 | uint64(s.slot) }

// Contested returns the present subscriptions of the session that the Token of a Contested notice names. It returns none if that session
// has ended. The caller must not modify them.
func (t *Table) Contested(token uint64) []*Subscription {
	if slot := token & math.MaxUint32; slot < uint64(t.Slots()) {
		if box := t.mailboxes.Items()[slot]; box != nil && box.session != nil && box.session.token() == token {
			return box.session.subscriptions
		}
	}
	return nil
}
