package index

import (
	"weir/model/seqset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
	"weir/spec/assert"
)

// Remove removes one message and returns its subject. If it was the last of that, the subject's ID becomes free.
func (x *Index) Remove(seq uint64) (text string) { return x.remove(seq, false) }

// remove implements Remove. If lazily is set, it leaves the memory of an emptied subject to Reclaim.
func (x *Index) remove(seq uint64, lazily bool) (text string) {
	p, index := x.pages.locate(seq)
	r := p.row(index)
	subject := x.Subjects.current(r.subject)
	text = subject.text
	if x.plan != nil {
		x.plan.gone.Remove(seq)
		x.plan.invalidate(seq, r.subject)
	}
	if len(x.censuses) > 0 {
		x.preserve(subject)
	}
	removed := x.live.Remove(seq)
	assert.True(removed, "removed message exists", seq)
	subject.seqs.remove(seq)
	x.addTotals(p, -x.Accounted(len(text), r.size), -hashMessage(seq, r, digest.Text(text))-hashTTL(seq, p.ttl(index)))
	if x.Schedules.Len() > 0 && x.Schedules.SeqOf(r.subject) == seq {
		x.Schedules.Remove(r.subject)
	}
	if x.Counters.Len() > 0 {
		x.Counters.Remove(seq)
	}
	if subject.seqs.Len() == 0 {
		x.Subjects.remove(r.subject, lazily)
		x.dirty.Add(section.Subjects | uint64(r.subject/subjectChunk))
	}
	p.ownBits().unset(index)
	p.live--
	x.shrinkPage(seq/pageRows, p)
	x.dirty.Add(section.Live | seq/chunkSeqs)
	if seq == x.first {
		x.findFirst()
	}
	return text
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
	x.DropPlan()
	x.tallying = tallying{}
	x.talliedIn = make(map[uint64]*seqset.Set)
	x.effort = x.Effort()
	x.pages, x.Subjects, x.expiries = newPageTable(), newSubjects(), expiryQueue{}
	x.Schedules, x.Counters = timetable.New(x.dirty, x.AccountedAt), counter.NewTable(x.dirty)
	x.bytes, x.sum = 0, 0
	x.first, x.last = last+1, last
}

// Restart continues an empty stream after the sequence last, which may be lower than Last(). It starts a new generation.
func (x *Index) Restart(last uint64) {
	assert.True(x.Len() == 0, "a stream that restarts is empty", x.Len())
	x.Clear(last)
	x.lastTime, x.timeline, x.firstAging, x.firstUnspared = 0, nil, 0, 0
	x.generation++
}

// Below returns a new set of the messages with sequences less than bound.
func (x *Index) Below(bound uint64) seqset.Set {
	set := x.live.Clone()
	set.RemoveRange(bound, SeqMax)
	return set
}

// OldSize guesses how many bytes each of the oldest messages occupies: the first one's size, or the average if that is less. It is not 0.
func (x *Index) OldSize() uint64 {
	if x.Len() == 0 {
		return memoryRecordBytes
	}
	return min(x.Accounted(len(x.Subject(x.first)), x.Size(x.first)), x.bytes/x.Len())
}

// Excess replaces the content of into with the oldest messages that must be removed so that at most msgs messages and bytes bytes
// remain. It passes over the spared messages. The index must not be empty.
func (x *Index) Excess(msgs, bytes uint64, into *seqset.Set) {
	const sparsePage = 2 // so few messages are cheaper to visit than to skip
	into.Clear()
	if x.Spared().Len() > 0 {
		x.excessBesideSpared(msgs, bytes, into)
		return
	}
	seq, left, leftBytes := x.first, x.live.Len(), x.bytes
	few := left-min(left, msgs) <= pageRows && leftBytes-min(leftBytes, bytes) <= pageRows*memoryRecordBytes
	for {
		// A whole page goes if the stream still exceeds a limit just before the page's last message is removed.
		p := x.pages.find(seq / pageRows)
		if few && p.live <= sparsePage || uint64(p.live) >= left || left-uint64(p.live) < msgs && leftBytes-p.bytes < bytes {
			break
		}
		left, leftBytes = left-uint64(p.live), leftBytes-p.bytes
		seq, _ = x.live.Next((seq/pageRows + 1) * pageRows)
	}
	if seq > x.first {
		*into = x.Below(seq)
	}
	for left > 0 && (left > msgs || leftBytes > bytes) {
		left--
		if leftBytes > bytes {
			leftBytes -= x.Accounted(len(x.Subject(seq)), x.Size(seq))
		}
		into.Add(seq)
		seq, _ = x.live.Next(seq + 1)
	}
}
