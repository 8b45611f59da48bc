package exports

import (
	"strings"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/subs"
)

// AliasesRequest reports whether the mappings of an account, which may be nil, or its service imports can turn a subject into a request.
// An account that imports the JetStream API of another one under a prefix is the usual example.
func (s *Services) AliasesRequest(account *subs.Table, mappings *Mappings, to []byte) bool {
	search := aliasSearch{services: s}
	return search.published(account, mappings, to)
}

// aliasSearch follows a subject along every path that a message could take.
type aliasSearch struct {
	services  *Services
	crossings int
}

func (a *aliasSearch) published(account *subs.Table, mappings *Mappings, to []byte) bool {
	for _, mapped := range mappings.Destinations(to) {
		if a.routed(account, mapped) {
			return true
		}
	}
	return a.routed(account, to)
}

func (a *aliasSearch) routed(account *subs.Table, to []byte) bool {
	if jsapi.IsRequest(to) {
		return true
	}
	for _, v := range a.services.importsOf(account, to) {
		a.crossings++
		if a.crossings > CrossingsMax {
			return false // mappings can close a cycle, which a message does not follow either
		}
		if a.published(v.Routes, v.Mappings, v.names.AppendThere(nil, to)) {
			return true
		}
	}
	return false
}

// importsOf returns the service imports of an account that take a subject.
func (s *Services) importsOf(account *subs.Table, to []byte) (found []*service) {
	if len(s.imports[account]) == 0 {
		return nil
	}
	for _, sub := range account.Internal(to) {
		if v, isImport := sub.Receiver.(*service); isImport {
			found = append(found, v)
		}
	}
	return found
}

// Destinations returns all subjects among which Append chooses, apart from the unchanged one. The receiver may be nil.
func (m *Mappings) Destinations(literal []byte) (all [][]byte) {
	if m == nil {
		return nil
	}
	for i := range m.list {
		if !subject.Matches(literal, m.list[i].pattern) {
			continue
		}
		for _, s := range m.list[i].destinations {
			if s.to == nil {
				continue
			}
			if to, mapped := s.appendMapped(nil, literal, 0); mapped && len(to) > 0 {
				all = append(all, to)
			}
		}
		break
	}
	return all
}

// Aliases implements subs.Aliases. The result may match too much where a token is computed, as by partition, or where a more specific
// mapping takes some of the subjects.
func (m *Mappings) Aliases(pattern string) (all []string) {
	for i := range m.list {
		for _, s := range m.list[i].destinations {
			if s.to == nil {
				continue
			}
			if produced, overlaps := subject.Intersection(s.pattern, pattern); overlaps {
				all = append(all, s.narrowSource(m.list[i].pattern, produced))
			}
		}
	}
	return all
}

// narrowSource returns the part of a mapping's source that can be turned into produced, which is a subset of s.pattern. For the mapping of
// "a.*.*" to "b.$2.$1", "b.x.*" narrows the source to "a.*.x".
func (s share) narrowSource(source, produced string) string {
	guess := func(mapped string) []string { return strings.Split(string(s.to.GuessSource([]byte(mapped))), ".") }
	tokens, copied, narrow := strings.Split(source, "."), guess(s.pattern), guess(produced)
	for i, token := range tokens {
		switch {
		case copied[i] != token: // only a wildcard that the mapping copies unchanged survives the way back
		case token == ">":
			tokens[i] = strings.Join(narrow[i:], ".")
		default:
			tokens[i] = narrow[i]
		}
	}
	return strings.Join(tokens, ".")
}
