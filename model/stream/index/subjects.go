package index

import (
	"math"

	"weir/model/seqset"
	"weir/model/subject"
	"weir/spec/assert"
)

// subjectChunk is the number of subject IDs in one chunk of the table, and in one subject section.
const subjectChunk = 1024

// NoSubject is the ID that Find returns for an unknown subject.
const NoSubject = ^uint32(0)

// subjectRow is a subject and its messages. Both are empty if the ID is free.
type subjectRow struct {
	text string
	seqs seqset.Set
}

// Subjects assigns an ID to each subject that has messages, and holds the sequences of these messages. A new subject gets the
// lowest free ID, so future IDs depend only on the current state and not on its history.
//
// Callers must not modify the sets that they are given, or keep them while messages are added.
type Subjects struct {
	index subject.Tree[uint32]
	// The row of an ID is chunks[id/subjectChunk][id%subjectChunk]. The first chunk grows as needed, because most streams have
	// few subjects.
	chunks [][]subjectRow
	// free holds the unused IDs below next.
	free seqset.Set
	// next is the lowest ID that has never been used.
	next uint32
	// recent caches the last lookup, as publishers often repeat a subject.
	recent uint32
}

func newSubjects() Subjects {
	return Subjects{recent: NoSubject}
}

func (t *Subjects) row(id uint32) *subjectRow {
	return &t.chunks[id/subjectChunk][id%subjectChunk]
}

// Len returns the number of subjects.
func (t *Subjects) Len() int { return int(uint64(t.next) - t.free.Len()) }

// Find returns the ID of a subject, or NoSubject.
func (t *Subjects) Find(text []byte) uint32 {
	if t.recent != NoSubject && t.row(t.recent).text == string(text) {
		return t.recent
	}
	id := t.index.Get(text)
	if id == nil {
		return NoSubject
	}
	t.recent = *id
	return *id
}

// Text returns the subject with an ID.
func (t *Subjects) Text(id uint32) string { return t.row(id).text }

// Seqs returns the messages of the subject with an ID.
func (t *Subjects) Seqs(id uint32) *seqset.Set { return &t.row(id).seqs }

// Last returns the last message with exactly this subject, or 0 if there is none.
func (t *Subjects) Last(text []byte) (last uint64) {
	if id := t.Find(text); id != NoSubject {
		last, _ = t.Seqs(id).Last()
	}
	return last
}

// Visitor is called with a subject and its messages. It returns false to stop the iteration.
type Visitor = func(text string, seqs *seqset.Set) bool

// All visits every subject in the order of IDs.
func (t *Subjects) All(visit Visitor) {
	for _, chunk := range t.chunks {
		for i := range chunk {
			if row := &chunk[i]; row.text != "" && !visit(row.text, &row.seqs) {
				return
			}
		}
	}
}

// Match visits the subjects that match a pattern in byte order. An invalid pattern is treated as a literal.
func (t *Subjects) Match(pattern string, visit Visitor) {
	if !subject.Valid(pattern) || !subject.HasWildcard(pattern) {
		if id := t.Find([]byte(pattern)); id != NoSubject {
			visit(t.Text(id), t.Seqs(id))
		}
		return
	}
	t.index.Query([]byte(pattern), func(_ []byte, id *uint32) bool { return visit(t.Text(*id), t.Seqs(*id)) })
}

// Step continues a scan until the budget is spent, and reports whether the scan is complete.
func (t *Subjects) Step(scan *subject.Scan, budget *int, visit Visitor) bool {
	return t.index.Step(scan, budget, func(_ []byte, id *uint32) bool { return visit(t.Text(*id), t.Seqs(*id)) })
}

// MatchAny visits the messages of each subject that matches any of the patterns, possibly more than once. Its cost is bounded by the
// number of subjects, however many patterns there are.
func (t *Subjects) MatchAny(patterns []string, visit func(seqs *seqset.Set)) {
	unbounded := math.MaxInt
	t.index.Step(subject.NewScan(patterns), &unbounded, func(_ []byte, id *uint32) bool {
		visit(t.Seqs(*id))
		return true
	})
}

// create assigns an ID to a new subject. The caller must add a sequence to it.
func (t *Subjects) create(text []byte) uint32 {
	id := t.next
	if low, ok := t.free.First(); ok {
		id = uint32(low)
		t.free.Remove(low)
	} else {
		t.next++
		assert.True(t.next < NoSubject, "subjects < 2^32-1", uint64(t.next))
	}
	t.place(id, string(text))
	t.recent = id
	return id
}

// place inserts a subject under a given free ID.
func (t *Subjects) place(id uint32, text string) {
	if len(t.chunks) == 0 {
		t.chunks = append(t.chunks, nil)
	}
	if missing := int(min(id+1, subjectChunk)) - len(t.chunks[0]); missing > 0 {
		t.chunks[0] = append(t.chunks[0], make([]subjectRow, missing)...)
	}
	for int(id/subjectChunk) >= len(t.chunks) {
		t.chunks = append(t.chunks, make([]subjectRow, subjectChunk))
	}
	row := t.row(id)
	assert.True(row.text == "", "id of a new subject is free", uint64(id))
	row.text = text
	t.index.Put([]byte(text), id)
}

// remove frees the ID of a subject that has no messages left.
func (t *Subjects) remove(id uint32) {
	row := t.row(id)
	assert.True(row.seqs.Len() == 0, "removed subject has no messages", uint64(id))
	t.index.Delete([]byte(row.text))
	*row = subjectRow{}
	t.free.Add(uint64(id))
	if t.recent == id {
		t.recent = NoSubject
	}
}

// taken reports whether an ID is in use.
func (t *Subjects) taken(id uint32) bool {
	chunk := int(id / subjectChunk)
	return chunk < len(t.chunks) && int(id%subjectChunk) < len(t.chunks[chunk]) && t.row(id).text != ""
}

// used reports whether any ID of a chunk is in use.
func (t *Subjects) used(chunk uint64) bool {
	lo := chunk * subjectChunk
	hi := min(lo+subjectChunk, uint64(t.next))
	return lo < hi && t.free.CountRange(lo, hi-1) < hi-lo
}
