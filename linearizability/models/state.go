package models

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"weir/linearizability/history"
)

// message is a stored message, with the publish that wrote it.
type message struct {
	*history.Record
	seq       uint64
	displaced bool // see State.doubt
	// superseded is the earliest time at which the next message of the subject was stored, if that has left already, or else history.Never.
	superseded int64
	// computedTotals are as in State.computeTotals.
	computedTotals []int64
}

func (m *message) equal(other *message) bool {
	return m.Record == other.Record && m.seq == other.seq && m.displaced == other.displaced && m.superseded == other.superseded &&
		slices.Equal(m.computedTotals, other.computedTotals)
}

// sequence returns 0 for nil.
func (m *message) sequence() uint64 {
	if m == nil {
		return 0
	}
	return m.seq
}

// State is what a stream holds at one moment. Its exported methods do not change it, and states share most of their memory, so a search
// can keep one for each operation of a long history. States that stem from one NewState must not be used concurrently.
type State struct {
	limits *Limits
	work   *tally

	last uint64
	// batch is the last message's place in an atomic batch that has more members, and otherwise zero.
	batch history.Member
	// deferred counts the last members of that batch whose limits have not acted yet.
	deferred uint64
	// oldestExpected is the oldest message that a member of that batch has expected as the last of its subject, or 0.
	oldestExpected uint64
	// messages and subjects hold the stored messages. ids holds all that were ever stored with an id, and inputs all that were
	// stored with an input since the last purge of the whole stream.
	messages, subjects, ids, inputs *tree

	// max_bytes may have removed the messages up to the sequence overflow. bytes is the size of the others.
	overflow, bytes uint64
	// notBefore is a time that has passed, because a message or its id has expired. Only Step needs it.
	notBefore int64

	// The following describe the step that led here. beforeBatch is the last sequence before the step, or before the batch that it continues.
	now         int64
	beforeBatch uint64
	changed     bool
	removed     []uint64
}

// Work counts how many messages the steps of a model have looked at, and how many they have added or removed.
type Work struct{ Visits, Edits int }

// NewState returns a stream that has never held a message.
func NewState(limits Limits) *State {
	limits.MaxBytes = max(limits.MaxBytes, 0)
	limits.Hindsight = cmp.Or(limits.Hindsight, &Hindsight{})
	return &State{limits: &limits, work: &tally{}, notBefore: always}
}

// Last returns the last sequence that the stream has assigned.
func (s *State) Last() uint64 { return s.last }

// Holds reports whether the message at a sequence may still be there.
func (s *State) Holds(seq uint64) bool { return s.at(seq) != nil }

// Work returns the sum over all states that stem from the same NewState.
func (s *State) Work() Work { return s.work.Work }

