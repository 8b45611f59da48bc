package auth

import (
	"slices"

	"weir/model/subject"
	"weir/spec/assert"
)

// calloutReplies are the subjects on which a callout service responds.
const calloutReplies = "$SYS._INBOX.>"

// finish adds to an identity the restrictions that come from its account. Every kind of login passes through it once, so a restriction
// that is added here cannot be forgotten for one of them.
func (a *Authenticator) finish(identity Identity, way ConnType) (Identity, error) {
	account := a.restrictionsFor(&identity, way)
	if identity.Permissions == nil {
		if account.defaultsErr != nil {
			return Identity{}, loginError(account.defaultsErr)
		}
		identity.Permissions, identity.defaulted = account.defaults, true
	}

	if account.limits != nil {
		assert.True(identity.Limits != nil, "the user of a JWT has limits of its own")
		identity.Limits = &Limits{
			Subscriptions: lower(identity.Limits.Subscriptions, account.limits.Subscriptions),
			PayloadBytes:  lower(identity.Limits.PayloadBytes, account.limits.PayloadBytes),
			Connections:   account.limits.Connections,
		}
	}

	if account.hasCallout {
		// A service can give its clients any name, even that of one of the auth_users.
		isService := !identity.Delegated && slices.Contains(account.authUsers, identity.User)
		identity.Permissions = identity.Permissions.besideCallout(isService, identity.Delegated)
	}
	return identity, nil
}

// restrictions are what an account imposes on one of its users.
type restrictions struct {
	// defaults are the permissions of a user that has none. defaultsErr is set if they are invalid.
	defaults    *Permissions
	defaultsErr error
	// limits is nil if there are none.
	limits *Limits
	// hasCallout is set if a callout service gets its requests in this account. It logs in as one of authUsers.
	hasCallout bool
	authUsers  []string
}

func (a *Authenticator) restrictionsFor(identity *Identity, way ConnType) restrictions {
	if account := identity.signed; account != nil {
		claims := account.Claims
		limits := &Limits{Subscriptions: claims.Limits.Subs, PayloadBytes: claims.Limits.Payload, Connections: claims.Limits.Conn}
		if way.Leaf() {
			limits.Connections = claims.Limits.LeafNodeConn
		}
		return restrictions{
			defaults: account.permissions, defaultsErr: account.permissionsErr, limits: limits,
			hasCallout: claims.Authorization.IsEnabled(), authUsers: claims.Authorization.AuthUsers,
		}
	}

	// A configured user comes with the limits of its account.
	r := restrictions{defaults: a.defaults[identity.Account]}
	if c := a.callout; c != nil {
		r.hasCallout = identity.Account == c.Account
		r.authUsers = c.Users
		if identity.Delegated {
			r.limits = c.Accounts[identity.Account]
		}
	}
	return r
}

// besideCallout returns the permissions for the account of a callout service. Nobody there may pose as a server that asks about a login,
// and only the service may see and answer such a request. p may be nil.
func (p *Permissions) besideCallout(isService, delegated bool) *Permissions {
	var config PermissionsConfig
	if p != nil {
		config = p.config
	}
	// As in nats-server, these users find the rule among their permissions.
	if isService || delegated {
		config.Publish.Deny = append(slices.Clip(config.Publish.Deny), CalloutSubject)
	}
	made, err := NewPermissions(config)
	assert.True(err == nil, "valid permissions stay valid with one more denied publish")
	if isService {
		return made
	}

	// Implied rules do not change the checksum that MQTT sessions have stored.
	made.hidesLogins = true
	made.denySubscribing(rule{pattern: CalloutSubject, implied: true}, rule{pattern: calloutReplies, implied: true})
	return made
}

// HidesLogin reports whether the client is denied a subject because it belongs to the logins of other clients. p may be nil.
func (p *Permissions) HidesLogin(to []byte) bool {
	if p == nil || !p.hidesLogins || len(to) == 0 || to[0] != '$' {
		return false
	}
	return string(to) == CalloutSubject || subject.Matches(to, calloutReplies)
}
