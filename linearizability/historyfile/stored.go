package historyfile

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"

	"weir/linearizability/consumers"
	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/linearizability/witness"
)

// stored tells without a search which messages a stream has stored, and for how long each is sure to have stayed.
type stored struct {
	*Stream
	// writers has the publish of each sequence for which that is known. seqs has these sequences in order, and bySubject by their subject.
	writers   map[uint64]*witness.Op
	seqs      []uint64
	bySubject map[string][]uint64
	// sentBy has, for each element of seqs, the latest call of the publishes up to it.
	sentBy []int64
	// unplaced has, by subject and in order, the calls of the unanswered publishes that may have taken any other sequence.
	unplaced map[string][]int64
	// deletes has the deletes by their sequence, and trims the purges and rollups of one subject by that subject. removals are the updates
	// and the remaining requests, which may concern any message.
	deletes  map[uint64][]*witness.Op
	trims    map[string][]*witness.Op
	removals []*witness.Op
	// largest bounds the bytes of a message.
	largest  int64
	readBack map[uint64]bool
	// removesUnseen is the result of hidesRemovals.
	removesUnseen bool
}

// hidesRemovals reports whether a message may leave the stream for a cause that the history does not show.
func (s *Stream) hidesRemovals() bool {
	// Only in a work queue does a message have a single consumer.
	othersAck := s.Rules.AcksRemove && s.Retention != WorkQueue
	return s.Uncovered() != "" || othersAck || s.hasUnknownLimit()
}

// hasUnknownLimit reports whether the stream may remove messages by a limit that its declaration does not give.
func (s *Stream) hasUnknownLimit() bool {
	r := &s.Rules
	return s.Retention == Other || r.Vanishes && r.MaxAge == 0 && r.MaxBytes == 0
}

// Stored returns what the rules of consumers need to know about the stream.
func (s *Stream) Stored() consumers.Stream {
	x := &stored{Stream: s, bySubject: map[string][]uint64{}, unplaced: map[string][]int64{}, readBack: map[uint64]bool{}, largest: 1}
	x.findWriters()
	x.removesUnseen = s.hidesRemovals()

	r := &s.Rules
	evicts := (r.MaxMsgs > 0 || r.MaxBytes > 0) && r.Discard != models.DiscardNew
	updated := slices.ContainsFunc(x.removals, func(op *witness.Op) bool { return op.Kind == history.Update })
	limited := evicts || updated || r.MaxAge > 0 || r.MaxMsgsPerSubject > 0 || s.hasUnknownLimit()

	messages := make([]consumers.Message, 0, len(x.seqs))
	var latest int64
	for _, seq := range x.seqs {
		w := x.writers[seq]
		latest = max(latest, w.Call)
		x.sentBy, x.bySubject[w.Subject] = append(x.sentBy, latest), append(x.bySubject[w.Subject], seq)
		expires := w.TTL != 0 && w.TTL != history.Never
		messages = append(messages, consumers.Message{
			Seq: seq, Subject: w.Subject, Value: w.ID, Sent: w.Call, Limited: limited || expires,
			MayBeLate: w.Outcome == history.Unknown && !x.readBack[seq],
		})
	}

	known := map[uint64]int64{}
	return consumers.Stream{Messages: messages, RemovableFrom: func(seq uint64) int64 {
		if _, found := known[seq]; !found {
			known[seq] = x.removableFrom(seq)
		}
		return known[seq]
	}}.Indexed()
}

func (x *stored) findWriters() {
	if x.Partial {
		return // Its values do not name publishes.
	}
	seenAt := map[uint64]uint64{} // by value
	for _, op := range x.Ops {
		if showsMessage(op.Kind) && op.Outcome == history.OK {
			seenAt[op.Value] = op.Seq
		}
	}
	if x.Final != nil {
		for _, m := range x.Final.Messages {
			seenAt[m.Value], x.readBack[m.Seq] = m.Seq, true
		}
	}

	x.writers, x.deletes, x.trims = map[uint64]*witness.Op{}, map[uint64][]*witness.Op{}, map[string][]*witness.Op{}
	for _, op := range x.Ops {
		if op.Outcome == history.Rejected || op.Duplicate {
			continue
		}
		x.noteRemoval(op)
		if op.Kind != history.Publish {
			continue
		}
		x.largest = max(x.largest, cmp.Or(op.Bytes, history.Never))
		if seq := cmp.Or(op.Seq, x.Rules.StoredAt[op.ID], seenAt[op.ID]); seq == 0 {
			x.unplaced[op.Subject] = append(x.unplaced[op.Subject], op.Call)
		} else if op.Stored() || x.writers[seq] == nil {
			x.writers[seq] = op
		}
	}
	x.seqs = slices.Sorted(maps.Keys(x.writers))
	for _, subject := range slices.Sorted(maps.Keys(x.unplaced)) {
		slices.Sort(x.unplaced[subject])
	}
}

