// Package query answers read-only questions about the messages of a stream. Searches whose cost depends on the size of the stream
// run in bounded steps, so that the server stays responsive.
package query

import (
	"math"

	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// Reader gives read-only access to a message index.
type Reader struct{ index *index.Index }

// NewReader returns a reader of x.
func NewReader(x *index.Index) Reader { return Reader{x} }

// Get describes the message at seq and reports whether it exists.
func (r Reader) Get(seq uint64) (index.Meta, bool) { return r.index.Get(seq) }

// Live returns a copy of the sequences that hold a message.
func (r Reader) Live() seqset.Set { return r.index.Live().Clone() }

// SeqAtTime returns the first message stored at or after a time, or the sequence after the last one if there is none.
func (r Reader) SeqAtTime(unixNanos int64) uint64 { return r.index.SeqAtTime(unixNanos) }

// Fresh reports whether the stream has never held a message or moved its first sequence.
func (r Reader) Fresh() bool { return r.index.First() == 0 && r.index.Last() == 0 }

// Bytes returns the accounted size of all messages.
func (r Reader) Bytes() uint64 { return r.index.Bytes() }

// Size returns how much a message with a subject, header and payload of these lengths adds to Bytes.
func (r Reader) Size(subject, header, payload int) uint64 {
	return r.index.Accounted(subject, index.SizeOf(header, payload))
}

// Behind returns the number of messages after seq.
func (r Reader) Behind(seq uint64) uint64 {
	if seq >= r.index.Last() {
		return 0
	}
	return r.index.Live().CountRange(seq+1, r.index.Last())
}

// CountFrom returns the number of messages at or after seq that match a pattern. Its cost is proportional to the number of matching
// subjects.
func (r Reader) CountFrom(pattern string, seq uint64) uint64 {
	if r.index.Scope.SelectsAll(pattern) {
		return r.index.Live().CountRange(seq, r.index.Last())
	}
	return r.index.CountFrom(pattern, seq)
}

// Deleted returns, in ascending order, up to limit sequences between the first and the last that hold no message.
func (r Reader) Deleted(limit int) []uint64 {
	var deleted []uint64
	next := r.index.First()
	gap := func(end uint64) bool {
		for ; next < end && len(deleted) < limit; next++ {
			deleted = append(deleted, next)
		}
		return len(deleted) < limit
	}
	if r.index.Len() == 0 {
		return nil
	}
	more := true
	r.index.Live().Ranges(func(first, last uint64) bool {
		more = gap(first)
		next = last + 1
		return more
	})
	if more {
		gap(r.index.Last() + 1)
	}
	return deleted
}

// SubjectCounts returns a page of the subjects that match a filter, in byte order with their message counts, and the total number of
// matches. It visits every match, unless the filter selects the whole stream: then it stops at the end of the page.
func (r Reader) SubjectCounts(filter string, offset, limit int) (counts []jsapi.SubjectCount, total int) {
	c := r.BeginCensus(filter, offset, limit)
	c.Step(math.MaxInt)
	return c.Page, c.Total()
}

// HoldsOnly reports whether these are the stream's configured subjects, and every message is known to match them.
func (r Reader) HoldsOnly(subjects []string) bool { return r.index.Scope.HoldsOnly(subjects) }

// ScanSubjects continues a scan of the subjects that have messages, as subject.Tree.Step does.
func (r Reader) ScanSubjects(scan *subject.Scan, budget *int, visit func(text string) bool) (done bool) {
	return r.index.Subjects.Step(scan, budget, func(text string, _ *index.Messages) bool { return visit(text) })
}

// SubjectAfter returns the subject and the sequence of the first message after seq. Without one it returns "" and the last sequence.
func (r Reader) SubjectAfter(seq uint64) (text string, at uint64) {
	if seq < r.index.Last() {
		if at, ok := r.index.Live().Next(seq + 1); ok {
			return r.index.Subject(at), at
		}
	}
	return "", r.index.Last()
}

// SubjectFrom returns the first subject in byte order that has a message and is not less than from, or "".
func (r Reader) SubjectFrom(from string) string { return r.index.Subjects.From(from) }

// BeginCensus starts SubjectCounts in steps; see index.Census.
func (r Reader) BeginCensus(filter string, offset, limit int) *index.Census {
	return r.index.BeginCensus(filter, offset, limit)
}

// Scan visits, in ascending order, the messages at or after seq that match one of the patterns, or all messages if there are none.
// It examines at most limit messages and stops when visit returns false. It returns the sequence up to which visit has accepted every
// matching message.
func (r Reader) Scan(patterns *subject.Patterns, seq uint64, limit int, visit func(index.Meta) bool) (through uint64) {
	var text []byte
	for range limit {
		next, ok := r.index.Live().Next(seq)
		if !ok {
			return max(r.index.Last(), seq-1)
		}
		meta, _ := r.index.Get(next)
		text = append(text[:0], meta.Subject...)
		if (patterns.Len() == 0 || patterns.Matches(text)) && !visit(meta) {
			return next - 1
		}
		seq = next + 1
	}
	return seq - 1
}

// Search continues s for about budget messages and subjects, and reports whether it is complete. All steps of a search must read the
// same stream.
func (r Reader) Search(s *Search, budget int) bool { return s.step(r.index, budget) }

// Intern returns a subject as a string. It allocates only if no message has that subject.
func (r Reader) Intern(subject []byte) string { return r.index.Subjects.Intern(subject) }

// SearchLast is like Search for a LastSearch.
func (r Reader) SearchLast(s *LastSearch, budget int) bool { return s.step(r.index, budget) }

// LastBySubject returns the last message that matches a pattern. It runs a whole Search.
func (r Reader) LastBySubject(pattern string) (index.Meta, bool) {
	s := NewestOf(pattern)
	s.step(r.index, math.MaxInt)
	return r.index.Get(s.best)
}

// NextBySubject returns the first message at or after seq that matches a pattern. It runs a whole Search.
func (r Reader) NextBySubject(pattern string, seq uint64) (index.Meta, bool) {
	s := FirstOf(pattern, seq)
	s.step(r.index, math.MaxInt)
	return r.index.Get(s.best)
}

// MultiLast runs a whole LastSearch and returns its result.
func (r Reader) MultiLast(patterns []string, upTo uint64, limit int) (seqs []uint64, ok bool) {
	s := NewLastSearch(patterns, upTo, limit)
	for !s.step(r.index, 1<<30) {
	}
	return s.Result()
}
