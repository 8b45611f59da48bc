package exchanges

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/model/subject"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
)

// searchTime is how long a search may take if it looks at one subject in each step, and pauses after each.
const searchTime = 500 * time.Millisecond

// reads is an exchange of searches and counts on a stream with many subjects and some gaps. With scaled thresholds a search takes several
// steps, and messages are stored between these.
func (r *run) reads() {
	s := r.newStream(nil)
	s.store(s.addScattered(r.rand.Between(10, 60))...)
	actions := []func(){s.readBatch, s.readLasts, s.readLasts, s.readOne, s.readOne, s.countSubjects, s.countSubjects, s.deleteOne, s.purgeSome}
	for range r.rand.Between(8, 16) {
		keyed.Pick(r.rand, actions...)()
	}
	s.expectState()
}

func (s *stream) addScattered(count int) (added []message) {
	for range count {
		added = append(added, s.add(fmt.Sprint(s.rand.Below(6), ".", s.rand.Below(6)), s.rand.Below(100)))
	}
	return added
}

// pattern draws a pattern, which may match nothing.
func (s *stream) pattern() string {
	token := func() string { return keyed.Pick(s.rand, "*", strconv.Itoa(s.rand.Below(7))) }
	return s.name + "." + keyed.Pick(s.rand, ">", token()+"."+token(), token()+"."+token(), "*."+token())
}

// matching returns the messages from a sequence on that match any of the patterns.
func matching(messages []message, from uint64, patterns ...string) []message {
	return slices.DeleteFunc(slices.Clone(messages), func(m message) bool {
		return m.seq < from || !slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(m.subject, pattern) })
	})
}

func seqsOf(messages []message) (seqs []uint64) {
	for _, m := range messages {
		seqs = append(seqs, m.seq)
	}
	return seqs
}

func (s *stream) deleteOne() {
	if len(s.messages) > 0 {
		at := s.rand.Below(len(s.messages))
		s.api("STREAM.MSG.DELETE."+s.name, object{"seq": s.messages[at].seq, "no_erase": s.rand.Chance(700)}, nil)
		s.messages = slices.Delete(s.messages, at, at+1)
	}
}

func (s *stream) purgeSome() {
	filter, keep := fmt.Sprint(s.name, ".", s.rand.Below(6), ".*"), s.rand.Below(3)
	gone := seqsOf(matching(s.messages, 0, filter))
	gone = gone[:max(len(gone)-keep, 0)]

	var result struct{ Purged int }
	s.api("STREAM.PURGE."+s.name, object{"filter": filter, "keep": keep}, &result)
	s.expectEqual("the messages that a purge of "+filter+" removes", result.Purged, len(gone))
	s.messages = slices.DeleteFunc(s.messages, func(m message) bool { return slices.Contains(gone, m.seq) })
}

// directGet sends a direct get, and returns its inbox.
func (s *stream) directGet(request object) *inbox {
	in := s.newInbox(fmt.Sprintf("the direct get %s", encode(request)))
	in.ask("$JS.API.DIRECT.GET."+s.name, encode(request))
	return in
}

// receiveStored takes the next answer to a direct get. It returns the sequence of the message after checking its contents, or 0 for a status.
func (s *stream) receiveStored(in *inbox) (uint64, arrival) {
	a := in.next(s.Now()+searchTime, "an answer")
	if response.Status(a.Header) != 0 || s.Failed() {
		return 0, a
	}
	seq, _ := strconv.ParseUint(response.Field(a.Header, "Nats-Sequence"), 10, 64)
	same := func(m message) bool {
		return m.seq == seq && m.subject == response.Field(a.Header, "Nats-Subject") && bytes.Equal(m.payload, a.Payload)
	}
	if !slices.ContainsFunc(s.messages, same) {
		s.Fail(classWrong, "%s gets %q %q, which is no stored message", in.purpose, a.Header, a.Payload)
	}
	return seq, a
}

// receiveAll takes the messages of a direct get, and its final status.
func (s *stream) receiveAll(in *inbox) (seqs []uint64, status string) {
	for {
		seq, a := s.receiveStored(in)
		if seq == 0 {
			return seqs, a.String()
		}
		seqs = append(seqs, seq)
	}
}