func (x *stored) noteRemoval(op *witness.Op) {
	purgesOneSubject := op.Kind == history.Purge && op.Subject != "" && !strings.ContainsAny(op.Subject, "*>")
	switch {
	case op.Kind == history.DeleteMsg && op.At != 0:
		x.deletes[op.At] = append(x.deletes[op.At], op)
	case purgesOneSubject || op.Rollup && !op.RollupAll:
		x.trims[op.Subject] = append(x.trims[op.Subject], op)
	case op.Kind == history.Purge || op.Kind == history.DeleteMsg || op.Kind == history.Update || op.RollupAll:
		x.removals = append(x.removals, op)
	}
}

func (x *stored) removableFrom(seq uint64) (from int64) {
	if x.readBack[seq] {
		from = cmp.Or(x.Rules.ReadBackAt, history.Never)
	}
	w := x.writers[seq]
	if from == history.Never || w == nil || x.removesUnseen || x.Rules.Unread[seq] {
		return from
	}
	requested := min(removalRequested(x.deletes[seq], seq, w), removalRequested(x.trims[w.Subject], seq, w), removalRequested(x.removals, seq, w))
	return max(from, min(x.limitReached(seq, w), requested))
}

// limitReached returns the earliest time at which a limit can remove the message that w has stored at seq.
func (x *stored) limitReached(seq uint64, w *witness.Op) int64 {
	r, from := &x.Rules, history.Never
	for _, life := range []int64{r.MaxAge, w.TTL} {
		if life > 0 && life < history.Never-w.Call {
			from = min(from, w.Call+life-w.ClockError)
		}
	}
	if r.MaxMsgs > 0 {
		from = min(from, x.assignedFrom(seq+uint64(r.MaxMsgs)))
	}
	if r.MaxBytes > 0 {
		from = min(from, x.assignedFrom(seq+uint64(r.MaxBytes/x.largest)))
	}
	if r.MaxMsgsPerSubject > 0 {
		from = min(from, x.displacedFrom(seq, w.Subject))
	}
	return from
}

// displacedFrom returns the earliest time at which max_msgs_per_subject newer messages can have followed the one at seq. Any number of
// them may be unplaced publishes, but each of those must have been called, and needs a free sequence after seq.
func (x *stored) displacedFrom(seq uint64, subject string) int64 {
	limit, onSubject, calls := x.Rules.MaxMsgsPerSubject, x.bySubject[subject], x.unplaced[subject]
	position, _ := slices.BinarySearch(onSubject, seq)
	newer := len(onSubject) - position - 1

	from := history.Never
	for unplaced := max(limit-newer, 0); unplaced <= min(limit, len(calls)); unplaced++ {
		at := x.assignedFrom(onSubject[position+limit-unplaced])
		if unplaced > 0 {
			at = max(at, calls[unplaced-1], x.assignedFrom(x.freeAfter(seq, unplaced)))
		}
		from = min(from, at)
	}
	return from
}

// freeAfter returns the nth sequence after seq that has no known publish. seq must be among x.seqs.
func (x *stored) freeAfter(seq uint64, n int) uint64 {
	position, _ := slices.BinarySearch(x.seqs, seq)
	later := x.seqs[position+1:]
	taken := sort.Search(len(later), func(i int) bool { return later[i]-seq > uint64(n+i) })
	return seq + uint64(n+taken)
}

// assignedFrom returns the earliest time at which the stream can have reached a sequence. That must not be below the first of x.seqs.
func (x *stored) assignedFrom(seq uint64) int64 {
	position, found := slices.BinarySearch(x.seqs, seq)
	switch {
	case found:
		return x.sentBy[position]
	case position == 0 || position == len(x.seqs) && len(x.unplaced) == 0:
		return history.Never // The sum that gave seq has overflowed, or no publish is left to reach it.
	default:
		return x.sentBy[position-1]
	}
}

// removalRequested returns the earliest call of a request that can remove the message that w has stored at seq.
func removalRequested(requests []*witness.Op, seq uint64, w *witness.Op) int64 {
	from := history.Never
	for _, op := range requests {
		var removes bool
		switch {
		case op.Kind == history.Update:
			removes = true // Its limits also hold for later messages.
		case op.Return < w.Call:
		case op.Kind == history.DeleteMsg:
			removes = op.At == seq || op.At == 0
		case op.Kind == history.Purge:
			removes = (op.At == 0 || seq < op.At) && (op.Subject == "" || models.Covers(op.Subject, w.Subject))
		default:
			removes = (op.RollupAll || op.Subject == w.Subject) && (!op.Stored() || op.Seq > seq)
		}
		if removes {
			from = min(from, op.Call)
		}
	}
	return from
}
