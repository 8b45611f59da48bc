package backup

import (
	"context"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/admin/points"
)

// Clients outlive a restore, and know sequences that the restored stream has lost. If new messages got these, a reader would resume behind
// them, and a conditional write that expects a lost revision would replace a new value. So the first new message skips them.
//
// The lost stream cannot be asked where it ended, so the skip is a generous estimate. It grows with the time since the restore point, which
// also keeps two restores of one point apart. It is not simply huge, because a mirror in the memory of nats-server works through the gap.

const (
	// An estimated skip is skipBase, and for each second since the restore point rateMargin times the stream's rate, or else leastRate.
	skipBase   = 1_000_000
	rateMargin = 10
	leastRate  = 1000

	// LongestSkip keeps sequences exact in JavaScript, whose integers end at 2^53.
	LongestSkip uint64 = 1e15
)

// planSkip sets the sequence at which a stream of the point p goes on, once it is restored under a name.
func (r *Restore) planSkip(ctx context.Context, p *points.Point, s *stored, name string) {
	state := &s.head.State
	var skip uint64
	switch {
	case name != s.Name, name == mqtt.StreamName, s.config.Mirror != nil, s.config.Sealed:
	case r.Skip != nil:
		skip = *r.Skip
	default:
		end := probableEnd(p, s.Stream, state)
		if later, head := r.lastSeen(ctx, p, s.Name); head != nil {
			end = max(end, probableEnd(later, later.Stream(s.Name), &head.State))
		}
		skip = min(end-state.LastSeq, LongestSkip)
	}

	// A stream that is near the highest sequence keeps half of those that it has left.
	skip = min(skip, (stream.SeqMax-min(state.LastSeq, stream.SeqMax))/2)
	state.SequenceFloor, state.ConfirmSkip = 0, skip > 0
	if skip > 0 {
		state.SequenceFloor = state.LastSeq + skip + 1
	}
}

// probableEnd returns a sequence that a stream is unlikely to have passed by now, judging by its state in the point p.
func probableEnd(p *points.Point, saved *points.Stream, state *archive.State) uint64 {
	at := p.Time
	if p.Failed(saved.Name) && state.Time > 0 { // the point has the stream as an earlier one had it
		at = time.Unix(0, state.Time)
	}
	rate := max(rateMargin*averageRate(saved, state, at), leastRate)
	since := min(rate*max(time.Since(at).Seconds(), 0), float64(LongestSkip))

	// A stream that had yet to use the skip of an earlier restore has gone on behind that.
	return max(state.LastSeq+1, state.SequenceFloor) - 1 + skipBase + uint64(since)
}

// averageRate returns how many messages a second a stream had stored by the time at.
func averageRate(saved *points.Stream, state *archive.State, at time.Time) (rate float64) {
	perSecond := func(count uint64, since int64) float64 {
		return float64(count) / max(at.Sub(time.Unix(0, since)).Seconds(), 1)
	}
	if state.Msgs > 0 {
		rate = perSecond(state.Msgs, int64(state.FirstTime))
	}

	// Queues and buckets keep few of their messages, so only the sequences show their rate. Those with which a stream began do not count,
	// or else each restore would take the skip of the one before for traffic, and multiply it.
	first := max(configOf(saved.Name, saved).FirstSeq, state.SequenceFloor, inherited(state.Lineage)+1)
	if saved.Created > 0 && state.LastSeq >= first {
		rate = max(rate, perSecond(state.LastSeq-first+1, saved.Created))
	}
	return rate
}

// inherited returns the last sequence that a stream with a lineage has got from an archive, or 0.
func inherited(lineage string) uint64 {
	members := strings.Split(lineage, ",")
	if len(members) < 2 {
		return 0
	}
	_, shared, _ := strings.Cut(members[1], ":")
	seq, _ := strconv.ParseUint(shared, 10, 64) // an old backup has no lineage, and one that is malformed tells as little
	return seq
}

// lastSeen returns the newest point after p that has a stream, and the stream's head there. The head is nil if there is no such point, or
// if it cannot be read: a restore must not fail because of a point that it does not need.
func (r *Restore) lastSeen(ctx context.Context, p *points.Point, name string) (*points.Point, *points.Head) {
	later := r.laterThan(ctx, p)
	lacks := func(i int) bool { return r.otherPoint(ctx, later[i]).Stream(name) == nil }
	count := len(later)
	if count > 0 && lacks(count-1) { // backups have gone on after the stream was deleted
		count = sort.Search(count, lacks)
	}
	if count == 0 {
		return nil, nil
	}

	last := r.otherPoint(ctx, later[count-1])
	head, err := r.Repository.Head(ctx, last.Stream(name))
	if err != nil {
		r.Out.say("%s: cannot tell how far it had got in point %d: %v", name, last.Number, err)
		return nil, nil
	}
	return last, head
}

// otherPoints is what a restore has read of the points after the selected one.
type otherPoints struct {
	numbers []uint64
	// read is nil until numbers is known. It has nil for a point that cannot be read.
	read map[uint64]*points.Point
}

// laterThan returns the numbers of the points after the selected point p.
func (r *Restore) laterThan(ctx context.Context, p *points.Point) []uint64 {
	if r.others.read == nil {
		all, err := r.Repository.Numbers(ctx)
		if err != nil {
			r.Out.say("the points after %d cannot be listed: %v", p.Number, err)
		}
		later := slices.DeleteFunc(slices.Clone(all), func(number uint64) bool { return number <= p.Number })
		r.others = otherPoints{numbers: later, read: map[uint64]*points.Point{}}
	}
	return r.others.numbers
}

// otherPoint returns one of the points of laterThan, or nil if it cannot be read.
func (r *Restore) otherPoint(ctx context.Context, number uint64) *points.Point {
	p, known := r.others.read[number]
	if !known {
		var err error
		if p, err = r.Repository.Point(ctx, number); err != nil {
			r.Out.say("point %d is left out: %v", number, err)
			p = nil
		}
		r.others.read[number] = p
	}
	return p
}

// reportSkip says where a restored stream goes on. next is the sequence that the server has confirmed, or 0.
func (r *Restore) reportSkip(name string, state *archive.State, next uint64) {
	switch {
	case !state.Skips():
	case next != 0:
		r.Out.say("%s: skips %d sequences, so its next message gets the sequence %d", name, next-state.LastSeq-1, next)
	default:
		r.Out.say("%s: COULD NOT SKIP the lost sequences, which needs Weir at cluster version 18. New messages get those after %d again, "+
			"so restart every client that has read the stream", name, state.LastSeq)
	}
}
