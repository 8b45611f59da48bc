package isolation

import (
	"slices"
	"strings"

	"weir/node/auth"
	"weir/node/broker/exports"
)

// covers reports whether every subject that matches inner also matches outer.
func covers(outer, inner string) bool {
	o, outerRest, _ := strings.Cut(outer, ".")
	i, innerRest, _ := strings.Cut(inner, ".")
	switch {
	case outer == "" || inner == "":
		return outer == inner
	case o == ">":
		return true
	}
	return (o == i || o == "*" && i != ">") && covers(outerRest, innerRest)
}

// asPattern replaces the references of a destination with wildcards.
var asPattern = strings.NewReplacer("$1", "*", "$2", "*", "$3", "*").Replace

// numbered splits a pattern into tokens and replaces the nth "*" with "$n".
func numbered(pattern string) []string {
	for _, reference := range []string{"$1", "$2", "$3"} {
		pattern = strings.Replace(pattern, "*", reference, 1)
	}
	return strings.Split(pattern, ".")
}

// rename translates a subject that matches one pattern to the other pattern.
func rename(subject, from, to string) string {
	tokens, source, result := strings.Split(subject, "."), numbered(from), numbered(to)
	for i, token := range result {
		if at := slices.Index(source, token); token == ">" {
			result[i] = strings.Join(tokens[at:], ".")
		} else if token[0] == '$' {
			result[i] = tokens[at]
		}
	}
	return strings.Join(result, ".")
}

func anyCovers(patterns []string, subject string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return covers(p, subject) })
}

func permits(r auth.Rules, subject string) bool {
	return (len(r.Allow) == 0 || anyCovers(r.Allow, subject)) && !anyCovers(r.Deny, subject)
}

// authorized reports whether an export permits an import. An export of exactly the imported subject overrides wider ones.
func authorized(exporter *exports.Account, importer string, i exports.Import) bool {
	found := false
	for _, e := range exporter.Exports {
		if e.Kind != i.Kind || !covers(e.Subject, i.Subject) {
			continue
		}
		ok := e.Accounts == nil || slices.Contains(e.Accounts, importer)
		if e.TokenPosition > 0 {
			ok = strings.Split(i.Subject, ".")[e.TokenPosition-1] == importer
		}
		if e.Subject == i.Subject {
			return ok
		}
		found = found || ok
	}
	return found
}

func mapped(a *exports.Account, subject string) string {
	for _, m := range a.Mappings {
		if covers(m.Subject, subject) {
			return rename(subject, m.Subject, m.Destinations[0].Subject)
		}
	}
	return subject
}

// delivery is a message that a subscription receives.
type delivery struct {
	client, sid int
	subject     string
}

// expectation demands exactly one of some deliveries, or at most one if it is optional.
type expectation struct {
	oneOf    []delivery
	optional bool
}

// expect returns the deliveries of a publish. Permissions apply to the subject after mapping.
func (s *scenario) expect(p publish) []expectation {
	c := &s.clients[p.client]
	a := s.account(c.account)
	if subject := mapped(a, p.subject); permits(c.publish, subject) {
		return s.arrive(p.client, a, subject, nil)
	}
	return nil
}

// arrive returns the deliveries of a message in one account and, through service imports, beyond it. The message has passed the
// given imports, and passes none twice.
func (s *scenario) arrive(publisher int, a *exports.Account, subject string, passed []*exports.Import) (all []expectation) {
	groups := make([]expectation, len(names)) // by account
	offer := func(account, subject string, streamImport bool) {
		group := &groups[slices.Index(names, account)]
		if s.groupsSpanImports {
			group = &groups[0]
		}
		for n, c := range s.clients {
			remote := c.server != s.clients[publisher].server
			// A request that came through a service import is not exported as a stream. Only the first server knows how it came.
			if c.account != account || streamImport && len(passed) > 0 && !remote {
				continue
			}
			for sid, sub := range c.subs {
				switch d := (delivery{n, sid, subject}); {
				case !covers(sub.pattern, subject) || !permits(c.subscribe, sub.pattern) || n == publisher && c.noEcho:
				case anyCovers(c.subscribe.Deny, subject):
					// A server may choose a remote queue member without knowing its permissions.
					group.optional = group.optional || sub.queue != "" && remote
				case sub.queue != "":
					group.oneOf = append(group.oneOf, d)
				default:
					all = append(all, expectation{oneOf: []delivery{d}})
				}
			}
		}
	}
	offer(a.Name, subject, false)
	for _, importer := range s.accounts {
		for _, i := range importer.Imports {
			if i.Kind == exports.Stream && i.Account == a.Name && covers(i.Subject, subject) {
				offer(importer.Name, rename(subject, i.Subject, i.Local()), true)
			}
		}
	}
	for _, group := range groups {
		if len(group.oneOf) > 0 {
			all = append(all, group)
		}
	}
	for n := range a.Imports {
		if i := &a.Imports[n]; i.Kind == exports.Service && covers(asPattern(i.Local()), subject) && !slices.Contains(passed, i) {
			exporter := s.account(i.Account)
			there := mapped(exporter, rename(subject, i.Local(), i.Subject))
			all = append(all, s.arrive(publisher, exporter, there, append(slices.Clip(passed), i))...)
		}
	}
	return all
}

// satisfies reports whether the deliveries meet all expectations with none left over.
func satisfies(got []delivery, want []expectation) bool {
	if len(want) == 0 {
		return len(got) == 0
	}
	for _, d := range want[0].oneOf {
		if at := slices.Index(got, d); at >= 0 && satisfies(slices.Concat(got[:at], got[at+1:]), want[1:]) {
			return true
		}
	}
	return want[0].optional && satisfies(got, want[1:])
}
