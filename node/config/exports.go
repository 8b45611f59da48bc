package config

import (
	"slices"
	"strconv"
	"strings"

	"weir/model/subject"
	"weir/node/broker/exports"
	"weir/node/broker/msgtrace"
)

// sharedItem records the position of an export, import or mapping, which can be validated only once all accounts are known.
type sharedItem struct {
	account string
	list    string // "exports", "imports" or "mappings"
	at      int
	value   value
}

func (v value) noteShared(account, list string, at int) {
	v.d.shared = append(v.d.shared, sharedItem{account, list, at, v})
}

// checkShared validates exports, imports and mappings across accounts.
func (d *decoder) checkShared(c *Config) {
	if len(d.shared) == 0 || len(d.problems) > 0 {
		return
	}
	for _, p := range exports.Check(c.Shared()) {
		list, at := "exports", p.Export
		if p.Import >= 0 {
			list, at = "imports", p.Import
		} else if p.Mapping >= 0 {
			list, at = "mappings", p.Mapping
		}
		is := func(i sharedItem) bool { return i.account == p.Account && i.list == list && i.at == at }
		if found := slices.IndexFunc(d.shared, is); found >= 0 {
			d.shared[found].value.problem("account %q: %v", p.Account, p.Err)
		}
	}
}

// Shared returns the exports, imports and mappings of all accounts.
func (c *Config) Shared() []exports.Account {
	all := make([]exports.Account, 0, len(c.Accounts)+1)
	if len(c.Mappings) > 0 || c.JetStream.DefaultDomains[GlobalAccount] != "" {
		all = append(all, exports.Account{Name: GlobalAccount, Mappings: c.Mappings})
	}
	for i := range c.Accounts {
		a := &c.Accounts[i]
		all = append(all, exports.Account{Name: a.Name, Exports: a.Exports, Imports: a.Imports, Mappings: a.Mappings, Trace: a.Trace})
	}
	return all
}

func (a *Account) takeExports(v value) {
	list, _ := v.items("a list of exports")
	for _, item := range list {
		item.noteShared(a.Name, "exports", len(a.Exports))
		e := takeExport(item)
		e.Subject = subject.Accounts{Own: a.Name}.Expand(e.Subject)
		a.Exports = append(a.Exports, e)
	}
}

// takeExport reads { stream: SUBJECT, ... } or { service: SUBJECT, ... }.
func takeExport(v value) (e exports.Export) {
	kinds := 0
	kind := func(k exports.Kind) func(value) {
		return func(v value) {
			v.text(&e.Subject)
			e.Kind = k
			kinds++
		}
	}
	service := ""
	only := func(take func(value)) func(value) {
		return func(v value) {
			service = v.key
			take(v)
		}
	}
	v.block([]field{
		{"stream", kind(exports.Stream)},
		{"service", kind(exports.Service)},
		{"accounts", func(v value) {
			if e.Accounts = v.texts(); len(e.Accounts) == 0 {
				v.problem("the list of accounts is empty, which would permit every account; leave it out if that is meant")
			}
		}},
		{"account_token_position", func(v value) { v.integer(&e.TokenPosition, 0, subject.TokensMax) }},
		{"response response_type", only(func(v value) { e.Responses = takeResponseType(v) })},
		{"threshold response_threshold response_max_time response_time", only(func(v value) { v.duration(&e.ThresholdNanos) })},
		{"latency", only(func(v value) { e.Latency = takeLatency(v) })},
		{"allow_trace", only(func(v value) { v.boolean(&e.AllowTrace) })},
	})
	switch {
	case kinds != 1:
		v.problem("an export is one stream or one service")
	case service != "" && e.Kind == exports.Stream:
		v.problem("%q is for services, not for streams", service)
	}
	return e
}

// takeLatency reads a subject, or { sampling: PERCENT, subject: SUBJECT }.
func takeLatency(v value) *exports.Latency {
	l := &exports.Latency{Percent: 100}
	if _, plain := v.raw.(string); plain {
		v.text(&l.Subject)
		return l
	}
	v.block([]field{
		{"subject", func(v value) { v.text(&l.Subject) }},
		{"sampling", func(v value) {
			text, ok := v.raw.(string)
			if !ok {
				v.integer(&l.Percent, 1, 100)
				return
			}
			if strings.EqualFold(strings.TrimSpace(text), "headers") {
				l.Percent = 0
				return
			}
			n, err := strconv.Atoi(strings.TrimSuffix(text, "%"))
			if l.Percent = n; err != nil || n < 1 || n > 100 {
				v.problem("%q is %q; sampling is 1 to 100 percent, or \"headers\"", v.key, text)
			}
		}},
	})
	if l.Subject == "" {
		v.problem("Latency subject required, but missing")
	}
	return l
}

