package points

import (
	"context"
	"time"

	"weir/model/archive"
	"weir/model/seqset"
)

const (
	// deadTime is how long new points may use a segment that holds a removed message.
	deadTime = 7 * 24 * time.Hour
	// sparseRatio: a segment is rewritten when less than one in so many of its messages is live.
	sparseRatio = 4
	// mergeCount small segments or more are merged, into at most a mergeShare-th of a full one.
	mergeCount = 8
	mergeShare = 4
)

func (d *Draft) overdue(deadSince time.Time) bool {
	return !deadSince.IsZero() && d.began.Sub(deadSince) >= deadTime
}

func earliestDeath(segments []segment) (earliest time.Time) {
	for _, s := range segments {
		if s.DeadSince.IsZero() {
			continue
		}
		if earliest.IsZero() || s.DeadSince.Before(earliest) {
			earliest = s.DeadSince
		}
	}
	return earliest
}

// compact returns segments with the same live messages, in which small and mostly dead ones are replaced. The server takes no part.
func (d *Draft) compact(ctx context.Context, owner string, segments []segment, live *seqset.Set) ([]segment, error) {
	out := segmentWriter{draft: d, owner: owner}
	add := func(m *archive.Message) error { return out.add(ctx, m) }

	merging := 0
	for i, s := range segments {
		alive := live.CountRange(s.First, s.Last)
		if alive < s.Messages && s.DeadSince.IsZero() {
			s.DeadSince = d.began
		}
		if merging == 0 {
			merging = mergeable(segments[i:], d.repository.SegmentBytes/mergeShare)
		}

		if merging > 0 || alive*sparseRatio < s.Messages || d.overdue(s.DeadSince) {
			merging = max(merging-1, 0)
			if err := d.repository.readSegment(ctx, &s, live, add); err != nil {
				return nil, err
			}
			continue
		}

		if err := out.flush(ctx); err != nil {
			return nil, err
		}
		out.segments = append(out.segments, s)
	}

	err := out.flush(ctx)
	return out.segments, err
}

// mergeable returns how many of the first segments to merge. A merge at least doubles the segment of each message, so that none is
// written often.
func mergeable(segments []segment, room int) (count int) {
	total, largest := 0, 0
	for i, s := range segments {
		total += s.Bytes
		largest = max(largest, s.Bytes)
		if total > room {
			break
		}
		if i+1 >= mergeCount && total >= 2*largest {
			count = i + 1
		}
	}
	return count
}
