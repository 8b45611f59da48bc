package queue

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
)

// A checkpoint must not write a long queue again whenever one message enters or leaves it. So a queue is divided into runs by the positions
// of its messages, which count from the beginning of the queue. A run that is whole has a section of its own, which is written once. The
// section of the queue's owner has the two ends: the messages before the first whole run, and those behind the last.
//
// With runs of 4, the positions 6 to 17 are saved as the front end 6 and 7, the whole runs 8 to 11 and 12 to 15, and the back end 16 and 17.

const (
	// RunLength is the number of messages in a whole run.
	RunLength = 1024
	// runsPerSlot is more than the runs of the longest queue. Their numbers wrap around.
	runsPerSlot = 2 * LengthMax / RunLength
)

func (q *Queue) section(run uint64) uint64 {
	return codec.QueueSections | uint64(q.slot)*runsPerSlot | run%runsPerSlot
}

// SlotOf returns the slot of the queue to which the section of a run belongs.
func SlotOf(section uint64) int { return int(section & codec.SectionNumberMask / runsPerSlot) }

// wholeRuns returns the number of the first whole run, and how many there are.
func (q *Queue) wholeRuns() (first, count uint64) {
	runLength := q.set.RunLength
	first = (q.counters.Dequeued + runLength - 1) / runLength
	return first, max(q.Enqueued()/runLength, first) - first
}

// noteRun notes that the run at a position, if one begins there, has become whole or is about to lose its first message.
func (q *Queue) noteRun(position uint64) {
	if runLength := q.set.RunLength; uint64(q.Len()) >= runLength && position%runLength == 0 {
		q.set.stream.Changed(q.section(position / runLength))
	}
}

// Sections appends the numbers of the sections of the whole runs, each added to base.
func (q *Queue) Sections(dst []uint64, base uint64) []uint64 {
	first, count := q.wholeRuns()
	for i := range count {
		dst = append(dst, base+q.section(first+i))
	}
	return dst
}

// AppendSection appends the section of a run, and reports whether that run is whole.
func (q *Queue) AppendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	first, count := q.wholeRuns()
	later := (section - first) % runsPerSlot
	if later >= count {
		return dst, false
	}
	return q.appendRun(dst, q.messages.run(int(first+later-q.counters.Dequeued/q.set.RunLength))), true
}

// AppendEnds appends the number of whole runs, and the messages that are in none of them.
func (q *Queue) AppendEnds(dst []byte) []byte {
	_, count := q.wholeRuns()
	var front []byte
	back := int(count)
	if q.counters.Dequeued%q.set.RunLength != 0 {
		front = q.messages.run(0)
		back++
	}
	return q.appendRun(q.appendRun(codec.AppendUvarints(dst, count), front), q.messages.run(back))
}

// appendRun appends a packed run in the layout of the version in force.
func (q *Queue) appendRun(dst, run []byte) []byte {
	if q.set.stream.Rules().Has(rules.MQTTPackedQueues) {
		return fields.AppendBytes(dst, run)
	}

	messages := slices.Collect(Unpack(new(fields.NewReader(run)), q.messages.kind))
	dst = codec.AppendUvarints(dst, uint64(len(messages)))
	previous := uint64(0)
	for _, m := range messages {
		m.Expires = q.set.held.Get(m.Seq).Expires()
		dst = m.Append(dst, previous)
		previous = m.Seq
	}
	return dst
}

// SharedRun returns the bytes that Cursor.ShareRuns would share for the run with a position, or nil if the queue has no such run.
func (q *Queue) SharedRun(position uint64) []byte {
	number, first := position/q.set.RunLength, q.counters.Dequeued/q.set.RunLength
	switch {
	case number == first:
		return q.messages.rest
	case number > first && number-first <= uint64(len(q.messages.later)):
		return q.messages.later[number-first-1]
	}
	return nil
}

// Loader collects the parts of the queues of a checkpoint, whose sections may come in any order.
type Loader struct {
	set *Set
	// packed is set if the checkpoint has the layout of rules.MQTTPackedQueues.
	packed bool
	// runs has the whole runs that no queue has claimed yet, by their sections.
	runs map[uint64][]byte
}

// Ends is the decoded output of Queue.AppendEnds.
type Ends struct {
	wholeRuns   uint64
	front, back []byte
}

// NewLoader returns a loader for a checkpoint. packed says that the checkpoint has the layout of rules.MQTTPackedQueues.
func NewLoader(set *Set, packed bool) *Loader {
	return &Loader{set: set, packed: packed, runs: map[uint64][]byte{}}
}

// ReadSection decodes the output of Queue.AppendSection, and fails r if that is malformed or has come before.
func (l *Loader) ReadSection(r *fields.Reader, section uint64) {
	if l.runs[section] != nil {
		r.Fail()
		return
	}
	l.runs[section] = l.readRun(r)
}

// ReadEnds decodes the output of Queue.AppendEnds.
func (l *Loader) ReadEnds(r *fields.Reader) Ends {
	return Ends{wholeRuns: r.Uvarint(), front: l.readRun(r), back: l.readRun(r)}
}

// readRun undoes Queue.appendRun.
func (l *Loader) readRun(r *fields.Reader) (run []byte) {
	if l.packed {
		return slices.Clone(r.Bytes())
	}

	var previous Message
	for range r.Count() {
		m := ReadMessage(r, previous.Seq)
		l.set.held.SetLifetime(m.Seq, m.Expires)
		m.Expires = 0
		run = appendPacked(run, m, previous)
		previous = m
	}
	return run
}

// Fill gives a new queue its messages once all sections are read, and reports whether its runs are all there.
func (l *Loader) Fill(q *Queue, counters Counters, ends Ends) bool {
	add := func(run []byte) bool {
		r := fields.NewReader(run)
		for m := range Unpack(&r, q.messages.kind) {
			q.add(m)
		}
		return r.Done()
	}

	q.counters = counters
	if !add(ends.front) {
		return false
	}

	first, _ := q.wholeRuns()
	for i := range ends.wholeRuns {
		section := q.section(first + i)
		if !add(l.runs[section]) || q.Enqueued() != (first+i+1)*l.set.RunLength {
			return false
		}
		delete(l.runs, section)
	}
	return add(ends.back)
}

// Done reports whether each run has been claimed by a queue.
func (l *Loader) Done() bool { return len(l.runs) == 0 }
