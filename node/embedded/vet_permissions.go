package embedded

import (
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/translate"
)

// sharedInboxNotices is how many pairs of users with shared inboxes are named for one account.
const sharedInboxNotices = 10

// vetPermissions adds notices about permissions that defeat checked reads. The JWT of a user is not known before its login.
func (s *settings) vetPermissions() {
	s.vetEntries("authorization", s.Authorization.Permissions)
	s.vetUsers(config.GlobalAccount, s.Authorization.Users)
	for _, a := range s.Accounts {
		s.vetUsers(a.Name, a.Users)
	}

	for key, a := range s.accounts.All() {
		s.vetSignedEntries("account "+key+": default permissions", &a.Claims.DefaultPermissions)
		for _, signer := range slices.Sorted(maps.Keys(a.Claims.SigningKeys)) {
			if scope, scoped := a.Claims.SigningKeys[signer].(*jwt.UserScope); scoped {
				s.vetSignedEntries("account "+key+": signing key "+signer, &scope.Template.Permissions)
			}
		}
	}
}

func (s *settings) vetUsers(account string, configured []config.User) {
	var users []auth.User
	for _, u := range configured {
		s.vetEntries(fmt.Sprintf("user %q", u.Name), u.Permissions)
		users = append(users, auth.User{Name: u.Name, Permissions: translate.Permissions(u.Permissions)})
	}
	for _, warning := range auth.SharedInboxes(users, sharedInboxNotices) {
		s.noticef("account %q: %s", account, warning)
	}
}

func (s *settings) vetEntries(whose string, p *config.Permissions) {
	if p == nil {
		return
	}
	if warning := auth.UnknownEntry(auth.Rules(p.Publish), auth.Rules(p.Subscribe)); warning != "" {
		s.noticef("%s: %s", whose, warning)
	}
}

func (s *settings) vetSignedEntries(whose string, p *jwt.Permissions) {
	s.vetEntries(whose, &config.Permissions{
		Publish:   config.Rule{Allow: p.Pub.Allow, Deny: p.Pub.Deny},
		Subscribe: config.Rule{Allow: p.Sub.Allow, Deny: p.Sub.Deny},
	})
}
