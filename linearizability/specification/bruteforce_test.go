package specification

import "slices"

// This file decides a history by the rules of the package comment. It tries every order, every instant, and both fates of each unanswered
// request. Its only saving is not to visit the same situation twice.

// A step returns the states to which an event can lead at a time. It does not change s.
type step func(s *Stream, now Time) []*Stream

// event is an operation, or a part of one, with the step that it takes.
type event struct {
	*operation
	step step
}

// puzzle is a history, prepared for the search. Leniencies change it.
type puzzle struct {
	*history
	events []event
	// unasked are the steps that the stream may take by itself.
	unasked []step
}

func newPuzzle(h *history) *puzzle {
	p := &puzzle{history: h, unasked: []step{timePasses}}
	for _, o := range h.operations {
		p.events = append(p.events, event{o, o.strictly})
	}
	return p
}

// strictly is the step of an operation according to the specification.
func (o *operation) strictly(s *Stream, _ Time) []*Stream {
	next := s.Clone()
	return only(o.fits(o.serve(next)), next)
}

func only(possible bool, s *Stream) []*Stream {
	if !possible {
		return nil
	}
	return []*Stream{s}
}

func timePasses(s *Stream, now Time) (states []*Stream) {
	next := s.Clone()
	for _, m := range s.Messages {
		if next.Expire(now, m.Seq) {
			states, next = append(states, next), s.Clone()
		}
	}
	for _, m := range s.Remembered {
		if next.ForgetID(now, m.ID) {
			states, next = append(states, next), s.Clone()
		}
	}
	return states
}

type situation struct {
	stream string
	now    Time
	done   uint64 // one bit for each event
}

// solvable reports whether one stream can give all answers.
func (p *puzzle) solvable() bool {
	return p.solve(&Stream{Config: p.Config}, 0, 0, map[situation]bool{})
}

func (p *puzzle) solve(s *Stream, now Time, done uint64, visited map[situation]bool) bool {
	finished := true
	for i, e := range p.events {
		owed := done>>i&1 == 0 && !e.unanswered
		if owed && e.returned < now {
			return false
		}
		finished = finished && !owed
	}
	here := situation{fingerprint(s), now, done}
	if finished || visited[here] {
		return finished
	}
	visited[here] = true

	succeeds := func(take step, done uint64) bool {
		return slices.ContainsFunc(take(s, now), func(next *Stream) bool { return p.solve(next, now, done, visited) })
	}
	for i, e := range p.events {
		if done>>i&1 == 0 && e.called <= now && succeeds(e.step, done|1<<i) {
			return true
		}
	}
	return p.solve(s, now+1, done, visited) || slices.ContainsFunc(p.unasked, func(take step) bool { return succeeds(take, done) })
}

// fingerprint tells the states of one small history apart.
func fingerprint(s *Stream) string {
	c := &s.Consumer
	b := append(make([]byte, 0, 128), byte(s.LastSeq), byte(c.Delivered))
	for _, messages := range [][]Message{s.Messages, s.Remembered, s.Effects} {
		b = append(b, byte(len(messages)))
		for _, m := range messages {
			b = append(b, byte(m.Seq), byte(m.Value), byte(m.Total), byte(m.Sent))
		}
	}
	for _, seqs := range [][]int{c.Skipped, c.Acked} {
		b = append(b, byte(len(seqs)))
		for _, seq := range seqs {
			b = append(b, byte(seq))
		}
	}
	return string(b)
}
