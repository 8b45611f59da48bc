package embedded

import (
	"fmt"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
	"weir/node/host"
)

// Somebody has to push the first accounts to a resolver that starts empty, and that takes a user of the system account. Without the JWT of
// that account, the server cannot know which users are revoked. So it admits them only if no other server can have the JWT either.

// firstPush says whether users of the system account may log in while its JWT is unknown. It has no meaning once the JWT is known.
type firstPush string

const (
	// firstPushRefused admits nobody until the JWT arrives.
	firstPushRefused firstPush = ""
	// firstPushInDoubt admits nobody until the JWT arrives, or all other servers have answered that they lack it too.
	firstPushInDoubt firstPush = "in doubt"
	// firstPushAwaited admits the users that the system account's own key has signed.
	firstPushAwaited firstPush = "awaited"
)

// firstPushAfter returns the state in which settings begin, at a start or at a reload.
func (s *settings) firstPushAfter(previous *settings) firstPush {
	switch {
	case s.Trust.Dir == "" || s.Trust.URL != "":
		return firstPushRefused
	case len(s.operators) != 1 || s.operators[0].StrictSigningKeyUsage:
		return firstPushRefused // systemStandIn needs one issuer, and has no signing key
	case previous.trust != nil && previous.hasSystemAccount():
		return firstPushRefused // a JWT that was there and is lost may have revoked users
	case previous.trust != nil:
		return previous.firstPush
	case s.Cluster.Port != 0:
		return firstPushInDoubt
	}
	return firstPushAwaited
}

// systemStandIn returns claims without any restriction or signing key, which stand in for a system account that has yet to be pushed.
func (s *settings) systemStandIn() *auth.Account {
	claims := jwt.NewAccountClaims(s.SystemAccount)
	claims.Issuer = s.operators[0].Subject
	return &auth.Account{Claims: claims}
}

// doubtsFirstPush reports whether the server has yet to learn from the others if the system account has a JWT.
func (s *settings) doubtsFirstPush() bool {
	return s.firstPush == firstPushInDoubt && !s.hasSystemAccount()
}

// isWholeCluster reports whether a number of answers is one from each other server. Two new servers must not convince each other while
// the server that has the JWT is down, so every route of the configuration has to be connected.
func (p *process) isWholeCluster(answers int) bool {
	return answers >= len(p.host.Routes()) && len(p.host.UnreachedRoutes()) == 0
}

// awaitFirstPush admits the users of the system account, after all other servers have answered that they lack its JWT.
func (p *process) awaitFirstPush() {
	p.reloading.Lock()
	defer p.reloading.Unlock()
	next := *p.current.Load()
	if p.stopped || !next.doubtsFirstPush() {
		return
	}

	next.firstPush = firstPushAwaited
	p.current.Store(&next)
	p.host.UpdateAccounts(host.AccountsChange{Signed: []*auth.Account{next.systemStandIn()}})
	p.log.Warn(fmt.Sprintf("Resolver: no server of the cluster has system account %s; %s", next.SystemAccount, untilFirstPush))
}

const untilFirstPush = "until it is pushed, the users that its own key has signed can log in"
