package index

import (
	"math"
	"slices"
	"sort"

	"weir/model/seqset"
	"weir/model/subject"
)

// Selection adds to a set, in steps, the messages of the subjects that match any of several patterns. Its cost is bounded by the number of
// subjects and messages, however many patterns there are.
//
// The index may change between the steps. The caller adds the matches that are stored after the start, and takes out what is removed.
type Selection struct {
	// Except, if set before the first step, has the subjects to leave out.
	Except *subject.Patterns

	index      *Index
	into       *seqset.Set
	generation uint64
	// from and upTo bound the search. upTo is at most the last sequence at the start: later messages may have a subject that took over the
	// ID of a selected one.
	from, upTo uint64
	patterns   []string
	// allowance is what visits of subjects may still cost. Beyond that it is cheaper to match each message of the range, and byMessage is set.
	allowance int
	byMessage bool
	scan      *subject.Scan // nil once all subjects have been visited
	// chunks are those that have yet to be searched, and wanted says for what.
	chunks seqset.Set
	wanted map[uint64]*wanted
}

// wanted are the selected subjects that have a tally in a chunk, and the sum of these tallies.
type wanted struct {
	ids      []uint32
	messages int
}

// passes estimates the cost of the search, in searches of the chunk for one subject.
func (w *wanted) passes() int { return reachPasses + min(len(w.ids), fewSubjects) }

const (
	// reachPasses is the cost of reaching the rows of a chunk, in searches of them for one subject.
	reachPasses = 2
	// talliesPerVisit is how many tallies are handled in the time that it takes to visit a subject.
	talliesPerVisit = 8
	// searchedPerVisit is how many messages are searched for one subject in that time.
	searchedPerVisit = 1024
	// addsPerPass is how many messages are added to a set in the time that it takes to search a chunk for one subject.
	addsPerPass = 256
	// scanBudgetMin is the smallest budget with which a scan of subjects advances.
	scanBudgetMin = 2
)

// NewSelection starts a selection.
func (x *Index) NewSelection(patterns []string, into *seqset.Set) *Selection {
	return x.NewRangeSelection(patterns, 0, x.last, into)
}

// NewRangeSelection starts a selection of the messages from first to last, whose cost does not depend on those outside. It may add some
// of their matches too.
func (x *Index) NewRangeSelection(patterns []string, first, last uint64, into *seqset.Set) *Selection {
	s := &Selection{index: x, into: into, generation: x.generation, from: first, upTo: min(last, x.last), patterns: patterns, allowance: math.MaxInt}
	if s.from > s.upTo {
		return s
	}

	messages := x.live.CountRange(s.from, s.upTo)
	if messages > 0 {
		s.scan = subject.NewScan(patterns)
	}
	if messages < x.Len() && len(patterns) > 0 {
		s.allowance = int(min(messages*uint64(len(patterns)), math.MaxInt))
	}
	return s
}

// Select returns the messages that match any of the patterns.
func (x *Index) Select(patterns []string) (selected seqset.Set) {
	x.NewSelection(patterns, &selected).Step(math.MaxInt)
	return selected
}

// Step does one slice of the selection, and reports whether it is complete.
func (s *Selection) Step(budget int) (done bool) {
	if s.generation != s.index.generation { // all messages were stored after the start
		return true
	}
	return s.visitSubjects(&budget) && s.chunks.Drain(&budget, s.search) && s.matchMessages(&budget)
}

// visitSubjects takes the listed messages of the subjects, and notes their tallies.
func (s *Selection) visitSubjects(budget *int) (done bool) {
	for s.scan != nil && *budget > 0 {
		if s.allowance < scanBudgetMin {
			s.scan, s.wanted, s.byMessage = nil, nil, true
			s.chunks.Clear()
			break
		}

		granted := min(*budget, s.allowance)
		remaining := granted
		if s.index.Subjects.Step(s.scan, &remaining, func(text string, m *Messages) bool {
			if !excepts(s.Except, text) {
				remaining -= s.take(m)
			}
			return true
		}) {
			s.scan = nil
		}
		*budget -= granted - remaining
		s.allowance -= granted
		if s.allowance > 0 {
			break // the budget has ended the scan
		}
	}
	return s.scan == nil
}

