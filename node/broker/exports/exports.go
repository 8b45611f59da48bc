// Package exports implements sharing between accounts. An account exports streams, which importers subscribe to, and services, which
// importers send requests to. An import may rename the subjects. Mappings rename the subjects that an account's clients publish to.
//
// The package validates a configuration and forwards service requests and their responses. Stream imports are implemented by subs.Table.
package exports

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/node/broker/msgtrace"
)

// Kind distinguishes streams from services.
type Kind uint8

// The kinds of exports and imports.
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

//go:generate go tool stringer -type=Responses -output=enum_string.go

// Responses is the response type of a service: the number of messages that answer one request.
type Responses uint8

// The response types.
const (
	// Single means one message.
	Single Responses = iota
	// Streamed means any number of messages.
	Streamed
	// Chunked means any number of messages up to an empty one.
	Chunked
)

// Account holds the exports, imports and mappings of one account.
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
	// Accounts lists the permitted importers. Nil makes the export public; an empty list requires an activation token.
	Accounts []string
	// TokenPosition is the 1-based position of the subject token that must equal the importer's name; 0 if there is none.
	TokenPosition int
	// Responses and ThresholdNanos apply to services. The threshold is how long a response may take; 0 means DefaultThresholdNanos.
	Responses      Responses
	ThresholdNanos int64
	// Latency enables latency tracking for a service if it is not nil.
	Latency *Latency
	// AllowTrace lets the traces of importers continue into this account. Services only.
	AllowTrace bool
}

// Import makes another account's export available in this one.
type Import struct {
	Kind Kind
	// Account is the exporter. Subject must be a subset of one of its exports.
	Account, Subject string
	// To is the local subject; see subject.NewRenaming. Empty keeps Subject.
	To string
	// Share reveals the details of the requesting client to the service.
	Share bool
	// Activated reports that the import has a valid activation token.
	Activated bool
	// ExpiresAt is the time at which the activation token expires, in unix seconds; 0 if it does not.
	ExpiresAt int64
	// AllowTrace lets the traces of the exporter continue into this account. Streams only.
	AllowTrace bool
}

// Local returns the subject in the importing account.
func (i *Import) Local() string {
	if i.To == "" {
		return i.Subject
	}
	return i.To
}

// Forwards reports whether the import is a service that takes the requests on a literal subject of the importing account.
func (i *Import) Forwards(to string) bool {
	return i.Kind == Service && subject.Matches(to, i.localPattern())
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

// Problem is an invalid export, import or mapping of an account. The corresponding field holds its index; the other two are -1.
type Problem struct {
	Account                 string
	Export, Import, Mapping int
	Err                     error
}

// Check validates the accounts and returns their problems in order. Cycles are reported only if there is no other problem.
func Check(all []Account) (problems []Problem) {
	named := make(map[string]*Account, len(all))
	for i := range slices.Backward(all) {
		named[all[i].Name] = &all[i]
	}

	for i := range all {
		a := &all[i]
		for at := range a.Exports {
			if err := a.Exports[at].check(named); err != nil {
				problems = append(problems, Problem{a.Name, at, -1, -1, err})
			}
		}
		earlier := importSet{}
		for at := range a.Imports {
			if err := a.checkImport(at, named[a.Imports[at].Account], earlier); err != nil {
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

func (e *Export) check(named map[string]*Account) error {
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
		if named[name] == nil {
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

// importSet holds imports of one account, reduced to what makes two of them the same.
type importSet map[Import]bool

func (s importSet) add(i *Import) (repeated bool) {
	key := Import{Kind: i.Kind, Account: i.Account, Subject: i.Subject}
	if i.Kind == Service {
		key.Subject = i.localPattern()
	}
	repeated, s[key] = s[key], true
	return repeated
}

// checkImport checks an import against its exporter, which may be nil, and adds it to the earlier ones.
func (a *Account) checkImport(at int, from *Account, earlier importSet) error {
	i := &a.Imports[at]
	repeated := earlier.add(i)
	if from == nil {
		return fmt.Errorf("account %q: %w", i.Account, ErrNoAccount)
	}
	if _, err := subject.NewRenaming(i.Subject, i.Local()); err != nil {
		return fmt.Errorf("%q can not be called %q here: %w", i.Subject, i.Local(), err)
	}
	if from.ExportFor(i, a.Name) == nil {
		return fmt.Errorf("%s %q of account %q: %w", i.Kind, i.Subject, i.Account, ErrNotExported)
	}
	if repeated {
		return fmt.Errorf("%s %q of account %q: %w", i.Kind, i.Subject, i.Account, ErrDuplicate)
	}
	return nil
}

// ExportFor returns the export that authorizes an import by the account to, or nil. An export of exactly the imported subject overrides wider
// ones.
func (a *Account) ExportFor(i *Import, to string) *Export {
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
