package index

import (
	"sort"

	"weir/model/rules"
	"weir/model/seqset"
)

// A pending schedule is a timer, and not old data. So retention spares it, although it is often the oldest message of its stream. A mirror
// or source allows no schedules and never fires those that it copies, so it spares none.
//
// Spared messages must not crowd out the others, including their own firings. They therefore count against a limit only up to half of it,
// and package admit refuses further ones. With max_msgs 100:
//
//	spared  the others may number
//	    30  70
//	    50  50
//	    80  50   only after an update has lowered the limit, a mirror was promoted, or the cluster was upgraded

// nothingSpared is never modified.
var nothingSpared seqset.Set

// SparesSchedules reports whether retention passes over pending schedules.
func (x *Index) SparesSchedules() bool {
	return x.allowsSchedules && x.version.Has(rules.PendingSchedulesStay)
}

// Spared returns the messages that retention passes over. The caller must not modify the set.
func (x *Index) Spared() *seqset.Set {
	if !x.SparesSchedules() {
		return &nothingSpared
	}
	return x.Schedules.Pending()
}

// SparedBytes returns the accounted size of the spared messages.
func (x *Index) SparedBytes() uint64 {
	if !x.SparesSchedules() {
		return 0
	}
	return x.Schedules.Digest().Bytes
}

// SparedOn returns the spared message on the subject with an ID, or 0.
func (x *Index) SparedOn(subjectID uint32) uint64 {
	if spared := x.Spared(); spared.Len() > 0 && spared.Contains(x.Schedules.SeqOf(subjectID)) {
		return x.Schedules.SeqOf(subjectID)
	}
	return 0
}

// MsgsAllowed returns how many messages the stream may hold under a positive max_msgs.
func (x *Index) MsgsAllowed(limit int64) uint64 { return allowed(uint64(limit), x.Spared().Len()) }

// BytesAllowed returns how many bytes the stream may hold under a positive max_bytes.
func (x *Index) BytesAllowed(limit int64) uint64 { return allowed(uint64(limit), x.SparedBytes()) }

func allowed(limit, spared uint64) uint64 { return limit + spared - min(spared, limit/2) }

// NextUnspared returns the first message at or after a sequence that is not spared.
func (x *Index) NextUnspared(from uint64) (seq uint64, ok bool) {
	spared := x.Spared()
	if spared.Len() == 0 {
		return x.live.Next(from)
	}

	if ended, ok := x.Schedules.FirstEnded(); ok { // limits are enforced before TakeUnspared is called
		x.firstUnspared = min(x.firstUnspared, ended)
	}
	fromStart := from <= max(x.firstUnspared, x.first)
	seq, ok = x.live.Next(max(from, x.firstUnspared))
	if ok && spared.Contains(seq) {
		seq, ok = x.live.Next(x.endOfSparedRun(seq) + 1)
	}
	switch {
	case fromStart && ok:
		x.firstUnspared = seq
	case fromStart:
		x.firstUnspared = x.last + 1
	}
	return seq, ok
}

// endOfSparedRun returns the highest sequence up to which all messages from a spared one on are spared. A run can have millions of
// messages, so this is an exponential search.
func (x *Index) endOfSparedRun(first uint64) uint64 {
	spared := x.Spared()
	before := spared.Rank(first) - 1
	others := x.live.Rank(first) - spared.Rank(first)
	// inRun reports whether the run has a message n places after the first.
	inRun := func(n int) bool {
		rank := before + uint64(n) + 1
		return rank <= spared.Len() && x.live.Rank(spared.Select(rank)) == others+rank
	}
	beyond := 1
	for inRun(beyond) {
		beyond *= 2
	}
	length := beyond/2 + sort.Search(beyond-beyond/2, func(n int) bool { return !inRun(beyond/2 + n) })
	return spared.Select(before + uint64(length))
}

// TakeUnspared returns the next message that stays in the stream although it is no longer spared, because its schedule has ended. It must
// be called until it returns false after each change of the schedules.
func (x *Index) TakeUnspared() (seq uint64, ok bool) {
	for {
		seq, ok = x.Schedules.TakeEnded()
		if !ok {
			return 0, false
		}
		x.firstUnspared, x.firstAging = min(x.firstUnspared, seq), min(x.firstAging, seq)
		for i := range x.timeline {
			x.timeline[i].firstAging = min(x.timeline[i].firstAging, seq)
		}
		if x.SparesSchedules() && x.live.Contains(seq) {
			return seq, true
		}
	}
}

// excessBesideSpared is Excess for a stream with spared messages. into is empty.
func (x *Index) excessBesideSpared(msgs, bytes uint64, into *seqset.Set) {
	spared, left, leftBytes := x.Spared(), x.Len(), x.bytes
	next, skippedPage := uint64(0), false
	for left > msgs || leftBytes > bytes {
		seq, ok := x.NextUnspared(next)
		if !ok {
			break
		}
		p, end := x.pages.find(seq/pageRows), seq/pageRows*pageRows+pageRows-1
		live := uint64(p.live)
		wholePageGoes := live > 1 && (left > msgs && left-msgs >= live || leftBytes > bytes && leftBytes-bytes >= p.bytes) &&
			x.live.CountRange(seq, end) == live && spared.CountRange(seq, end) == 0
		if wholePageGoes {
			left, leftBytes, next, skippedPage = left-live, leftBytes-p.bytes, end+1, true
			continue
		}
		left, leftBytes, next = left-1, leftBytes-x.AccountedAt(seq), seq+1
		into.Add(seq)
	}
	if skippedPage {
		*into = x.Below(next)
		into.Subtract(spared)
	}
}
