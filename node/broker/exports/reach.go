package exports

import (
	"bytes"
	"slices"

	"weir/model/subject"
	"weir/node/broker/subs"
)

// reach tells what else the sender of a message could have published in an account that its message has entered.
type reach struct {
	services *Services
	// via has the accounts that the message has left, beginning with that of the sender. It is empty in the sender's own account.
	via     []*subs.Table
	account *subs.Table
	// sender is nil if only the imports restrict it.
	sender subs.Sender
	// steps counts the imports that a search has followed.
	steps int
}

// currentReach returns the reach of the request that is crossing the last import of the chain.
func (s *Services) currentReach(sender subs.Sender) reach {
	r := reach{services: s, account: s.chain[len(s.chain)-1].Routes, sender: sender}
	for _, v := range s.chain {
		r.via = append(r.via, v.importer)
	}
	return r
}

// covers reports whether the sender can cause messages on a subject of the account, or on all that match a pattern.
func (r *reach) covers(to []byte) bool {
	if len(r.via) == 0 {
		return r.permits(to)
	}
	// A stream import carries only what is published in the exporting account itself.
	if slices.ContainsFunc(r.account.ExportedAs(r.via[0], to), r.permits) {
		return true
	}
	r.steps = 0
	return r.imported(r.via, r.account, to)
}

func (r *reach) permits(to []byte) bool { return r.sender == nil || r.sender.MayPublish(to) }

// imported follows the service imports of the accounts in via backwards, from a subject of an account to the sender.
func (r *reach) imported(via []*subs.Table, account *subs.Table, to []byte) bool {
	if account == r.via[0] && r.permits(to) {
		return true
	}
	for i, passed := range via {
		for _, v := range r.services.imports[passed] {
			if v.Routes != account {
				continue
			}
			for _, sent := range append(v.Mappings.sourcesOf(to), to) {
				isImported := subject.Subset(sent, v.names.There())
				if isImported && r.spend() && r.imported(via[:i], v.importer, v.names.AppendHere(nil, sent)) {
					return true
				}
			}
		}
	}
	return false
}

// spend counts a step of a search, and reports whether that is within the bound. The step is also work of the sender's account.
func (r *reach) spend() bool {
	r.via[0].Charge(1)
	r.steps++
	return r.steps <= CrossingsMax
}

// sourcesOf returns subjects that the mappings can turn into a subject, or patterns that they can turn into all of a pattern. It finds at
// most one for each destination. The receiver may be nil.
func (m *Mappings) sourcesOf(to []byte) (sources [][]byte) {
	if m == nil {
		return nil
	}
	isWanted := func(mapped []byte) bool { return bytes.Equal(mapped, to) }
	for i, mapping := range m.list {
		for _, s := range mapping.destinations {
			if s.to == nil || !subject.Subset(to, s.pattern) {
				continue
			}
			// A function such as partition may give another subject, and a more specific mapping may take the source.
			source := s.to.GuessSource(to)
			produces := slices.ContainsFunc(m.Destinations(source), isWanted)
			if subject.HasWildcard(to) {
				// A pattern cannot be tried out like a subject.
				produces = s.to.OnlyRenames() && !m.takenBefore(i, source)
			}
			if produces {
				sources = append(sources, source)
			}
		}
	}
	return sources
}

// takenBefore reports whether a mapping that precedes the one at an index takes any subject of a pattern.
func (m *Mappings) takenBefore(index int, pattern []byte) bool {
	return slices.ContainsFunc(m.list[:index], func(earlier mapping) bool { return subject.Overlaps(pattern, earlier.pattern) })
}
