package subs

import (
	"maps"
	"slices"

	"weir/model/subject"
)

// SharedGroup is a name under which several accounts have a queue group for the same messages of one exporter.
type SharedGroup struct {
	Name string
	// Accounts is sorted, and has at least two entries.
	Accounts []string
}

// groupInterest is what the members of a queue group in one account take from the exporter's table.
type groupInterest struct{ account, pattern string }

// SharedGroups lists the groups that the exporter, whose table this is, and its importers share, sorted by name. It visits the
// members of all their queue groups, and no other subscription.
//
// The members of importers count on any server. Those of the exporter count only on this one, and are left to the search of their
// own server otherwise.
func (t *Table) SharedGroups(exporter string, importers []*Table) (shared []SharedGroup) {
	interests := map[string]map[groupInterest]bool{}
	add := func(group string, interest groupInterest) {
		if interests[group] == nil {
			interests[group] = map[groupInterest]bool{}
		}
		interests[group][interest] = true
	}

	for s := range t.members { // order-free: the result is a set
		if !s.gone() && s.remote == nil {
			add(s.Queue, groupInterest{exporter, s.Pattern})
		}
	}
	for _, importer := range importers {
		for s := range importer.members { // order-free: the result is a set
			if s.gone() {
				continue
			}
			for _, i := range importer.imports.active {
				if i.From != t {
					continue
				}
				if pattern, listens := i.patternThere(s.Pattern); listens {
					add(s.Queue, groupInterest{i.Importer, pattern})
				}
			}
		}
	}

	for _, group := range slices.Sorted(maps.Keys(interests)) {
		if accounts := competing(interests[group]); len(accounts) > 0 {
			shared = append(shared, SharedGroup{Name: group, Accounts: accounts})
		}
	}
	return shared
}

// isMember reports whether the subscription is in a queue group of an application of the table's own account.
func (s *Sub) isMember() bool { return s.Queue != "" && ofClients(s.Queue) && !s.shadow }

// Members returns the number of subscriptions that SharedGroups visits in this table.
func (t *Table) Members() int { return len(t.members) }

// competing returns the accounts that have a subject in common with another account, sorted.
func competing(interests map[groupInterest]bool) []string {
	if len(interests) < 2 {
		return nil
	}
	byPattern := subject.NewSublist[groupInterest]()
	for i := range interests { // order-free: the result is a set
		byPattern.Insert(i.pattern, i)
	}

	accounts := map[string]bool{}
	var overlapping []groupInterest
	for i := range interests { // order-free: the result is a set
		if accounts[i.account] {
			continue
		}
		overlapping, _ = byPattern.AppendOverlapping(overlapping[:0], []byte(i.pattern))
		if slices.ContainsFunc(overlapping, func(other groupInterest) bool { return other.account != i.account }) {
			accounts[i.account] = true
		}
	}
	return slices.Sorted(maps.Keys(accounts))
}
