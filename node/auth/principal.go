package auth

import (
	"encoding/json"

	"github.com/nats-io/jwt/v2"

	"weir/spec/assert"
)

// principal is enough of a login to find its permissions later, on any server of the cluster. It holds no secret. MQTT sessions store it
// as JSON, so later releases have to read these names.
type principal struct {
	User string   `json:"u,omitempty"`
	Way  ConnType `json:"w,omitempty"`
	// Delegated is as in Identity.
	Delegated bool `json:"d,omitempty"`
	// The remaining fields are from a user JWT. The template of a role can depend on them.
	Subject string   `json:"s,omitempty"`
	Name    string   `json:"n,omitempty"`
	Issuer  string   `json:"i,omitempty"`
	Tags    []string `json:"t,omitempty"`
}

// Principal returns a text from which PermissionsOf finds the permissions that the user has at a later time. It is "" if they cannot
// change, because they are written in the user's own JWT.
func (i Identity) Principal(way ConnType) string {
	p := principal{User: i.User, Way: way, Delegated: i.Delegated}
	if i.signed != nil || i.Delegated {
		if !i.defaulted && !i.hasRole() {
			return ""
		}
		p.Subject, p.Name, p.Issuer, p.Tags = i.User, i.Name, i.Issuer, i.Tags
		if i.grant != nil {
			p.Subject = i.grant.user.Subject
		}
	}

	text, err := json.Marshal(p)
	assert.True(err == nil, "strings and numbers can be encoded")
	return string(text)
}

// hasRole reports whether a scoped signing key has issued the user.
func (i Identity) hasRole() bool {
	if i.signed == nil {
		return false
	}
	scope, _ := i.signed.Claims.SigningKeys.GetScope(i.Issuer)
	return scope != nil
}

// PermissionsOf returns the present permissions of an Identity.Principal in its account. It returns nil if everything is allowed, and also
// if this server no longer knows the user there.
func (a *Authenticator) PermissionsOf(account, text string) *Permissions {
	var p principal
	if a == nil || json.Unmarshal([]byte(text), &p) != nil || int(p.Way) >= len(a.policies) {
		return nil
	}

	identity, known := a.identityOfPrincipal(account, &p)
	if !known {
		return nil
	}
	identity, err := a.finish(identity, p.Way)
	if err != nil {
		return nil
	}
	return identity.Permissions
}

// identityOfPrincipal returns the identity for Authenticator.finish.
func (a *Authenticator) identityOfPrincipal(accountName string, p *principal) (_ Identity, known bool) {
	if p.Subject == "" {
		d := &a.policies[p.Way]
		for _, user := range [...]*account{d.token, d.only, d.anonymous, a.users[p.User]} {
			if user != nil && user.identity.User == p.User && user.identity.Account == accountName {
				return user.identity, true
			}
		}
		return Identity{}, false
	}

	var user jwt.UserClaims
	user.Subject, user.Name, user.Issuer, user.Tags = p.Subject, p.Name, p.Issuer, p.Tags
	identity, err := claimedIdentity(&user, accountName, 0)
	if a.trust != nil {
		signed := a.trust.accounts.Get(accountName)
		if signed == nil || applyScope(&user, signed) != nil {
			return Identity{}, false
		}
		identity, err = identityOf(&user, signed, 0)
	}
	identity.User, identity.Delegated = p.User, p.Delegated
	return identity, err == nil
}