func takeResponseType(v value) exports.Responses {
	name := ""
	v.text(&name)
	switch strings.ToLower(name) {
	case "single", "singleton":
		return exports.Single
	case "stream":
		return exports.Streamed
	case "chunk", "chunked":
		return exports.Chunked
	}
	v.problem("unknown response type %q; it is singleton, stream or chunked", name)
	return exports.Single
}

func (a *Account) takeImports(v value) {
	list, _ := v.items("a list of imports")
	for _, item := range list {
		item.noteShared(a.Name, "imports", len(a.Imports))
		i := takeImport(item)
		both := subject.Accounts{Own: a.Name, Import: i.Account}
		i.Subject, i.To = both.Expand(i.Subject), both.Expand(i.To)
		a.Imports = append(a.Imports, i)
	}
}

// takeImport reads { stream: { account: A, subject: SUBJECT }, prefix: P } or { service: { ... }, to: SUBJECT }.
func takeImport(v value) (i exports.Import) {
	kinds, prefix := 0, ""
	kind := func(k exports.Kind) func(value) {
		return func(v value) {
			i.Kind = k
			kinds++
			v.block([]field{
				{"account", func(v value) { v.text(&i.Account) }},
				{"subject", func(v value) { v.text(&i.Subject) }},
			})
			if i.Account == "" || i.Subject == "" {
				v.problem("an import names an account and a subject")
			}
		}
	}
	v.block([]field{
		{"stream", kind(exports.Stream)},
		{"service", kind(exports.Service)},
		{"to", func(v value) { v.text(&i.To) }},
		{"prefix", func(v value) { v.text(&prefix) }},
		{"share", func(v value) { v.boolean(&i.Share) }},
		{"allow_trace", func(v value) { v.boolean(&i.AllowTrace) }},
	})
	switch {
	case kinds != 1:
		v.problem("an import is one stream or one service")
	case i.AllowTrace && i.Kind == exports.Service:
		v.problem("allow_trace applies to stream imports; for a service, set it on the export")
	case prefix == "":
	case i.To != "":
		v.problem("an import has a prefix or another subject, not both")
	case i.Kind == exports.Service:
		v.problem("the import of a service has no prefix; say \"to\"")
	case !subject.ValidLiteral(strings.TrimSuffix(prefix, ".")):
		v.problem("the prefix %q is no literal subject", prefix)
	default:
		i.To = strings.TrimSuffix(prefix, ".") + "." + i.Subject
	}
	return i
}

// takeMappings reads the mappings of an account.
func takeMappings(v value, account string) (all []exports.Mapping) {
	pairs, _ := v.entries("a block of subjects")
	for _, pair := range pairs {
		own := subject.Accounts{Own: account}
		m := exports.Mapping{Subject: own.Expand(pair.key)}
		switch pair.raw.(type) {
		case string:
			m.Destinations = []exports.Destination{{Weight: 100}}
			pair.text(&m.Destinations[0].Subject)
		case []any:
			list, _ := pair.items("a list of destinations")
			for _, item := range list {
				m.Destinations = append(m.Destinations, takeDestination(item))
			}
		default:
			m.Destinations = []exports.Destination{takeDestination(pair)}
		}
		for i := range m.Destinations {
			m.Destinations[i].Subject = own.Expand(m.Destinations[i].Subject)
		}
		pair.noteShared(account, "mappings", len(all))
		all = append(all, m)
	}
	return all
}

// takeDestination reads { destination: SUBJECT, weight: 20%, cluster: NAME }.
func takeDestination(v value) (d exports.Destination) {
	d.Weight = -1
	v.block([]field{
		{"dest destination", func(v value) { v.text(&d.Subject) }},
		{"weight", func(v value) { d.Weight = takePercent(v) }},
		{"cluster", func(v value) { v.text(&d.Cluster) }},
	})
	if d.Weight < 0 {
		v.problem("the weight of destination %q is missing", d.Subject)
	}
	return d
}

// takePercent reads 20 or "20%".
func takePercent(v value) int {
	n := int64(0)
	if text, ok := v.raw.(string); ok {
		for _, digit := range strings.TrimSuffix(text, "%") {
			if n = n*10 + int64(digit-'0'); digit < '0' || digit > '9' || n > 100 {
				v.problem("%q is %q, which is not within 0%% and 100%%", v.key, text)
				return 0
			}
		}
		return int(n)
	}
	v.integer64(&n, 0, 100)
	return int(n)
}

// takeTrace reads a subject, or { dest: SUBJECT, sampling: PERCENT }.
func takeTrace(v value) msgtrace.Sampling {
	s := msgtrace.Sampling{Percent: 100}
	if _, plain := v.raw.(string); plain {
		v.text(&s.Dest)
	} else {
		v.block([]field{
			{"dest", func(v value) { v.text(&s.Dest) }},
			{"sampling", func(v value) { s.Percent = takePercent(v) }},
		})
	}
	if !subject.ValidLiteral(s.Dest) || s.Percent == 0 {
		v.problem("%q needs a destination without wildcards and a sampling of 1 to 100 percent", v.key)
	}
	return s
}
