package session

import (
	"fmt"
	"slices"

	"weir/node/auth"
	"weir/transport/wire"
)

// Reauthenticate checks the client's credentials again after the users have changed. It closes a client that is no longer authorized or has
// moved to another account. It removes subscriptions that are no longer permitted and returns a log line for each.
func (s *Session) Reauthenticate() (removed []string) {
	if s.reason != 0 || !s.connected && !s.admitted {
		return nil
	}
	if s.params.Uplink != nil || s.config.Auth.Keeps(&s.identity) { // on a dialed connection the other server authenticates this one
		return nil
	}
	if s.identity.Delegated && s.config.Auth.HasOperators() {
		// The service is asked when the client returns. To ask it now would let a slow one hold up the update of the account.
		s.Fail(wire.FailureAuthorization)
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
	s.updateIdentity(identity)
	return s.removeForbiddenSubs()
}

// updateIdentity replaces the client's identity within the same account.
func (s *Session) updateIdentity(identity auth.Identity) {
	s.identity = identity
	s.timers.expireWith(&identity, s.step.Now())
	s.begin()
	s.setLimits()
	s.policy.setPermissions(identity.Permissions, s.subs)
}

// EnforceConnectionLimit closes the client if its account is over the connection limit.
func (s *Session) EnforceConnectionLimit() {
	limit := s.config.connectionsMax(&s.identity, s.leaf != nil)
	if s.reason == 0 && s.member && s.params.Uplink == nil && limit >= 0 && int64(s.host.Members(s.identity.Account, s.leaf != nil, 0)) > limit {
		s.Close(wire.MaxAccountConnectionsExceeded, "maximum account active connections exceeded")
	}
}

// removeForbiddenSubs removes the subscriptions that are no longer permitted.
func (s *Session) removeForbiddenSubs() (removed []string) {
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
