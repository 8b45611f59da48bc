// Package exports is what accounts share. An account exports subjects: streams, on which others may listen, and services, which others
// may ask. Another account imports them, under names of its own. Mappings rename what the clients of an account publish.
//
// The package checks that a configuration fits together, and carries requests to services of other accounts and answers back. Listening
// to another account's subjects is the matter of route.Table.
package exports

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/node/msgtrace"
)

// Kind tells streams from services.
type Kind uint8

// The closed set of kinds.
const (
	// Stream means that the importing account may subscribe.
	Stream Kind = iota
	// Service means that the importing account may publish requests.
	Service
)

// String implements fmt.Stringer.
func (k Kind) String() string {
	if k == Service {
		return "service"
	}
	return "stream"
}

// Responses is how many messages answer one request to a service.
type Responses uint8

// The closed set of responses.
const (
	// Single means one message.
	Single Responses = iota
	// Streamed means any number of messages.
	Streamed
	// Chunked means any number of messages up to an empty one.
	Chunked
)

// Account is what one account shares.
type Account struct {
	Name     string
	Exports  []Export
	Imports  []Import
	Mappings []Mapping
	// Trace configures the tracing of messages with a traceparent header.
	Trace msgtrace.Sampling
}

// Export offers subjects to other accounts.
type Export struct {
	Kind Kind
	// Subject is a pattern.
	Subject string
	// Accounts are those that may import it; nil: every account.
	Accounts []string
	// TokenPosition is the place, from 1, of the token of the subject that has to be the importing account; 0 without one.
	TokenPosition int
	// Responses and ThresholdNanos are for services: how long an answer is waited for, 0 for two minutes.
	Responses      Responses
	ThresholdNanos int64
	// Latency, when it is not nil, has answers of a service measured.
	Latency *Latency
	// AllowTrace lets the traces of importers continue into this account. Services only.
	AllowTrace bool
}

// Import takes what another account exports.
type Import struct {
	Kind Kind
	// Account exports Subject, or a pattern that Subject is a subset of.
	Account, Subject string
	// To is what the subject is called here: see subject.NewRenaming. Empty means the same.
	To string
	// Share has the service see which client asks.
	Share bool
	// Activated says that the exporting account has permitted it by a signed token.
	Activated bool
	// ExpiresAt is the time at which the activation token expires, in unix seconds; 0 if it does not.
	ExpiresAt int64
	// AllowTrace lets the traces of the exporter continue into this account. Streams only.
	AllowTrace bool
}

// Local returns what the subject is called in the importing account.
func (i *Import) Local() string {
	if i.To == "" {
		return i.Subject
	}
	return i.To
}

// localPattern is Local with "*" in place of references to wildcards.
func (i *Import) localPattern() string {
	if strings.ContainsAny(i.To, "${") {
		if names, err := subject.NewRenaming(i.Subject, i.To); err == nil {
			return names.Here()
		}
	}
	return i.Local()
}

// The errors of Check.
var (
	ErrNoAccount    = errors.New("the account is not defined")
	ErrNotExported  = errors.New("the account does not export it, or not to this one")
	ErrCycle        = errors.New("import forms a cycle")
	ErrDuplicate    = errors.New("it is imported twice")
	errTokenInvalid = errors.New("account_token_position has to name a \"*\" of the subject")
)

// Problem is what is wrong with one account. Export, Import or Mapping is its index, the others are -1.
type Problem struct {
	Account                 string
	Export, Import, Mapping int
	Err                     error
}

// Check reports what does not fit together, in the order of the accounts.
func Check(all []Account) (problems []Problem) {
	for i := range all {
		a := &all[i]
		for at := range a.Exports {
			if err := a.Exports[at].check(all); err != nil {
				problems = append(problems, Problem{a.Name, at, -1, -1, err})
			}
		}
		for at := range a.Imports {
			if err := a.checkImport(at, all); err != nil {
				problems = append(problems, Problem{a.Name, -1, at, -1, err})
			}
		}
		for at := range a.Mappings {
			if _, err := a.Mappings[at].compile(""); err != nil {
				problems = append(problems, Problem{a.Name, -1, -1, at, err})
			}
		}
	}
	if len(problems) > 0 {
		return problems
	}
	return findCycles(all)
}

func (e *Export) check(all []Account) error {
	if !subject.Valid(e.Subject) {
		return fmt.Errorf("%q is not a valid subject", e.Subject)
	}
	if e.TokenPosition != 0 && (e.TokenPosition < 0 || subject.Token(e.Subject, e.TokenPosition-1) != "*") {
		return errTokenInvalid
	}
	if e.Latency != nil && !subject.ValidLiteral(e.Latency.Subject) {
		return fmt.Errorf("%q is not a valid subject for latencies", e.Latency.Subject)
	}
	for _, name := range e.Accounts {
		if Find(all, name) == nil {
			return fmt.Errorf("account %q: %w", name, ErrNoAccount)
		}
	}
	return nil
}

// Find returns the account with the given name, or nil.
func Find(all []Account, name string) *Account {
	if at := slices.IndexFunc(all, func(a Account) bool { return a.Name == name }); at >= 0 {
		return &all[at]
	}
	return nil
}

func (a *Account) checkImport(at int, all []Account) error {
	i := &a.Imports[at]
	from := Find(all, i.Account)
	if from == nil {
		return fmt.Errorf("account %q: %w", i.Account, ErrNoAccount)
	}
	if _, err := subject.NewRenaming(i.Subject, i.Local()); err != nil {
		return fmt.Errorf("%q can not be called %q here: %w", i.Subject, i.Local(), err)
	}
	if from.Offers(i, a.Name) == nil {
		return fmt.Errorf("%s %q of account %q: %w", i.Kind, i.Subject, i.Account, ErrNotExported)
	}
	same := func(o Import) bool {
		return o.Kind == i.Kind && o.Account == i.Account && (o.Subject == i.Subject && i.Kind == Stream || i.Kind == Service && o.localPattern() == i.localPattern())
	}
	if slices.ContainsFunc(a.Imports[:at], same) {
		return fmt.Errorf("%s %q of account %q: %w", i.Kind, i.Subject, i.Account, ErrDuplicate)
	}
	return nil
}

// Offers returns the export that permits an import by an account, nil when there is none. An export of just that subject decides before
// those that cover it.
func (a *Account) Offers(i *Import, to string) *Export {
	exact := func(e Export) bool { return e.Kind == i.Kind && e.Subject == i.Subject }
	if at := slices.IndexFunc(a.Exports, exact); at >= 0 {
		if e := &a.Exports[at]; e.permits(i, to) {
			return e
		}
		return nil
	}
	for at := range a.Exports {
		if e := &a.Exports[at]; e.Kind == i.Kind && subject.Subset(i.Subject, e.Subject) && e.permits(i, to) {
			return e
		}
	}
	return nil
}

func (e *Export) permits(i *Import, to string) bool {
	if e.TokenPosition > 0 {
		return subject.Token(i.Subject, e.TokenPosition-1) == to
	}
	return e.Accounts == nil || i.Activated || slices.Contains(e.Accounts, to)
}
