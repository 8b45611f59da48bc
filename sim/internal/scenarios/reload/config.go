package reload

import (
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/spec/assert"
)

// importedAPI is the prefix under which the partner reaches the part of the shop's API that it imports.
const importedAPI = "shop.API."

// usersOf returns the users of a file. With a partner it adds the owners and the agents; without one, all users are in the global account.
func usersOf(file [users]grant, p powers, withPartner bool) (logins []auth.User) {
	for user, g := range file {
		if g.removed {
			continue
		}
		account, rules := "", g.rules()
		if withPartner {
			account = g.account.String()
		}
		if account == shop.String() {
			rules.Publish.Deny = append(rules.Publish.Deny, deniedInVault...)
		}
		logins = append(logins, login(userName(user), account, rules))
	}

	if withPartner {
		for a := range accounts {
			logins = append(logins, login(a.String(), a.String(), auth.PermissionsConfig{}))
		}
		logins = append(logins, p.logins()...)
	}
	return logins
}

// subjects returns those to which the agents may publish.
func (p powers) subjects() []string {
	granted := []string{counter, enquiry, ledgerAcks}
	if p.allKeys {
		granted = append(granted, allKeys)
	} else {
		granted = append(granted, ownKeys, shortKeys) // the latter lets the token ">" pass
	}
	if p.purge {
		granted = append(granted, ledgerPurge)
	}
	if p.pull {
		granted = append(granted, ledgerPull)
	}
	return granted
}

// logins returns the users of the ledger and the counter.
func (p powers) logins() []auth.User {
	return []auth.User{
		login(porter, shop.String(), p.porterRules()),
		login(courier, partner.String(), auth.PermissionsConfig{}),
		login(cashier, shop.String(), auth.PermissionsConfig{Responses: &auth.DefaultResponses}),
		login(teller, shop.String(), auth.PermissionsConfig{
			Publish: auth.Rules{Allow: p.subjects()}, Subscribe: auth.Rules{Allow: append(p.subjects(), "_INBOX.>")}, Responses: &auth.DefaultResponses,
		}),
	}
}

// sharing returns the exports and imports of the shop's vault, ledger and counter.
func (p powers) sharing() []exports.Account {
	shared := sharing(shop.String())
	owner, other := exports.Find(shared, shop.String()), exports.Find(shared, partner.String())
	for _, subject := range p.subjects() {
		owner.Exports = append(owner.Exports, exports.Export{Kind: exports.Service, Subject: subject, Responses: exports.Streamed})
		other.Imports = append(other.Imports, exports.Import{Kind: exports.Service, Account: owner.Name, Subject: subject})
	}
	return shared
}

func (g grant) rules() (c auth.PermissionsConfig) {
	for subject := range subjects {
		if g.denyPublish[subject] {
			c.Publish.Deny = append(c.Publish.Deny, subjectName(subject))
		}
		if g.denySubscribe[subject] {
			c.Subscribe.Deny = append(c.Subscribe.Deny, subjectName(subject))
		}
	}
	return c
}

// login returns a user. Without rules it has no permissions at all, so that the server takes its paths for unrestricted clients.
func login(name, account string, rules auth.PermissionsConfig) auth.User {
	user := auth.User{Name: name, Password: name, Account: account}
	if rules.Publish.Allow != nil || rules.Publish.Deny != nil || rules.Subscribe.Deny != nil || rules.Responses != nil {
		var err error
		user.Permissions, err = auth.NewPermissions(rules)
		assert.True(err == nil, "the permissions are valid")
	}
	return user
}

// addAccount adds an account with JetStream. Once there is a list of accounts, the global account keeps JetStream only if it is listed.
func addAccount(c *engine.Config, name string) {
	if len(c.Accounts) == 0 {
		c.Accounts = []engine.Account{{Name: "$G", JetStream: new(jsapi.Unlimited())}}
	}
	c.Accounts = append(c.Accounts, engine.Account{Name: name, JetStream: new(jsapi.Unlimited())})
}

// sharing returns the exports and imports between the partner and the account that has the vault.
func sharing(vaultAccount string) []exports.Account {
	owner, other := exports.Account{Name: vaultAccount}, exports.Account{Name: partner.String()}
	share := func(from, to *exports.Account, kind exports.Kind, subject, as string) {
		from.Exports = append(from.Exports, exports.Export{Kind: kind, Subject: subject})
		to.Imports = append(to.Imports, exports.Import{Kind: kind, Account: from.Name, Subject: subject, To: as})
	}

	for _, subject := range []string{subjectName(imported), news} {
		share(&other, &owner, exports.Stream, subject, "")
	}
	for _, subject := range []string{prices, openKey, openLetters, "guest.*"} {
		share(&owner, &other, exports.Service, subject, "")
	}
	for _, call := range []string{"CONSUMER.CREATE.VAULT.*", "CONSUMER.MSG.NEXT.VAULT.*", "STREAM.SNAPSHOT.VAULT", "STREAM.CREATE.*"} {
		share(&owner, &other, exports.Service, localAPI+call, importedAPI+call)
	}
	return []exports.Account{owner, other}
}
