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

// subjectRow is a subject and its messages. Both are empty if the ID is free, unless the row is stale.
type subjectRow struct {
	text string
	seqs Messages
}

// Subjects assigns an ID to each subject that has messages, and holds the sequences of these messages. A new subject gets the
// lowest free ID, so future IDs depend only on the current state and not on its history.
//
// Callers must not keep the sets that they are given while messages are added.
type Subjects struct {
	index subject.Tree
	// The row of an ID is chunks[id/subjectChunk][id%subjectChunk]. The first chunk grows as needed, because most streams have
	// few subjects.
	chunks [][]subjectRow
	// free holds the unused IDs below next.
	free seqset.Set
	// next is the lowest ID that has never been used.
	next uint32
	// recent caches the last lookup, as publishers often repeat a subject.
	recent uint32
	// hints spares most other lookups the search of index.
	hints subjectHints
	// stale holds the IDs whose rows lag behind a bulk removal. If such an ID is free, its row and its entry in index are garbage.
	// Otherwise its row may still list sequences of removed; its tallies are exact.
	stale, removed seqset.Set
	// unindexed holds the stale IDs whose entries reindex has dropped.
	unindexed seqset.Set
	visits    uint64
	// examined counts the entries of index that searches have compared with a pattern.
	examined uint64
}

func newSubjects() Subjects {
	return Subjects{recent: NoSubject}
}

func (t *Subjects) row(id uint32) *subjectRow {
	t.visits++
	return &t.chunks[id/subjectChunk][id%subjectChunk]
}

// Visits counts the accesses to subjects since the index was last cleared. It measures work independently of the machine's speed.
func (t *Subjects) Visits() uint64 { return t.visits }

// current is like row, but brings a stale row up to date.
func (t *Subjects) current(id uint32) *subjectRow {
	if t.stale.Len() > 0 && t.stale.Remove(uint64(id)) {
		t.refresh(id)
	}
	return t.row(id)
}

// ended reports whether the subject in a non-empty row has been removed.
func (t *Subjects) ended(id uint32) bool { return t.stale.Len() > 0 && t.free.Contains(uint64(id)) }

// Len returns the number of subjects.
func (t *Subjects) Len() int { return int(uint64(t.next) - t.free.Len()) }

// Intern returns text as a string, which is the stored one if Find knows the subject.
func (t *Subjects) Intern(text []byte) string {
	if id := t.Find(text); id != NoSubject {
		return t.row(id).text
	}
	return string(text)
}

// Find returns the ID of a subject, or NoSubject.
func (t *Subjects) Find(text []byte) uint32 {
	if t.recent != NoSubject && t.row(t.recent).text == string(text) {
		return t.recent
	}

	slot := t.hints.slot(text, t.next)
	if id, hinted := slot.get(); hinted && t.owns(id, text) {
		t.recent = id
		return id
	}

	id := t.index.Get(text)
	if id == nil || t.ended(*id) {
		return NoSubject
	}
	slot.set(*id)
	t.recent = *id
	return *id
}

// owns reports whether an ID below next is that of a subject. It counts no visit, so that the measure of work does not depend on hints.
func (t *Subjects) owns(id uint32, text []byte) bool {
	return len(text) > 0 && t.chunks[id/subjectChunk][id%subjectChunk].text == string(text) && !t.ended(id)
}

// FindString is Find for a string. To convert a long one allocates, which a repeat of the last lookup is spared.
func (t *Subjects) FindString(text string) uint32 {
	if t.recent != NoSubject && t.Text(t.recent) == text {
		return t.recent
	}
	return t.Find([]byte(text))
}

// Text returns the subject with an ID.
func (t *Subjects) Text(id uint32) string { return t.row(id).text }

// Seqs returns the messages of the subject with an ID.
func (t *Subjects) Seqs(id uint32) *Messages { return &t.current(id).seqs }

// Last returns the last message with exactly this subject, or 0 if there is none.
func (t *Subjects) Last(text []byte) (last uint64) {
	if id := t.Find(text); id != NoSubject {
		last, _ = t.Seqs(id).Last()
	}
	return last
}

// Visitor is called with a subject and its messages. It returns false to stop the iteration.
type Visitor = func(text string, seqs *Messages) bool

// All visits every subject in the order of IDs.
func (t *Subjects) All(visit Visitor) {
	ids := t.IDs()
	for id, ok := ids.First(); ok && visit(t.Text(uint32(id)), t.Seqs(uint32(id))); {
		id, ok = ids.Next(id + 1)
	}
}

// IDs returns a new set of the IDs in use.
func (t *Subjects) IDs() (ids seqset.Set) {
	if t.next > 0 {
		ids.AddRange(0, uint64(t.next-1))
		ids.Subtract(&t.free)
	}
	return ids
}

