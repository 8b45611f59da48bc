package index

import (
	"weir/model/seqset"
	"weir/model/stream/counter"
	"weir/model/stream/digest"
	"weir/model/stream/section"
	"weir/model/stream/timetable"
	"weir/spec/assert"
)

// Remove removes one message. If it was the last of its subject, the subject's ID becomes free.
func (x *Index) Remove(seq uint64) {
	r := x.pages.at(seq)
	subject := x.Subjects.row(r.subject)
	if len(x.censuses) > 0 {
		x.preserve(subject)
	}
	removed := x.live.Remove(seq)
	assert.True(removed, "removed message exists", seq)
	removed = subject.seqs.Remove(seq)
	assert.True(removed, "removed message is known to its subject", seq, uint64(r.subject))
	x.addTotals(x.pages.find(seq/pageRows), -x.Accounted(len(subject.text), r.size), -hashMessage(seq, r, digest.Text(subject.text))-hashTTL(seq, x.pages.ttl(seq)))
	if x.Schedules.Len() > 0 && x.Schedules.SeqOf(r.subject) == seq {
		x.Schedules.Remove(r.subject)
	}
	if x.Counters.Len() > 0 {
		x.Counters.Remove(seq)
	}
	if subject.seqs.Len() == 0 {
		x.Subjects.remove(r.subject)
		x.dirty.Add(section.Subjects | uint64(r.subject/subjectChunk))
	}
	if x.pages.drop(seq) {
		x.dirty.Add(section.Rows | seq/pageRows)
	}
	x.dirty.Add(section.Live | seq/liveChunkSeqs)
	if seq == x.first {
		x.findFirst()
	}
}

func (x *Index) findFirst() {
	next, ok := x.live.Next(x.first)
	if !ok {
		next = x.last + 1
	}
	x.first = next
}

// Clear removes all messages and continues the stream after the sequence last. Its cost is proportional to the number of sections,
// not of messages.
func (x *Index) Clear(last uint64) {
	x.completeCensuses()
	x.dirty.AddAll(x.Sections(nil))
	for i := range x.Subjects.chunks {
		x.dirty.Add(section.Subjects | uint64(i))
	}
	x.live.Clear()
	x.pages, x.Subjects, x.expiries = newPageTable(), newSubjects(), expiryQueue{}
	x.Schedules, x.Counters = timetable.New(x.dirty), counter.NewTable(x.dirty)
	x.bytes, x.sum = 0, 0
	x.first, x.last = last+1, last
}

// Restart continues an empty stream after the sequence last, which may be lower than Last(). It starts a new generation.
func (x *Index) Restart(last uint64) {
	assert.True(x.Len() == 0, "a stream that restarts is empty", x.Len())
	x.Clear(last)
	x.lastTime = 0
	x.generation++
}

// Below returns a new set of the messages with sequences less than bound.
func (x *Index) Below(bound uint64) seqset.Set {
	set := x.live.Clone()
	set.RemoveRange(bound, SeqMax)
	return set
}

// Excess replaces the content of into with the oldest messages that must be removed so that at most msgs messages and bytes bytes
// remain. The index must not be empty.
func (x *Index) Excess(msgs, bytes uint64, into *seqset.Set) {
	const sparsePage = 2 // so few messages are cheaper to visit than to skip
	into.Clear()
	seq, left, leftBytes := x.first, x.live.Len(), x.bytes
	for {
		// A whole page goes if the stream still exceeds a limit just before the page's last message is removed.
		p := x.pages.find(seq / pageRows)
		if p.live <= sparsePage || uint64(p.live) >= left || left-uint64(p.live) < msgs && leftBytes-p.bytes < bytes {
			break
		}
		left, leftBytes = left-uint64(p.live), leftBytes-p.bytes
		seq, _ = x.live.Next((seq/pageRows + 1) * pageRows)
	}
	if seq > x.first {
		*into = x.Below(seq)
	}
	for left > 0 && (left > msgs || leftBytes > bytes) {
		r := x.pages.at(seq)
		left, leftBytes = left-1, leftBytes-x.Accounted(len(x.Subjects.Text(r.subject)), r.size)
		into.Add(seq)
		seq, _ = x.live.Next(seq + 1)
	}
}

