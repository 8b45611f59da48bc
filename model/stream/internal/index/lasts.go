package index

import (
	"weir/model/seqset"
	"weir/model/subject"
)

// Lasts finds, in steps, the last message of each subject that a list of filters selects. The index must not change between the steps.
type Lasts struct {
	// Except, if set before the first step, has the subjects to leave out. The selected messages must lack them too.
	Except *subject.Patterns

	index *Index
	// scan, if not nil, is the rest of a search by subject. It collects the candidates.
	scan       *subject.Scan
	candidates *seqset.Set
	// The candidates are read downwards from at, and seqs is filled from its end down to seqs[free]. seen has a bit for each subject ID.
	at   uint64
	seen []uint64
	seqs []uint64
	free int
	run  int // number of sequences from at downwards that are known to be candidates
}

// rowsPerSubject is how many rows are read in the time that it takes to visit a subject.
const rowsPerSubject = 16

// NewLasts starts a search. selected holds the messages that the filters select; no filter selects all. A single literal filter needs none.
func (x *Index) NewLasts(filters []string, selected *seqset.Set) *Lasts {
	l := &Lasts{index: x, candidates: selected, at: x.last}
	if len(filters) == 0 {
		filters = []string{">"}
	}
	if len(filters) == 1 && !subject.HasWildcard(filters[0]) || selected.Len() > rowsPerSubject*uint64(x.Subjects.Len()) {
		l.scan, l.candidates = subject.NewScan(filters), new(seqset.Set)
	}
	return l
}

// Step does one slice of the search and reports whether it is complete.
func (l *Lasts) Step(budget int) (done bool) {
	x := l.index
	if l.scan != nil && !x.Subjects.Step(l.scan, &budget, func(text string, seqs *Messages) bool {
		if !excepts(l.Except, text) {
			last, _ := seqs.Last()
			l.candidates.Add(last)
		}
		return true
	}) {
		return false
	}
	if l.scan = nil; l.seqs == nil {
		l.free = int(min(l.candidates.Len(), uint64(x.Subjects.Len())))
		if l.seqs = make([]uint64, l.free); l.free > 1 {
			l.seen = make([]uint64, x.Subjects.next/64+1)
		}
	}
	for rows := 0; rows/rowsPerSubject <= budget; rows++ {
		seq, ok := l.next()
		if !ok || l.free == 0 {
			return true
		}
		x.effort += uint64(rows % 2) // a row is read in about half a unit
		if l.at = seq - 1; l.seen != nil {
			id := x.SubjectID(seq)
			if l.seen[id/64]&(1<<(id%64)) != 0 {
				continue
			}
			l.seen[id/64] |= 1 << (id % 64)
		}
		l.free--
		l.seqs[l.free] = seq
	}
	return false
}

// next returns the highest candidate at or below l.at. It avoids a lookup for each message of a full page.
func (l *Lasts) next() (seq uint64, ok bool) {
	if l.at%pageRows == pageRows-1 && l.candidates.CountRange(l.at-(pageRows-1), l.at) == pageRows {
		l.run = pageRows
	}
	if l.run > 0 {
		l.run--
		return l.at, true
	}
	return l.candidates.Prev(l.at)
}

// Seqs returns the result of a complete search in ascending order. The caller takes ownership.
func (l *Lasts) Seqs() []uint64 { return l.seqs[l.free:] }
