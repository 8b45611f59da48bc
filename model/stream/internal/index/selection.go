package index

import (
	"math"

	"weir/model/seqset"
	"weir/model/subject"
)

// Selection collects, in steps, the messages of the subjects that match any of several patterns. Its cost is bounded by the number of subjects
// and messages, however many patterns there are.
//
// The index may change between the steps. The caller adds the matches that are stored after the start, and takes out what is removed.
type Selection struct {
	index      *Index
	generation uint64
	// upTo is the last sequence at the start. Later messages may have a subject that took over the ID of a selected one.
	upTo uint64
	scan *subject.Scan // nil once all subjects have been visited
	// chunks are those that have yet to be searched, and ids the selected subjects that have a tally in each.
	chunks seqset.Set
	ids    map[uint64][]uint32
}

const (
	// talliesPerVisit is how many tallies are handled in the time that it takes to visit a subject.
	talliesPerVisit = 8
	// searchedPerVisit is how many messages are searched for one subject in that time.
	searchedPerVisit = 1024
)

// NewSelection starts a selection.
func (x *Index) NewSelection(patterns []string) *Selection {
	return &Selection{index: x, generation: x.generation, upTo: x.last, scan: subject.NewScan(patterns)}
}

// Select returns the messages that match any of the patterns.
func (x *Index) Select(patterns []string) (selected seqset.Set) {
	x.NewSelection(patterns).Step(math.MaxInt, &selected)
	return selected
}

// Step adds one slice of the messages to a set, and reports whether the selection is complete.
func (s *Selection) Step(budget int, into *seqset.Set) (done bool) {
	x := s.index
	if s.generation != x.generation { // all messages were stored after the start
		return true
	}
	if s.scan != nil && !x.Subjects.Step(s.scan, &budget, func(_ string, m *Messages) bool {
		into.Unite(&m.listed)
		if m.tallied != nil {
			s.note(m.tallied)
			budget -= len(m.tallied.tallies) / talliesPerVisit
		}
		return true
	}) {
		return false
	}
	s.scan = nil
	return s.chunks.Drain(&budget, func(chunk uint64) (cost int) {
		ids := s.ids[chunk]
		delete(s.ids, chunk)
		first := chunk * chunkSeqs
		last := min(first+chunkSeqs-1, s.upTo)
		x.pages.collect(ids, first, last, into)
		return 1 + min(len(ids), fewSubjects)*int(x.live.CountRange(first, last))/searchedPerVisit
	})
}

// note records the chunks in which a subject has tallies. Each is searched once for all subjects.
func (s *Selection) note(t *tallied) {
	if s.ids == nil {
		s.ids = make(map[uint64][]uint32)
	}
	for i := range t.tallies {
		chunk := t.tallies[i].chunk()
		ids := s.ids[chunk]
		if ids == nil {
			s.chunks.Add(chunk)
		}
		s.ids[chunk] = append(ids, t.id)
	}
}

// CountFrom returns the number of messages at or after seq that match a pattern. It visits each matching subject.
func (x *Index) CountFrom(pattern string, seq uint64) (count uint64) {
	var divided []uint32 // the subjects with a tally on both sides of seq; their chunk is searched once
	chunkEnd := seq | (chunkSeqs - 1)
	x.Subjects.Match(pattern, func(_ string, m *Messages) bool {
		listedFrom := seq
		if m.tallied != nil {
			whole, t := m.tallied.countWhole(seq)
			count += whole
			if t != nil {
				divided = append(divided, m.tallied.id)
				listedFrom = chunkEnd + 1
			}
		}
		count += m.listed.CountRange(listedFrom, x.last)
		return true
	})
	if len(divided) == 0 {
		return count
	}
	var rest seqset.Set
	x.pages.collect(divided, seq, chunkEnd, &rest)
	return count + rest.Len()
}