func (s *stream) readBatch() {
	pattern, from, count := s.pattern(), uint64(s.rand.Between(1, int(s.last))), s.rand.Between(1, 12)
	all := seqsOf(matching(s.messages, from, pattern))
	want, wantStatus := all[:min(count, len(all))], "404 Message Not Found"
	if len(want) > 0 {
		wantStatus = fmt.Sprintf("204 EOB, Nats-Num-Pending: %d, Nats-Last-Sequence: %d", len(all)-len(want), want[len(want)-1])
	}

	in := s.directGet(object{"seq": from, "next_by_subj": pattern, "batch": count})
	got, status := s.receiveAll(in)
	s.expectEqual(in.purpose, []any{got, status}, []any{want, wantStatus})
}

// duringWrites performs a read while a few messages are published. The result must be right for the stream before, between or after them.
func (s *stream) duringWrites(what string, read func() any, want func([]message) any) {
	before := len(s.messages)
	acks, added := s.newInbox("the publisher of "+s.name), s.addScattered(s.rand.Below(4))
	s.send(acks, added)
	s.Sleep(time.Duration(s.rand.Below(2_000)) * time.Microsecond) // about as long as a write takes
	got := read()
	s.expectStored(acks, added)

	for count := before; count < len(s.messages); count++ {
		if fmt.Sprint(got) == fmt.Sprint(want(s.messages[:count])) {
			return
		}
	}
	s.expectEqual(what, got, want(s.messages))
}

// readOne searches for the first or the last message that matches a pattern.
func (s *stream) readOne() {
	pattern, from := s.pattern(), uint64(s.rand.Below(int(s.last)))
	request := object{"seq": from, "next_by_subj": pattern}
	newest := s.rand.Chance(500)
	if newest {
		request, from = object{"last_by_subj": pattern}, 0
	}

	read := func() any {
		seq, _ := s.receiveStored(s.directGet(request))
		return seq
	}
	s.duringWrites(string(encode(request)), read, func(messages []message) any {
		found := matching(messages, from, pattern)
		switch {
		case len(found) == 0:
			return 0
		case newest:
			return found[len(found)-1].seq
		default:
			return found[0].seq
		}
	})
}

// readLasts searches for the last message of each of many subjects.
func (s *stream) readLasts() {
	patterns, upTo := []string{s.pattern(), s.pattern()}, keyed.Pick(s.rand, 0, 0, uint64(s.rand.Between(1, int(s.last))))
	request := object{"multi_last": patterns, "up_to_seq": upTo}

	read := func() any {
		seqs, _ := s.receiveAll(s.directGet(request))
		return seqs
	}
	s.duringWrites(string(encode(request)), read, func(messages []message) any {
		var lasts []message
		for _, m := range matching(messages, 0, patterns...) {
			if upTo == 0 || m.seq <= upTo {
				lasts = append(slices.DeleteFunc(lasts, func(older message) bool { return older.subject == m.subject }), m)
			}
		}
		return seqsOf(lasts)
	})
}

// countSubjects asks for the stream's info with all its details.
func (s *stream) countSubjects() {
	request := object{"subjects_filter": s.pattern(), "deleted_details": true}
	last, stored := s.last, len(s.messages)

	read := func() any {
		var info streamInfo
		s.apiWithin(searchTime, "STREAM.INFO."+s.name, request, &info)
		state := info.State
		return []any{state.Messages, state.NumSubjects, state.Subjects, state.NumDeleted, state.Deleted}
	}
	s.duringWrites(string(encode(request)), read, func(messages []message) any {
		all, counts := map[string]bool{}, map[string]uint64{}
		for _, m := range messages {
			all[m.subject] = true
		}
		for _, m := range matching(messages, 0, request["subjects_filter"].(string)) {
			counts[m.subject]++
		}

		var deleted []uint64
		if seqs := seqsOf(messages); len(seqs) > 0 {
			for seq := seqs[0]; seq <= last+uint64(len(messages)-stored); seq++ {
				if !slices.Contains(seqs, seq) {
					deleted = append(deleted, seq)
				}
			}
		}
		return []any{len(messages), len(all), counts, len(deleted), deleted}
	})
}
