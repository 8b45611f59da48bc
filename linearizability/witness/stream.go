package witness

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"weir/linearizability/history"
)

// search indexes the history of one incarnation of a stream.
type search struct {
	Stream
	ops       []*Op            // by return time
	peaks     []*Op            // those that showed a higher sequence than any before, by return time
	bySeq     map[uint64]*Op   // the first operation that showed each message
	bySubject map[string][]*Op // the same, by subject and sequence; see onSubject
	removals  *removalIndex
	found     []Finding
}

func newSearch(ops []*Op, stream Stream) *search {
	s := &search{Stream: stream, ops: ops, bySeq: map[uint64]*Op{}, removals: newRemovalIndex(ops)}
	highest := uint64(0)
	for _, op := range ops {
		if op.Outcome == history.OK && op.Seq > highest {
			s.peaks, highest = append(s.peaks, op), op.Seq
		}
		if op.showsMessage() && s.bySeq[op.Seq] == nil {
			s.bySeq[op.Seq] = op
		}
	}
	return s
}

// onSubject returns the messages of a subject by sequence. Its index is large if each message has a subject of its own, and only histories
// with gets or conditions need it.
func (s *search) onSubject(subject string) []*Op {
	if s.bySubject == nil {
		s.bySubject = map[string][]*Op{}
		for _, m := range slices.SortedFunc(maps.Values(s.bySeq), func(a, b *Op) int { return cmp.Compare(a.Seq, b.Seq) }) {
			s.bySubject[m.Subject] = append(s.bySubject[m.Subject], m)
		}
	}
	return s.bySubject[subject]
}

func (s *search) report(class Class, proof ...*Op) { s.found = append(s.found, Finding{class, proof}) }

// above returns the suffix of ops, which are sorted by sequence, with sequences above seq.
func above(ops []*Op, seq uint64) []*Op {
	return ops[sort.Search(len(ops), func(i int) bool { return ops[i].Seq > seq }):]
}

// passed returns the first operation that showed a sequence above seq, or nil if none did before op was called.
func (s *search) passed(seq uint64, op *Op) *Op {
	if later := above(s.peaks, seq); len(later) > 0 && later[0].Return < op.Call {
		return later[0]
	}
	return nil
}

// successor returns the first message of op's subject after seq that cannot have been removed while seq was left as the last, or nil.
func (s *search) successor(seq uint64, op *Op) *Op {
	if s.Retention == DropsAny || s.Retention == DropsOldest && seq == 0 {
		return nil
	}
	for _, m := range above(s.onSubject(op.Subject), seq) {
		if !s.removable(m, op.Return) {
			return m
		}
	}
	return nil
}

// findDisorder reports operations that contradict earlier ones.
func (s *search) findDisorder() {
	ids := map[string]*Op{}
	for _, op := range s.ops {
		first := s.bySeq[op.Seq]
		switch ok := op.Outcome == history.OK; {
		case op.showsMessage() && first != op && (first.Subject != op.Subject || differ(first.Value, op.Value) || first.wrote() && op.wrote()):
			s.report(Conflict, first, op)
		case op.wrote():
			s.checkWrite(op, ids)
		case op.Batch != nil: // The sequence in the refusal of a batch may concern another member.
		case ok && op.Kind == history.GetLast, op.Observed && op.ExpectSubject.Set:
			s.checkMissed(s.successor(op.Seq, op), op)
		case ok && op.Kind == history.Info, op.Observed && op.ExpectLast.Set:
			if newer := s.passed(op.Seq, op); newer != nil {
				s.report(Stale, newer, op)
			}
		case ok && op.Kind == history.GetSeq && op.Seq == 0 && s.Retention == KeepsAll:
			if m := s.bySeq[op.At]; m != nil && !s.removable(m, op.Return) {
				s.checkMissed(m, op)
			}
		}
	}
}

// differ reports whether two values are both known and different.
func differ(a, b uint64) bool { return a != 0 && b != 0 && a != b }

// checkMissed reports read if the message m, which it did not see, existed before it was called. m may be nil.
func (s *search) checkMissed(m, read *Op) {
	if m == nil {
		return
	}
	if m.Return < read.Call {
		s.report(Stale, m, read)
	} else if dating := s.passed(m.Seq-1, read); dating != nil {
		s.report(Stale, m, dating, read)
	}
}

// checkWrite checks the sequence, the condition and the id of a stored message. ids holds the latest write with each id.
func (s *search) checkWrite(op *Op, ids map[string]*Op) {
	if newer := s.passed(op.Seq-1, op); newer != nil {
		s.report(Rewound, newer, op)
	}
	var ignored *Op
	if op.ExpectSubject.Set {
		ignored = s.successor(op.ExpectSubject.Seq, op)
	} else if op.ExpectLast.Set {
		ignored = s.bySeq[op.ExpectLast.Seq+1]
	}
	if ignored != nil && ignored.Seq < op.Seq {
		s.report(Overwritten, ignored, op)
	}
	if op.MsgID == "" {
		return
	}
	if first := ids[op.MsgID]; first != nil && op.Return-min(first.Call, op.Call) < s.WindowNanos {
		s.report(Duplicated, first, op)
	}
	ids[op.MsgID] = op
}

// findLost reports acknowledged messages that the read-back should have and does not.
func (s *search) findLost() {
	if s.Final == nil {
		return
	}
	values, newest := map[uint64]uint64{}, map[string]uint64{}
	for _, m := range s.Final.Messages {
		values[m.Seq], newest[m.Subject] = m.Value, m.Seq
	}
	for _, op := range s.ops {
		if !op.wrote() {
			continue
		}
		value, present := values[op.Seq]
		kept := op.Subject != "" && (s.Retention == KeepsAll || s.Retention == KeepsLast && newest[op.Subject] < op.Seq)
		if op.Seq > s.Final.Last || differ(value, op.Value) || !present && kept && !s.removable(op, history.Never) {
			s.report(Lost, op)
		}
	}
}
