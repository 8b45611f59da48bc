package session

import (
	"cmp"
	"errors"

	"weir/node/auth"
	"weir/transport/wire"
)

// Login authenticates a connection. Password hashes, signatures and callouts are too slow for the engine, so the edge obtains a result
// from Consider, decides it without the lock, and returns it through SetAuthResult.
type Login struct {
	session *Session
	// cookies holds the credentials from a WebSocket request, or nil.
	cookies *auth.Cookies
	// result is the edge's decision until it is used, or nil.
	result         *auth.AuthResult
	calloutAccount string
	fullAccount    string
	// ahead holds the options after the last CONNECT that was considered, until that is handled; otherwise nil.
	ahead *wire.Connect
}

// Login returns the authentication state of the session.
func (s *Session) Login() *Login { return &s.login }

// SetAuthResult supplies the edge's decision, or nil, for the next CONNECT or Reauthenticate.
func (l *Login) SetAuthResult(result *auth.AuthResult) { l.result = result }

// FullAccount returns the account whose limit of connections has refused the client, or "".
func (l *Login) FullAccount() string { return l.fullAccount }

// CalloutAccount returns the account of the callout service that was asked about the client, or "".
func (l *Login) CalloutAccount() string { return l.calloutAccount }

// authenticate determines the client's identity. It uses the edge's result if that was made for the same credentials and users.
// connected is auth.Proof.Connected. It is false for every CONNECT, because a second one can name another user.
func (l *Login) authenticate(connected bool) (identity auth.Identity, ok bool) {
	s := l.session
	if l.ahead != nil && *l.ahead == s.connect {
		l.ahead = nil
	}
	proof, result := l.proof(), l.result
	proof.Connected, l.result = connected, nil
	if !result.By(s.config.Auth, &s.connect, &proof) {
		outdated := result
		result = s.config.Auth.Consider(&s.connect, &proof)
		result.Decide()
		result.Reuse(outdated)
	}
	identity, ok, s.refusal = result.Conclude()
	l.calloutAccount = result.CalloutAccount()
	return identity, ok
}

// anonymous returns the identity that the client has before its CONNECT, or false if it has none.
func (l *Login) anonymous() (auth.Identity, bool) {
	s := l.session
	return s.config.Auth.Anonymous(auth.Proof{ConnType: s.params.Way, ForeignPage: s.params.ForeignPage, Stranger: s.params.Stranger})
}

// refusedAsStranger returns the refusal of the last login if that failed only because the client is a stranger, and otherwise "".
func (l *Login) refusedAsStranger() auth.Stranger {
	refusal, _ := errors.AsType[auth.Stranger](l.session.refusal)
	return refusal
}

func (l *Login) proof() auth.Proof {
	s := l.session
	proof := auth.Proof{
		ConnType: s.params.Way, InProcess: s.params.InProcess, ForeignPage: s.params.ForeignPage, Nonce: s.params.Nonce,
		Stranger: s.params.Stranger, Address: s.params.Address, Wall: s.step.Now().Wall,
	}
	if s.tls != nil {
		proof.Certificate = s.tls.Certificate
	}
	if s.mqtt != nil {
		proof.ClientID = s.mqtt.claimedID
	}
	return proof
}

// Consider returns an undecided result for a CONNECT that is about to be handled, or nil if it is malformed or the session is closed. It
// stops the authentication timer, since the wait for the decision is not the client's fault.
func (l *Login) Consider(args []byte) *auth.AuthResult {
	s := l.session
	// An earlier CONNECT may still wait in a backlog. Without its options the result would not fit, and the engine would decide again.
	connect, err := l.decode(*cmp.Or(l.ahead, &s.connect), args)
	if s.reason != 0 || err != nil {
		return nil
	}
	s.timers.authAt, l.ahead = 0, &connect
	proof := l.proof()
	return s.config.Auth.Consider(&connect, &proof)
}

// Reconsider returns an undecided result of the client's CONNECT against reloaded users, or nil if none is needed.
func (l *Login) Reconsider(users *auth.Authenticator) *auth.AuthResult {
	s := l.session
	if s.reason != 0 || !s.connected || s.params.Uplink != nil {
		return nil
	}
	proof := l.proof()
	proof.Connected = true
	if _, err := users.Renew(&s.identity, proof.Wall); !errors.Is(err, auth.ErrNotRenewable) {
		return nil
	}
	return users.Consider(&s.connect, &proof)
}

// decode returns the options with the arguments of a CONNECT applied.
func (l *Login) decode(connect wire.Connect, args []byte) (wire.Connect, error) {
	err := connect.Decode(args)
	if err == nil {
		takeCookies(&connect, l.cookies)
	}
	return connect, err
}

// takeCookies fills in the credentials that CONNECT omits.
func takeCookies(said *wire.Connect, cookies *auth.Cookies) {
	if cookies == nil {
		return
	}
	for _, one := range []struct {
		said   *string
		cookie string
	}{
		{&said.JWT, cookies.JWT}, {&said.User, cookies.User}, {&said.Password, cookies.Password}, {&said.Token, cookies.Token},
	} {
		if *one.said == "" {
			*one.said = one.cookie
		}
	}
}
