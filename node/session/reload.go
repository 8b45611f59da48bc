package session

import (
	"fmt"
	"slices"

	"weir/node/auth"
	"weir/transport/wire"
)

// Reauthenticate has the client prove itself once more, by what it said when it connected, because the users have
// changed. A client that may not stay is told so and closed; one that belongs to another account now is closed, to come
// back as what it is. Subscriptions that are no longer permitted end, and the result is what the operator is told of
// them.
func (s *Session) Reauthenticate() (removed []string) {
	if s.reason != 0 || !s.connected && !s.admitted {
		return nil
	}
	if s.params.Uplink != nil || s.config.Auth.Keeps(&s.identity) { // on a dialed connection the other server authenticates this one
		return nil
	}
	identity, ok := s.config.Auth.Anonymous(s.params.Way)
	revoked := false
	if s.connected {
		identity, ok, revoked = s.login.authenticate()
	}
	switch {
	case !ok && revoked:
		s.Close(wire.CredentialsRevoked, "User Authentication Revoked")
		return nil
	case !ok:
		s.Fail(wire.FailureAuthorization)
		return nil
	case identity.Account != s.identity.Account, s.leaf != nil && !identity.Permissions.SameRules(s.identity.Permissions):
		// A leaf node learns its permissions only in the handshake.
		s.Close(wire.ClientClosed, "")
		return nil
	}
	s.become(identity)
	return s.endForbidden()
}

// become gives the client another identity in the same account. What it may answer to it still may, as long as it may
// answer at all.
func (s *Session) become(identity auth.Identity) {
	s.identity = identity
	s.timers.expireWith(&identity, s.host.Now())
	s.begin()
	s.setLimits()
	s.policy.setPermissions(identity.Permissions, s.subs)
}

// KeepBound closes the client when its account has more clients than it may have now.
func (s *Session) KeepBound() {
	limit := s.config.connectionsMax(&s.identity, s.leaf != nil)
	if s.reason == 0 && s.member && s.params.Uplink == nil && limit >= 0 && int64(s.host.Members(s.identity.Account, s.leaf != nil, 0)) > limit {
		s.Close(wire.MaxAccountConnectionsExceeded, "maximum account active connections exceeded")
	}
}

// endForbidden ends the subscriptions that the client may not have.
func (s *Session) endForbidden() (removed []string) {
	p := s.identity.Permissions
	if p == nil || s.leaf != nil {
		return nil
	}
	for _, sub := range slices.Clone(s.subs) {
		var queue []byte
		what := fmt.Sprintf("%q", sub.Pattern)
		if sub.Queue != "" {
			queue = []byte(sub.Queue)
			what += fmt.Sprintf(" using queue %q", sub.Queue)
		}
		if p.MaySubscribe([]byte(sub.Pattern), queue) {
			continue
		}
		what += fmt.Sprintf(" (sid %q)", sub.Sid)
		s.removeSub(sub)
		s.sendErr("Permissions Violation for Subscription to " + what)
		removed = append(removed, fmt.Sprintf("Removed sub %s for %s - not authorized", what, s.identity.User))
	}
	s.checkPending()
	return removed
}
