package index

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/stream/internal/digest"
)

// Timestamps never change, and they go back where a clock was set back. Lookups need times that never decrease, so they use a
// message's effective time: its timestamp, bounded by the setbacks of the stream.

// SetbacksMax bounds the setbacks that a stream remembers.
const SetbacksMax = 256

// setback is a place where timestamps may go back.
type setback struct {
	// through is the last sequence before it.
	through uint64
	// at is the latest effective time of all messages before it, and the earliest of those up to the next setback.
	at int64
	// firstAging is where WalkAging resumes behind it: the messages in between never expire. It is a cache, and no part of the state.
	firstAging uint64
}

// timeline lists the setbacks of a stream, oldest first. It is nearly always empty.
type timeline []setback

func (t timeline) effective(seq uint64, stamp int64) int64 {
	next := len(t)
	for next > 0 && t[next-1].through >= seq {
		next--
	}

	if next > 0 {
		stamp = max(stamp, t[next-1].at)
	}
	for _, s := range t[next:] {
		stamp = min(stamp, s.at)
	}
	return stamp
}

// Effective returns the effective time for a timestamp at a sequence, which need not hold a message.
func (x *Index) Effective(seq uint64, stamp int64) int64 { return x.timeline.effective(seq, stamp) }

// EffectiveTime returns the effective time of a message.
func (x *Index) EffectiveTime(seq uint64) int64 { return x.Effective(seq, x.Time(seq)) }

// EffectiveLastTime returns the effective time for LastTime.
func (x *Index) EffectiveLastTime() int64 { return x.Effective(x.last, x.lastTime) }

// EndsWithSetback reports whether no sequence has been assigned since the last setback.
func (x *Index) EndsWithSetback() bool {
	return len(x.timeline) > 0 && x.timeline[len(x.timeline)-1].through == x.last
}

// RoomForSetback forgets the setbacks that concern no message, and reports whether fewer than SetbacksMax remain.
func (x *Index) RoomForSetback() bool {
	for len(x.timeline) > 1 && x.timeline[1].through < min(x.first, x.last) {
		x.timeline = x.timeline[1:]
	}
	return len(x.timeline) < SetbacksMax
}

// AddSetback records that no message so far was stored after a time. Without room, it replaces the oldest setback.
func (x *Index) AddSetback(at int64) {
	changed := x.searchTimes(x.first, x.last, at, x.EffectiveTime)
	if !x.RoomForSetback() {
		x.timeline, changed = x.timeline[1:], x.first
	}
	x.timeline = append(x.timeline, setback{through: x.last, at: at})

	// The queue holds lower bounds, so only pages whose times have dropped need a new one.
	for seq, ok := x.live.Next(changed); ok; seq, ok = x.live.Next((seq/pageRows + 1) * pageRows) {
		number := seq / pageRows
		if p := x.pages.get(number); p.due != 0 {
			x.expiries.note(&x.pages, number, p, x.firstExpiry(number, p))
		}
	}
}

// RaiseSetbacks moves the newest count setbacks forward to a time, because the clock that caused them was behind.
func (x *Index) RaiseSetbacks(count uint64, to int64) {
	for i := len(x.timeline) - 1; i >= 0 && count > 0; i, count = i-1, count-1 {
		x.timeline[i].at = max(x.timeline[i].at, to)
	}
}

// SeqAtTime returns the first message whose effective time is at or after a time, or whose timestamp is exactly that time, as when a reader
// resumes at a message that it has seen. It returns Last()+1 if there is none.
func (x *Index) SeqAtTime(unixNanos int64) uint64 {
	found := x.searchTimes(x.first, x.last, unixNanos, x.EffectiveTime)

	first := x.first
	for _, s := range x.timeline {
		if seq := x.searchTimes(first, s.through, unixNanos, x.Time); seq < found && x.Time(seq) == unixNanos {
			return seq
		}
		first = s.through + 1
	}
	return found
}

// searchTimes returns the first message in [first, last] whose time is at least unixNanos or, without one, the message after these or
// Last()+1. The times must not decrease within the range.
func (x *Index) searchTimes(first, last uint64, unixNanos int64, timeOf func(seq uint64) int64) uint64 {
	lo, hi := first, last+1
	for lo < hi {
		mid := lo + (hi-lo)/2
		if seq, ok := x.live.Next(mid); ok && seq < hi && timeOf(seq) < unixNanos {
			lo = seq + 1
		} else {
			hi = mid
		}
	}

	if seq, ok := x.live.Next(lo); ok {
		return seq
	}
	return x.last + 1
}

// digest folds the setbacks into the hash h.
func (t timeline) digest(h uint64) uint64 {
	for _, s := range t {
		h = digest.Mix(h, digest.Mix(s.through, uint64(s.at)))
	}
	return h
}

// AppendSetbacks appends the setbacks, for the head section.
func (x *Index) AppendSetbacks(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(x.timeline)))
	for _, s := range x.timeline {
		dst = binary.AppendVarint(binary.AppendUvarint(dst, s.through), s.at)
	}
	return dst
}

// ReadSetbacks decodes the output of AppendSetbacks.
func (x *Index) ReadSetbacks(r *fields.Reader) {
	for range r.Count() {
		x.timeline = append(x.timeline, setback{through: r.Uvarint(), at: r.Varint()})
	}
}
