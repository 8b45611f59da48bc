package volumes

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/disk/checkpoint"
	"weir/model/fields"
)

// A leader must be able to tell whether its log has gone on from an entry of another replica, long after it has compacted that part of the
// log. It is enough to know where each term began, because a term has one leader, which only appends (Raft thesis, section 3.5).
//
// But servers on old volumes may elect a second leader for a term that they have forgotten. The time in the log tells the two apart, as
// they have led at different times. So each term has up to two starts: its first entry, and its first entry with a time of its own.

// startsMax bounds the starts that a replica remembers. Of an entry before them, nothing is known.
const startsMax = 64

// Entry identifies an entry of a stream's log. Time is the time of the stream after that entry, in Unix nanoseconds.
type Entry struct {
	Term, Index uint64
	Time        int64
}

func (e Entry) append(dst []byte) []byte {
	return binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(dst, e.Term), e.Index), e.Time)
}

func readEntry(r *fields.Reader) Entry {
	return Entry{Term: r.Uvarint(), Index: r.Uvarint(), Time: r.Varint()}
}

// Terms is an outline of the entries that a replica has applied. The zero value knows none.
//
// For example, let entry 10 be the empty one with which term 3 began at the time 500, and let the entries 11 to 19 be publishes at the times
// 700 to 900. The starts are then {3, 10, 500} and {3, 11, 700}, and last is {3, 19, 900}. They contain {3, 15, 800}. They do not contain
// {3, 15, 600}, which another leader of term 3 must have written.
type Terms struct {
	starts []Entry // ascending by index; the entries from one start to the next are of one term
	last   Entry   // starts[len(starts)-1].Index <= last.Index
}

// Note records an entry that has been applied. After a gap, the earlier entries are forgotten.
func (t *Terms) Note(e Entry) {
	if e.Index != t.last.Index+1 {
		t.starts = t.starts[:0]
	}
	n := len(t.starts)
	if n == 0 || e.Term != t.last.Term || e.Time != t.last.Time && t.opensTerm(n-1) {
		t.starts = append(t.starts, e)
	}
	if len(t.starts) > startsMax {
		t.starts = slices.Delete(t.starts, 0, 2)
	}
	t.last = e
}

// opensTerm reports whether a start is the first of its term. The time stands still from there to the next start.
func (t *Terms) opensTerm(i int) bool { return i == 0 || t.starts[i-1].Term != t.starts[i].Term }

// Contains reports whether an entry is known to be among the applied ones.
func (t *Terms) Contains(e Entry) bool {
	if e.Index > t.last.Index {
		return false
	}
	latest := t.last.Time
	for i, start := range slices.Backward(t.starts) {
		if start.Index > e.Index {
			latest = start.Time
			continue
		}
		if t.opensTerm(i) {
			latest = start.Time
		}
		return e.Term == start.Term && start.Time <= e.Time && e.Time <= latest
	}
	return false
}

// Append appends the section of a checkpoint: the last entry and then the starts, each as its term, index and time in varints.
func (t *Terms) Append(dst []byte) []byte {
	dst = t.last.append(dst)
	for _, start := range t.starts {
		dst = start.append(dst)
	}
	return dst
}

// RestoreTerms returns the terms of a checkpoint that ends with the given entry. section may be nil. It may also be that of an earlier
// checkpoint, since only a clustered server renews it, and is then ignored. The error wraps checkpoint.ErrCorrupt.
func RestoreTerms(section []byte, last Entry) (t Terms, err error) {
	if r := fields.NewReader(section); r.Len() > 0 {
		t.last = readEntry(&r)
		for r.Len() > 0 && !r.Failed() {
			t.starts = append(t.starts, readEntry(&r))
		}
		if r.Failed() {
			return Terms{}, fmt.Errorf("the terms of the log: %w", checkpoint.ErrCorrupt)
		}
	}
	if t.last != last {
		t = Terms{starts: []Entry{last}, last: last}
	}
	return t, nil
}
