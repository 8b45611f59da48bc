package reload

// This file is the model of what users may do. It calls nothing of the server; config.go tells the servers the same rules.

// account is one of the two accounts that a user can be in.
type account int

const (
	// shop owns the vault. In a run without a second account, it stands for the global account.
	shop account = iota
	partner
	accounts
)

// String returns the name of the account, which is also the name of its unrestricted owner.
func (a account) String() string { return [accounts]string{"shop", "partner"}[a] }

// imported is the one numbered subject whose messages the shop imports from the partner.
const imported = subjects - 1

// grant is what the configuration says of one user. The zero value permits all numbered subjects of the shop.
type grant struct {
	removed                    bool
	account                    account
	denyPublish, denySubscribe [subjects]bool
}

// rule says whether a user with a grant may do something.
type rule func(grant) bool

func present(g grant) bool { return !g.removed }

// memberOf is the rule for keeping a connection to an account.
func memberOf(a account) rule {
	return func(g grant) bool { return !g.removed && g.account == a }
}

// publishes is the rule for getting a message on a subject into an account.
func publishes(subject int, into account) rule {
	return func(g grant) bool {
		reaches := g.account == into || into == shop && subject == imported
		return !g.removed && reaches && !g.denyPublish[subject]
	}
}

// sees is the rule for receiving an account's messages on a subject.
func sees(subject int, in account) rule {
	return func(g grant) bool { return memberOf(in)(g) && !g.denySubscribe[subject] }
}

// reads is the rule for a get, a pull request or a new consumer that selects one subject, or all with wildcard.
func reads(selected int) rule {
	return func(g grant) bool {
		if selected == wildcard {
			return g.denySubscribe == [subjects]bool{}
		}
		return !g.denySubscribe[selected]
	}
}

// powers are what the configuration lets the agents do in the ledger, beyond using their own keys and sending acks.
type powers struct {
	purge, allKeys, pull bool
	// responses is how often the porter may respond to a request. With 0, it lacks allow_responses.
	responses int
}

func anyPowers(powers) bool { return true }

// removes is the rule for removing the messages of other keys.
func (p powers) removes() bool { return p.purge || p.allKeys }

func (p powers) usesAllKeys() bool { return p.allKeys }

func (p powers) pulls() bool { return p.pull }