// removeEachCost is how many single removals take about as long as subtracting a set from one subject.
const removeEachCost = 16

// RemoveAll has the same outcome as calling Remove for each message in gone.
//
// A purge, a rollup or a lowered limit can remove millions of messages, which would block the server for a second if done one by
// one. RemoveAll drops whole pages instead, and updates the subjects in bulk.
func (x *Index) RemoveAll(gone *seqset.Set) {
	subjects := uint64(x.Subjects.Len())
	left := x.live.Len() - gone.Len()
	subtracts, regroups := subjects*removeEachCost < gone.Len(), 2*left < gone.Len()
	if x.Schedules.Len() > 0 || x.Counters.Len() > 0 || !subtracts && !regroups {
		// Schedules and counters need a visit per message. Otherwise, too few messages go for a bulk update to pay off.
		for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
			x.Remove(seq)
		}
		return
	}
	x.completeCensuses()
	x.live.Subtract(gone)
	assert.True(x.live.Len() == left, "removed messages exist", x.live.Len(), left)
	gone.Ranges(func(first, last uint64) bool {
		for first <= last {
			end := min(last, first/pageRows*pageRows+pageRows-1)
			x.cut(first, end)
			first = end + 1
		}
		return true
	})
	if subtracts {
		x.subtract(gone)
	} else {
		x.regroup()
	}
	x.findFirst()
}

// cut removes the messages [first, last], which all exist and share a page, from that page and from the totals.
func (x *Index) cut(first, last uint64) {
	number := first / pageRows
	x.dirty.Add(section.Live | first/liveChunkSeqs)
	p := x.pages.find(number)
	if last-first+1 == uint64(p.live) {
		x.addTotals(p, -p.bytes, -p.sum)
		x.pages.free(number)
		x.dirty.Add(section.Rows | number)
		return
	}
	for seq := first; seq <= last; seq++ {
		r := p.row(int(seq % pageRows))
		text := x.Subjects.row(r.subject).text
		x.addTotals(p, -x.Accounted(len(text), r.size), -hashMessage(seq, r, digest.Text(text))-hashTTL(seq, x.pages.ttl(seq)))
		p.bits[seq%pageRows/64] &^= 1 << (seq % 64)
	}
	p.live -= int(last - first + 1)
}

// subtract removes sequences from every subject. Its cost is proportional to the number of subjects.
func (x *Index) subtract(gone *seqset.Set) {
	for i, chunk := range x.Subjects.chunks {
		for j := range chunk {
			row := &chunk[j]
			if row.text == "" {
				continue
			}
			if row.seqs.Subtract(gone); row.seqs.Len() == 0 {
				x.Subjects.remove(uint32(i*subjectChunk + j))
				x.dirty.Add(section.Subjects | uint64(i))
			}
		}
	}
}

// regroup rebuilds the subject table from the remaining messages, preserving IDs. Its cost is proportional to their number.
func (x *Index) regroup() {
	before := x.Subjects
	x.Subjects = newSubjects()
	for i := range before.chunks {
		x.dirty.Add(section.Subjects | uint64(i))
	}
	if before.next > 0 {
		x.Subjects.free.AddRange(0, uint64(before.next-1))
	}
	x.Subjects.next = before.next
	for seq, ok := x.live.First(); ok; seq, ok = x.live.Next(seq + 1) {
		id := x.pages.at(seq).subject
		if x.Subjects.free.Remove(uint64(id)) {
			x.Subjects.place(id, before.row(id).text)
		}
		x.Subjects.row(id).seqs.Add(seq)
	}
}
