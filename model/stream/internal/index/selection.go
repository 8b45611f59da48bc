package index

import (
	"math"

	"weir/model/seqset"
	"weir/model/subject"
)

// Selection adds to a set, in steps, the messages of the subjects that match any of several patterns. Its cost is bounded by the number of
// subjects and messages, however many patterns there are.
//
// The index may change between the steps. The caller adds the matches that are stored after the start, and takes out what is removed.
type Selection struct {
	index      *Index
	into       *seqset.Set
	generation uint64
	// upTo is the last sequence at the start. Later messages may have a subject that took over the ID of a selected one.
	upTo uint64
	scan *subject.Scan // nil once all subjects have been visited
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
)

// NewSelection starts a selection.
func (x *Index) NewSelection(patterns []string, into *seqset.Set) *Selection {
	return &Selection{index: x, into: into, generation: x.generation, upTo: x.last, scan: subject.NewScan(patterns)}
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
	return s.visitSubjects(&budget) && s.chunks.Drain(&budget, s.search)
}

// visitSubjects takes the listed messages of the subjects, and notes their tallies.
func (s *Selection) visitSubjects(budget *int) (done bool) {
	if s.scan != nil && s.index.Subjects.Step(s.scan, budget, func(_ string, m *Messages) bool {
		s.into.Unite(&m.listed)
		if m.tallied != nil {
			s.note(m.tallied)
			*budget -= len(m.tallied.tallies) / talliesPerVisit
		}
		return true
	}) {
		s.scan = nil
	}
	return s.scan == nil
}

// note records the chunks in which a subject has tallies. Each is searched once for all subjects.
func (s *Selection) note(t *tallied) {
	if s.wanted == nil {
		s.wanted = make(map[uint64]*wanted)
	}
	for _, tally := range t.tallies {
		w := s.wanted[tally.chunk()]
		if w == nil {
			w = new(wanted)
			s.wanted[tally.chunk()] = w
			s.chunks.Add(tally.chunk())
		}
		w.ids = append(w.ids, t.id)
		w.messages += int(tally.count)
	}
}

func (s *Selection) search(chunk uint64) (cost int) {
	w, first := s.wanted[chunk], chunk*chunkSeqs
	last := min(first+chunkSeqs-1, s.upTo)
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