// Removed returns the sequences of the messages that the step to this state has removed.
func (s *State) Removed() (seqs []uint64) {
	for _, seq := range s.removed {
		if s.at(seq) == nil {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// Hash returns the same number for equal states.
func (s *State) Hash() uint64 { return mix(mix(s.messages.sum(), s.last), s.ids.sum()+s.inputs.sum()) }

// Equal reports whether two states of one history are the same.
func (s *State) Equal(other *State) bool {
	return s.last == other.last && s.overflow == other.overflow && s.notBefore == other.notBefore && s.batch == other.batch &&
		s.limits.MaxMsgs == other.limits.MaxMsgs && s.limits.MaxMsgsPerSubject == other.limits.MaxMsgsPerSubject &&
		s.deferred == other.deferred && s.oldestExpected == other.oldestExpected &&
		s.messages.equal(other.messages) && s.ids.equal(other.ids) && s.inputs.equal(other.inputs)
}

// fork returns a copy that the unexported methods may change.
func (s *State) fork() State {
	next := *s
	next.changed, next.removed = false, nil
	return next
}

// assign gives a publish the next sequence, and returns its message, which is not stored yet.
func (s *State) assign(r *history.Record) *message {
	s.last++
	m := &message{Record: r, seq: s.last, superseded: history.Never, computedTotals: s.computeTotals(r)}
	if r.MsgID != "" {
		s.ids = s.ids.with(m, byID)
	}
	if r.Input != "" {
		s.inputs = s.inputs.with(m, byInput)
	}

	if r.Batch == nil || r.Batch.Commit {
		s.batch, s.oldestExpected = history.Member{}, 0
		return m
	}
	s.batch = *r.Batch
	if expected := r.ExpectSubject; expected.Set && expected.Seq != 0 {
		s.oldestExpected = min(cmp.Or(s.oldestExpected, expected.Seq), expected.Seq)
	}
	return m
}

func (s *State) add(m *message) {
	s.messages, s.subjects = s.messages.with(m, bySeq), s.subjects.with(m, bySubject)
	if m.seq > s.overflow {
		s.bytes += s.size(m)
	}
	s.noteEdit()
}

func (s *State) remove(messages ...*message) {
	for _, m := range messages {
		s.messages, s.subjects = s.messages.without(m, bySeq), s.subjects.without(m, bySubject)
		if m.seq > s.overflow {
			s.bytes -= s.size(m)
		}
		s.removed = append(s.removed, m.seq)
		s.noteEdit()
	}
}

// replace puts a changed copy in the place of a message.
func (s *State) replace(m *message) {
	s.remove(m)
	s.add(m)
}

func (s *State) noteEdit() {
	s.changed = true
	s.work.Edits++
}

// The following lookups return nil if there is no such message.

func (s *State) at(seq uint64) *message {
	if m := s.firstAbove(seq - 1); m.sequence() == seq {
		return m
	}
	return nil
}

func (s *State) firstAbove(seq uint64) *message {
	return s.messages.nth(s.messages.rank(sortKey{"", seq + 1}, bySeq))
}

func (s *State) lastWithID(id string) *message {
	if m := s.ids.nth(s.ids.rank(sortKey{id, math.MaxUint64}, byID) - 1); m != nil && m.MsgID == id {
		return m
	}
	return nil
}

func (s *State) effectOf(input string) *message {
	if m := s.inputs.nth(s.inputs.rank(sortKey{input, 0}, byInput)); m != nil && m.Input == input {
		return m
	}
	return nil
}

func (s *State) lastOn(filter string) *message {
	t, from, to := s.candidates(filter, 0)
	for i := to - 1; i >= from; i-- {
		s.work.Visits++
		if m := t.nth(i); Covers(filter, m.Subject) {
			return m
		}
	}
	return nil
}

func (s *State) nextOnSubject(m *message) *message {
	if next := s.subjects.nth(s.subjects.rank(sortKey{m.Subject, m.seq + 1}, bySubject)); next != nil && next.Subject == m.Subject {
		return next
	}
	return nil
}

func (s *State) previousOnSubject(m *message) *message {
	if previous := s.subjects.nth(s.subjects.rank(bySubject(m), bySubject) - 1); previous != nil && previous.Subject == m.Subject {
		return previous
	}
	return nil
}

// above yields the messages that match a filter and lie above a sequence, oldest first. The state may change meanwhile.
func (s *State) above(seq uint64, filter string) iter.Seq[*message] {
	t, _, to := s.candidates(filter, 0)
	_, _, from := s.candidates(filter, seq+1)
	return func(yield func(*message) bool) {
		for i := from; i < to; i++ {
			s.work.Visits++
			if m := t.nth(i); selects(filter, m) && !yield(m) {
				return
			}
		}
	}
}

func selects(filter string, m *message) bool { return filter == "" || Covers(filter, m.Subject) }

// allButLast returns the messages that match a filter and lie below a sequence, oldest first, without the last keep of them. An empty
// filter and a sequence of 0 select all messages.
func (s *State) allButLast(keep uint64, filter string, below uint64) (found []*message) {
	t, from, to := s.candidates(filter, below)
	if !hasWildcard(filter) {
		// All candidates match, so a high limit costs nothing.
		to -= int(min(keep, uint64(to-from)))
		keep = 0
	}
	for i := from; i < to; i++ {
		s.work.Visits++
		if m := t.nth(i); selects(filter, m) {
			found = append(found, m)
		}
	}
	return found[:len(found)-int(min(keep, uint64(len(found))))]
}

// candidates returns a range of a tree that includes the messages of a filter below a sequence.
func (s *State) candidates(filter string, below uint64) (t *tree, from, to int) {
	below = cmp.Or(below, math.MaxUint64)
	if filter == "" || hasWildcard(filter) {
		return s.messages, 0, s.messages.rank(sortKey{"", below}, bySeq)
	}
	return s.subjects, s.subjects.rank(sortKey{filter, 0}, bySubject), s.subjects.rank(sortKey{filter, below}, bySubject)
}

func hasWildcard(filter string) bool { return strings.ContainsAny(filter, "*>") }