// Match visits the subjects that match a pattern in byte order. An invalid pattern is treated as a literal.
func (t *Subjects) Match(pattern string, visit Visitor) {
	if !subject.Valid(pattern) || !subject.HasWildcard(pattern) {
		if id := t.Find([]byte(pattern)); id != NoSubject {
			visit(t.Text(id), t.Seqs(id))
		}
		return
	}
	t.query(pattern, math.MaxInt, func(_ []byte, id *uint32) bool { return t.ended(*id) || visit(t.Text(*id), t.Seqs(*id)) })
}

// query is subject.Tree.QueryWithin, and counts its work.
func (t *Subjects) query(pattern string, budget int, visit func(text []byte, id *uint32) bool) (complete bool) {
	left := budget
	_, complete = t.index.QueryWithin([]byte(pattern), &left, visit)
	t.examined += uint64(budget - left)
	return complete
}

// From returns the first subject in byte order that is not less than from, or "".
func (t *Subjects) From(from string) (first string) {
	t.index.QueryFrom([]byte(">"), []byte(from), func(_ []byte, id *uint32) bool {
		if !t.ended(*id) {
			first = t.Text(*id)
		}
		return first == ""
	})
	return first
}

// Step continues a scan until the budget is spent, and reports whether the scan is complete.
func (t *Subjects) Step(scan *subject.Scan, budget *int, visit Visitor) bool {
	before := *budget
	done := t.index.Step(scan, budget, func(_ []byte, id *uint32) bool { return t.ended(*id) || visit(t.Text(*id), t.Seqs(*id)) })
	t.examined += uint64(before - *budget)
	return done
}

// create assigns an ID to a new subject. The caller must add a sequence to it.
func (t *Subjects) create(text []byte) uint32 {
	if t.stale.Len() > 0 {
		if old := t.index.Get(text); old != nil {
			t.current(*old) // releases the removed subject of the same name
		}
	}
	id := t.next
	if low, ok := t.free.First(); ok {
		id = uint32(low)
		t.current(id) // releases the previous owner of the ID, if it is still there
		t.free.Remove(low)
	} else {
		t.next++
		assert.True(t.next < NoSubject, "subjects < 2^32-1", uint64(t.next))
	}
	t.place(id, string(text))
	t.index.Put(text, id)
	t.recent = id
	return id
}

// place fills the row of a free ID. It does not add the subject to index.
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
}

// remove frees the ID of a subject that has no messages left. If lazily is set, its row becomes stale.
func (t *Subjects) remove(id uint32, lazily bool) {
	row := t.row(id)
	assert.True(row.seqs.Len() == 0, "removed subject has no messages", uint64(id))
	if lazily {
		t.stale.Add(uint64(id))
	} else {
		t.index.Delete([]byte(row.text))
		*row = subjectRow{}
	}
	t.free.Add(uint64(id))
	if t.recent == id {
		t.recent = NoSubject
	}
}

// removeAll frees the IDs of the subjects that a removal empties, and marks all affected rows as stale.
func (t *Subjects) removeAll(r *removal) {
	if t.stale.Len() == 0 {
		t.removed.Clear()
	}
	t.removed.Unite(&r.gone)
	t.stale.Unite(&r.shrunk)
	t.stale.Unite(&r.emptied)
	t.free.Unite(&r.emptied)
	t.recent = NoSubject
}

// reindex replaces the tree with one that has no garbage.
func (t *Subjects) reindex() {
	ids := t.IDs()
	t.unindexed = t.stale.Clone()
	t.unindexed.Subtract(&ids)
	distinct := t.buildIndex()
	assert.True(distinct, "a subject has one ID")
}

// buildIndex replaces the tree with one of the IDs in use, and reports whether their subjects are distinct.
func (t *Subjects) buildIndex() (distinct bool) {
	ids := make([]uint32, 0, t.Len())
	used := t.IDs()
	used.Ranges(func(first, last uint64) bool {
		for id := first; id <= last; id++ {
			ids = append(ids, uint32(id))
		}
		return true
	})
	t.index, distinct = subject.BuildTree(ids, t.Text)
	return distinct
}

// refresh updates a stale row.
func (t *Subjects) refresh(id uint32) (cost int) {
	row := t.row(id)
	cost = SetCost(row.seqs.listed.Len())
	if !t.free.Contains(uint64(id)) {
		row.seqs.listed.Subtract(&t.removed)
		assert.True(row.seqs.Len() > 0, "a subject that outlives a removal has messages", uint64(id))
		return cost
	}
	// After reindex, an entry with this text belongs to a newer subject.
	if !t.unindexed.Remove(uint64(id)) {
		t.index.Delete([]byte(row.text))
	}
	*row = subjectRow{}
	return cost
}

// reclaim refreshes stale rows until the budget is spent.
func (t *Subjects) reclaim(budget *int) {
	if t.stale.Drain(budget, func(id uint64) int { return t.refresh(uint32(id)) }) {
		t.removed.Clear()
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
