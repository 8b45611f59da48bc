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
		identity, ok, revoked = s.authenticate()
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

// authenticate decides by what the client said and by its certificate who it is. What was decided beside the engine is taken over
// if it is about the same.
func (s *Session) authenticate() (identity auth.Identity, ok, revoked bool) {
	proof, j := s.proof(), s.judgement
	if s.judgement = nil; !j.By(s.config.Auth, &s.connect, &proof) {
		j = s.config.Auth.Consider(&s.connect, &proof)
		j.Decide()
	}
	identity, ok, proof.Refusal = j.Conclude()
	s.refusal = proof.Refusal
	return identity, ok, proof.Revoked()
}

func (s *Session) proof() auth.Proof {
	proof := auth.Proof{Way: s.params.Way, Nonce: s.params.Nonce, Address: s.params.Address, Wall: s.host.Now().Wall}
	if s.tls != nil {
		proof.Certificate = s.tls.Certificate
	}
	return proof
}

// Consider begins to judge the client by a CONNECT that it is about to be given, so that the edge can decide; nil when there is
// nothing to decide. The client has said in time who it is: how long it waits for the decision does not count.
func (s *Session) Consider(args []byte) *auth.Judgement {
	connect, err := s.said(args)
	if s.reason != 0 || err != nil {
		return nil
	}
	s.timers.authAt = 0
	proof := s.proof()
	return s.config.Auth.Consider(&connect, &proof)
}

// Reconsider begins to judge the client anew by what it said when it connected, for the users of a reload; nil when it said nothing.
func (s *Session) Reconsider(users *auth.Authenticator) *auth.Judgement {
	if s.reason != 0 || !s.connected || s.params.Uplink != nil || users.Keeps(&s.identity) {
		return nil
	}
	proof := s.proof()
	return users.Consider(&s.connect, &proof)
}

// Judge hands over what was decided about the client, for the CONNECT or the Reauthenticate that follows; nil: nothing was.
func (s *Session) Judge(j *auth.Judgement) { s.judgement = j }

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