// excepts reports whether a subject matches a set of patterns, which may be nil.
func excepts(except *subject.Patterns, text string) bool {
	return except != nil && except.Matches([]byte(text))
}

// take handles the messages that one subject has in the range.
func (s *Selection) take(m *Messages) (cost int) {
	switch first, _ := m.listed.First(); {
	case first >= s.from:
		s.into.Unite(&m.listed)
	case m.listed.CountRange(s.from, s.upTo) <= addsPerPass:
		for seq, ok := m.listed.Next(s.from); ok && seq <= s.upTo; seq, ok = m.listed.Next(seq + 1) {
			s.into.Add(seq)
		}
	default:
		recent := m.listed.Clone()
		recent.RemoveRange(0, s.from-1)
		s.into.Unite(&recent)
	}
	if m.tallied == nil {
		return 0
	}

	tallies := m.tallied.tallies
	tallies = tallies[sort.Search(len(tallies), func(i int) bool { return tallies[i].last() >= s.from }):]
	tallies = tallies[:sort.Search(len(tallies), func(i int) bool { return tallies[i].first > s.upTo })]
	s.note(m.tallied.id, tallies)
	return len(tallies) / talliesPerVisit
}

// matchMessages goes through the range if byMessage is set.
func (s *Selection) matchMessages(budget *int) (done bool) {
	for ; s.byMessage && *budget > 0; *budget -= len(s.patterns) {
		seq, ok := s.index.live.Next(s.from)
		if !ok || seq > s.upTo {
			return true
		}

		text := s.index.Subject(seq)
		if slices.ContainsFunc(s.patterns, func(pattern string) bool { return subject.Matches(text, pattern) }) && !excepts(s.Except, text) {
			s.into.Add(seq)
		}
		s.from = seq + 1
	}
	return !s.byMessage
}

// note records the chunks in which a subject has tallies. Each is searched once for all subjects.
func (s *Selection) note(id uint32, tallies []tally) {
	if s.wanted == nil {
		s.wanted = make(map[uint64]*wanted)
	}
	for _, tally := range tallies {
		w := s.wanted[tally.chunk()]
		if w == nil {
			w = new(wanted)
			s.wanted[tally.chunk()] = w
			s.chunks.Add(tally.chunk())
		}
		w.ids = append(w.ids, id)
		w.messages += int(tally.count)
	}
}

func (s *Selection) search(chunk uint64) (cost int) {
	w, first := s.wanted[chunk], chunk*chunkSeqs
	last := min(first+chunkSeqs-1, s.upTo)
	first = max(first, s.from)
	delete(s.wanted, chunk)
	s.index.pages.collect(w.ids, first, last, s.into)
	return 1 + w.passes()*int(s.index.live.CountRange(first, last))/searchedPerVisit
}

// Complete completes selections that began after the last change of the index. Many narrow ones share one pass over the rows, so that a
// stream with a consumer for each of its subjects starts in linear time.
func (x *Index) Complete(selections []*Selection) {
	var chunks seqset.Set
	for _, s := range selections {
		s.visitSubjects(new(math.MaxInt))
		chunks.Unite(&s.chunks)
	}
	for chunk, ok := chunks.First(); ok; chunk, ok = chunks.Next(chunk + 1) {
		var narrow []*Selection
		passes := 0
		for _, s := range selections {
			if w := s.wanted[chunk]; w != nil && w.messages <= addsPerPass*w.passes() {
				narrow = append(narrow, s)
				passes += w.passes()
			}
		}
		if passes > 2*fewSubjects {
			x.distribute(chunk, narrow)
		}
	}
	for _, s := range selections {
		s.Step(math.MaxInt)
	}
}

// distribute searches a chunk for several selections.
func (x *Index) distribute(chunk uint64, selections []*Selection) {
	targets := make(map[uint32][]*seqset.Set)
	for _, s := range selections {
		for _, id := range s.wanted[chunk].ids {
			targets[id] = append(targets[id], s.into)
		}
		delete(s.wanted, chunk)
		s.chunks.Remove(chunk)
	}
	x.pages.ascend(chunk*chunkSeqs, chunk*chunkSeqs+chunkSeqs-1, func(g group) bool {
		for bit, id := range g.subjects {
			for _, set := range targets[id] {
				set.Add(g.first + uint64(bit))
			}
		}
		return true
	})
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
