package search

import (
	"cmp"
	"slices"
	"sort"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// A write without an answer is optional: it may take effect at any later time, or never. Each doubles the orders to try, and a wrong guess
// may show only much later. So the search looks ahead, and does not make the guesses that some answer in the history rules out.

// clues is what the answers of a history say about its optional operations.
type clues struct {
	// deleted has the sequences that a delete names.
	deleted map[uint64]bool
	// subjects and ids have what answers reveal about the message at a sequence.
	subjects, ids map[uint64]string
	// quiet has, by subject, ranges of sequences that cannot be on that subject.
	quiet map[string][]seqRange
	// lastNeed has the last operation that finds the message at a sequence.
	lastNeed map[uint64]int
	// twins has, for an optional operation, the previous one with the same effect.
	twins map[int]int
}

// seqRange is the sequences above after, up to and including through.
type seqRange struct{ after, through uint64 }

// worthTrying reports whether an optional operation has to be tried as the next one.
func (s *Search) worthTrying(f *frontier, i int) bool {
	if s.tooLate(f, i) {
		return false
	}
	if r := s.Records[i]; r.Kind == history.Publish && !s.mayHaveWritten(r, f.state.Last()+1) {
		return false
	}

	// No answer tells twins apart, so it is enough to use them in the order of their calls.
	twin, hasTwin := s.clues.twins[i]
	_, unused := slices.BinarySearch(f.optional, twin)
	return !hasTwin || !unused || s.tooLate(f, twin)
}

// tooLate reports whether more later operations have overtaken the optional operation i than this attempt allows.
func (s *Search) tooLate(f *frontier, i int) bool {
	passed := f.next - len(f.open) // operations that are placed, or optional
	overtakers := passed - i
	return overtakers > s.horizon
}

// reachesFreeSequence reports whether the operations of a piece can take the stream from the sequence last to where an optional publish may
// come next.
func (s *Search) reachesFreeSequence(last uint64, positions []int) bool {
	for _, i := range positions {
		if s.isFree(last + 1) {
			return true
		}
		if s.Records[i].Stored() {
			last++
		}
	}
	return s.isFree(last + 1)
}

// isFree reports whether a sequence can have been assigned, and has no known writer.
func (s *Search) isFree(seq uint64) bool {
	_, taken := s.writers[seq]
	return !taken && seq <= s.LastSeq
}

// mayHaveWritten reports whether the answers allow that a publish has stored the message at a sequence.
func (s *Search) mayHaveWritten(r *history.Record, seq uint64) bool {
	c := s.clues
	if !s.isFree(seq) {
		return false
	}
	if subject, known := c.subjects[seq]; known && subject != r.Subject {
		return false
	}
	if id, known := c.ids[seq]; known && id != r.MsgID {
		return false
	}

	// Except in these two cases, the messages of a subject leave oldest first. Whoever found an older one would then have found this one.
	if c.deleted[seq] || s.Limits.ExpiresOutOfOrder {
		return true
	}
	ranges := c.quiet[r.Subject]
	begunBefore := sort.Search(len(ranges), func(i int) bool { return ranges[i].after >= seq })
	ruledOut := begunBefore > 0 && seq <= ranges[begunBefore-1].through
	return !ruledOut
}

// worthKeeping reports whether the search has to go on from the state after an optional operation.
func (s *Search) worthKeeping(f *frontier, state *models.State) bool {
	needed := func(seq uint64) bool {
		i, found := s.clues.lastNeed[seq]
		return found && f.awaits(i)
	}
	hadEffect := state != f.state
	removedNeeded := hadEffect && slices.ContainsFunc(state.Removed(), needed)
	return hadEffect && !removedNeeded
}

// removesOnlyDue reports whether all that an optional delete or purge has done is to remove messages that may have left anyway, by an ack
// or a TTL. The state that keeps them explains every answer that the state without them explains, so the operation is not needed here.
func (s *Search) removesOnlyDue(f *frontier, r *history.Record, state *models.State) bool {
	// A purge with Keep can also make messages due, and a message that expires in order takes older ones with it.
	onlyRemoves := r.Kind == history.DeleteMsg || r.Kind == history.Purge && r.Keep == 0 && !s.forgetsInputs(r)
	leavesAlone := s.Limits.ExpiresOutOfOrder && s.Limits.StaysExpired && !s.Limits.SubjectsInOrder && !s.Limits.LastInOrder

	stays := func(seq uint64) bool {
		missed, _ := s.try(f, &history.Record{Kind: history.GetSeq, Outcome: history.OK, At: seq})
		return missed == nil
	}
	return onlyRemoves && leavesAlone && !slices.ContainsFunc(state.Removed(), stays)
}

// gatherClues reads the whole history once. It returns nil if no operation is optional.
func (s *Search) gatherClues() *clues {
	if len(s.byReturn) == len(s.Records) {
		return nil
	}
	c := &clues{
		deleted: map[uint64]bool{}, subjects: map[uint64]string{}, ids: map[uint64]string{},
		quiet: map[string][]seqRange{}, lastNeed: map[uint64]int{}, twins: s.findTwins(),
	}

	returned, reached := s.byReturn, uint64(0)
	for i, r := range s.Records {
		for ; len(returned) > 0 && s.Records[returned[0]].Return < r.Call; returned = returned[1:] {
			if earlier := s.Records[returned[0]]; earlier.Stored() || earlier.Reads() {
				reached = max(reached, earlier.Seq)
			}
		}
		c.note(i, r, reached)
	}

	for _, ranges := range c.quiet { // order-free: each is sorted by itself
		slices.SortFunc(ranges, func(a, b seqRange) int {
			return cmp.Or(cmp.Compare(a.after, b.after), cmp.Compare(a.through, b.through))
		})
	}
	return c
}

// note adds the clues of the operation at position i. The stream had reached a sequence before the operation was called.
func (c *clues) note(i int, r *history.Record, reached uint64) {
	foundLast := func(seq, reached uint64) {
		if seq == 0 {
			return
		}
		c.lastNeed[seq] = i
		c.quiet[r.Subject] = append(c.quiet[r.Subject], seqRange{seq, reached})
		if r.Kind == history.Publish {
			c.subjects[seq] = r.Subject
		}
	}

	switch {
	case r.Stored():
		if r.ExpectSubject.Set {
			foundLast(r.ExpectSubject.Seq, r.Seq)
		}
	case r.Duplicate:
		c.ids[r.Seq] = r.MsgID
	case r.Kind == history.GetLast, r.Observed && r.ExpectSubject.Set && !r.ExpectLast.Set:
		foundLast(r.Seq, reached)
	case r.Kind == history.GetSeq || r.Kind == history.Deliver:
		c.lastNeed[r.Seq] = i
	case r.Kind == history.Info && r.First <= r.Seq:
		c.lastNeed[r.First] = i
	case r.Kind == history.DeleteMsg:
		c.deleted[r.At] = true
		if r.Outcome == history.OK {
			c.lastNeed[r.At] = i
		}
	}
}

// findTwins returns clues.twins. Two operations are twins if they differ only in fields that no answer or limit can reveal.
func (s *Search) findTwins() map[int]int {
	uses := map[string]int{}
	for _, r := range s.Records {
		uses[r.MsgID]++
	}

	twins, latest := map[int]int{}, map[history.Record]int{}
	for i, r := range s.Records {
		if !r.Optional() {
			continue
		}

		effect := *r
		effect.ID, effect.Client, effect.Value = 0, 0, 0
		if uses[r.MsgID] == 1 {
			effect.MsgID = ""
		}
		if s.Limits.MaxAge == 0 || r.Kind != history.Publish {
			effect.Call = 0
		}
		if s.Limits.MaxBytes == 0 {
			effect.Bytes = 0
		}

		if twin, found := latest[effect]; found {
			twins[i] = twin
		}
		latest[effect] = i
	}
	return twins
}
