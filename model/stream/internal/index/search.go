package index

import (
	"math"

	"weir/model/seqset"
)

// subjectSearch finds the messages of one subject in slices, ahead of their removal. The index may change meanwhile.
type subjectSearch struct {
	text string
	// upTo is the last sequence at the start, and at the one from which the tallies have yet to be searched.
	upTo, at uint64
	// found may hold messages that have been removed since.
	found seqset.Set
}

// searchCost estimates the visits that it takes to find the messages of a tally.
func (t *tally) searchCost() int { return 1 + (reachPasses+1)*int(t.span)/searchedPerVisit }

// SearchCost estimates the visits that Clone and Set need for searching rows.
func (m *Messages) SearchCost() (cost int) {
	if m.tallied == nil {
		return 0
	}
	for i := range m.tallied.tallies {
		cost += m.tallied.tallies[i].searchCost()
	}
	return cost
}

// ExpectSubject announces that Expected will be called for a subject. Each call of step does one slice of the search, and reports whether
// none is left. step is nil if there is nothing to search. DropPlan discards the result.
func (x *Index) ExpectSubject(text string) (step func(budget int) (done bool)) {
	id := x.Subjects.Find([]byte(text))
	if id == NoSubject || x.Subjects.Seqs(id).tallied == nil {
		return nil
	}
	x.search = &subjectSearch{text: text, upTo: x.last, found: x.Subjects.Seqs(id).listed.Clone()}
	return x.stepSearch
}

func (x *Index) stepSearch(budget int) (done bool) {
	s := x.search
	if s == nil {
		return true
	}
	id := x.Subjects.Find([]byte(s.text))
	if id == NoSubject || x.Subjects.Seqs(id).tallied == nil {
		return true
	}
	t := x.Subjects.Seqs(id).tallied
	for _, tally := range t.tallies[t.from(s.at):] {
		if budget <= 0 {
			return false
		}
		x.pages.collect([]uint32{id}, tally.first, tally.last(), &s.found)
		s.at = tally.last() + 1
		budget -= tally.searchCost()
	}
	return true
}

// Expected returns the current messages of a subject as a new set, if it is the one that ExpectSubject has announced.
func (x *Index) Expected(text string) (seqs seqset.Set, ok bool) {
	s := x.search
	if s == nil || s.text != text {
		return seqs, false
	}
	id := x.Subjects.Find([]byte(text))
	if id == NoSubject {
		return seqs, true
	}
	x.stepSearch(math.MaxInt)
	m := x.Subjects.Seqs(id)
	seqs = s.found.Clone()
	for seq, ok := m.listed.Next(s.upTo + 1); ok; seq, ok = m.listed.Next(seq + 1) {
		seqs.Add(seq)
	}
	if seqs.Len() > m.Len() {
		removed := seqs.Clone()
		removed.Subtract(&x.live)
		seqs.Subtract(&removed)
	}
	return seqs, true
}
