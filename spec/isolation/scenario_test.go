package isolation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"weir/node/auth"
	"weir/node/broker/exports"
)

// Account names are also subject tokens, so that account_token_position can match.
var names = []string{"a", "b", "c"}

// scenario is one test case.
type scenario struct {
	servers   int
	accounts  []exports.Account // one for each name
	clients   []client
	publishes []publish
	// groupsSpanImports is the rule of the reference server: the queue groups of a stream's exporter and of its importers are one.
	groupsSpanImports bool
}

type client struct {
	account            string
	server             int
	noEcho             bool
	publish, subscribe auth.Rules
	subs               []subscription
}

func (c *client) restricted() bool {
	return len(c.publish.Allow)+len(c.publish.Deny)+len(c.subscribe.Allow)+len(c.subscribe.Deny) > 0
}

type subscription struct{ pattern, queue string }

type publish struct {
	client  int
	subject string
}

func (s *scenario) account(name string) *exports.Account {
	return &s.accounts[slices.Index(names, name)]
}

// generator draws scenarios.
type generator struct{ *rand.Rand }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g generator) name() string { return names[g.IntN(len(names))] }

// pattern returns a subject of up to three tokens that may have wildcards.
func (g generator) pattern() string {
	tokens := make([]string, 1+g.IntN(3))
	for i := range tokens {
		switch tokens[i] = g.name(); {
		case i == 0 && !g.oneIn(4):
		case i == len(tokens)-1 && g.oneIn(3):
			tokens[i] = ">"
		case g.oneIn(2):
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}

// narrow replaces one in n wildcards with a literal. With n = 1 the result is a literal.
func (g generator) narrow(pattern string, n int) string {
	tokens := strings.Split(pattern, ".")
	for i, token := range tokens {
		if token != "*" && token != ">" && token[0] != '$' || !g.oneIn(n) {
			continue
		}
		if tokens[i] = g.name(); token == ">" && g.oneIn(2) {
			tokens[i] += "." + g.name()
		}
	}
	return strings.Join(tokens, ".")
}

// destination returns another name for a pattern, which refers to its wildcards in any order.
func (g generator) destination(pattern string) string {
	to := g.name()
	for _, n := range g.Perm(strings.Count(pattern, "*")) {
		to += fmt.Sprintf(".$%d", n+1)
	}
	if strings.HasSuffix(pattern, ">") {
		to += ".>"
	}
	return to
}

// accounts draws exports, imports and mappings. Some imports are not authorized, are duplicates or form cycles.
func (g generator) accounts() []exports.Account {
	all := make([]exports.Account, len(names))
	for i := range all {
		all[i].Name = names[i]
		if from := g.pattern(); g.oneIn(4) {
			all[i].Mappings = []exports.Mapping{{Subject: from, Destinations: []exports.Destination{{Subject: g.destination(from), Weight: 100}}}}
		}
	}
	for range 1 + g.IntN(6) {
		exporter := &all[g.IntN(len(all))]
		e := exports.Export{Kind: exports.Kind(g.IntN(2)), Subject: g.pattern()}
		if slices.ContainsFunc(exporter.Exports, func(o exports.Export) bool { return o.Kind == e.Kind && o.Subject == e.Subject }) {
			continue
		}
		switch g.IntN(6) {
		case 0:
			e.Accounts = []string{g.name()}
		case 1:
			e.TokenPosition = slices.Index(strings.Split(e.Subject, "."), "*") + 1
		}
		exporter.Exports = append(exporter.Exports, e)
		for range 1 + g.IntN(2) {
			importer := &all[g.IntN(len(all))]
			importer.Imports = append(importer.Imports, g.importOf(exporter.Name, &e))
		}
	}
	return all
}

func (g generator) importOf(account string, e *exports.Export) exports.Import {
	i := exports.Import{Kind: e.Kind, Account: account, Subject: g.narrow(e.Subject, 3)}
	switch g.IntN(20) {
	case 0:
		i.Subject = g.pattern()
	case 1:
		i.Kind = 1 - i.Kind
	}
	if g.oneIn(2) {
		i.To = g.destination(i.Subject)
	}
	return i
}

// relevant returns a pattern that, more often than not, the account exports, imports or maps.
func (g generator) relevant(a *exports.Account) string {
	patterns := []string{g.pattern()}
	for _, e := range a.Exports {
		patterns = append(patterns, e.Subject)
	}
	for _, i := range a.Imports {
		patterns = append(patterns, asPattern(i.Local()))
	}
	for _, m := range a.Mappings {
		patterns = append(patterns, m.Subject)
	}
	return patterns[g.IntN(len(patterns))]
}

func (g generator) rules(a *exports.Account) (r auth.Rules) {
	if g.oneIn(6) {
		r.Allow = []string{g.relevant(a), g.relevant(a)}
	}
	if g.oneIn(5) {
		r.Deny = []string{g.narrow(g.relevant(a), 2)}
	}
	return r
}

// scenario draws clients and their traffic for the accounts.
func (g generator) scenario(accounts []exports.Account) *scenario {
	s := &scenario{servers: max(g.IntN(6)-2, 1), accounts: accounts}
	for i := range len(names) + g.IntN(3) {
		a := &accounts[i%len(names)]
		c := client{account: a.Name, server: g.IntN(s.servers), noEcho: g.oneIn(8), publish: g.rules(a), subscribe: g.rules(a)}
		for range 1 + g.IntN(3) {
			sub := subscription{pattern: g.narrow(g.relevant(a), 5)}
			if g.oneIn(5) {
				sub.pattern = ">"
			}
			if g.oneIn(5) {
				sub.queue = "q"
			}
			c.subs = append(c.subs, sub)
		}
		s.clients = append(s.clients, c)
	}
	for range 8 {
		from := g.IntN(len(s.clients))
		s.publishes = append(s.publishes, publish{from, g.narrow(g.relevant(s.account(s.clients[from].account)), 1)})
	}
	return s
}

// config returns the accounts and users as a configuration file.
func (s *scenario) config() string {
	var b strings.Builder
	b.WriteString("no_sys_acc: true\naccounts {\n")
	for _, a := range s.accounts {
		fmt.Fprintf(&b, "%s {\n  users: [\n", a.Name)
		for i, c := range s.clients {
			if c.account == a.Name {
				fmt.Fprintf(&b, "    {user: u%d, password: p, permissions: {publish: {%s}, subscribe: {%s}}}\n", i,
					list("allow", c.publish.Allow)+list("deny", c.publish.Deny), list("allow", c.subscribe.Allow)+list("deny", c.subscribe.Deny))
			}
		}
		b.WriteString("  ]\n  exports: [\n")
		for _, e := range a.Exports {
			fmt.Fprintf(&b, "    {%s: %q, %saccount_token_position: %d}\n", e.Kind, e.Subject, list("accounts", e.Accounts), e.TokenPosition)
		}
		b.WriteString("  ]\n  imports: [\n")
		for _, i := range a.Imports {
			fmt.Fprintf(&b, "    {%s: {account: %s, subject: %q}, to: %q}\n", i.Kind, i.Account, i.Subject, i.Local())
		}
		b.WriteString("  ]\n")
		for _, m := range a.Mappings {
			fmt.Fprintf(&b, "  mappings: {%q: %q}\n", m.Subject, m.Destinations[0].Subject)
		}
		b.WriteString("}\n")
	}
	return b.String() + "}\n"
}

// list returns an option with a list of strings, or nothing for an empty list.
func list(option string, values []string) string {
	if len(values) == 0 {
		return ""
	}
	return fmt.Sprintf(`%s: ["%s"], `, option, strings.Join(values, `", "`))
}

// String implements fmt.Stringer.
func (s *scenario) String() string {
	text := s.config()
	for i, c := range s.clients {
		text += fmt.Sprintf("u%d at server %d, no echo %v, subscribes to %v\n", i, c.server, c.noEcho, c.subs)
	}
	return text
}
