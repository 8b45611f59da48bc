package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weir/node/admin/blob"
)

// expiryShare: points expire in batches, when one is overdue by this share of the retention, because a collection reads the index of
// every stream.
const expiryShare = 30

// Retention says which points have to stay.
type Retention struct {
	// A restore has to reach every moment within Keep before Now.
	Keep time.Duration
	Now  time.Time
	// Urgent waits for no batch, and also finishes the work of an interrupted collection.
	Urgent bool

	// first and newest are those of the origin's points that are considered, and oldest is Point.Oldest.
	first, newest, oldest uint64
	// clock is the time of the run. Points that are dated later are misdated.
	clock time.Time
}

// leapTime is how far a single run can move the retention.
const leapTime = time.Hour

// Retention returns that of the draft's origin, after it was committed or has found the store full. now is the caller's time.
func (d *Draft) Retention(now time.Time, keep time.Duration) Retention {
	k := Retention{Keep: keep, Now: now, Urgent: !d.committed, first: d.Origin.First, newest: d.Number, oldest: d.Oldest, clock: now}
	// A clock that is ahead looks like a long pause, so the next run has to confirm it. A full store gets no next point.
	if confirmed := d.lastTime.Add(leapTime); d.committed && confirmed.Before(now) {
		k.Now = confirmed
	}
	return k
}

// Kept is something that Collect has not deleted, because an object that may refer to it is corrupt or missing.
type Kept struct {
	// Text tells the operator, in a line, what that is and why.
	Text string
	// Stream is set if the object is an index of this stream.
	Stream string
}

// Collect deletes the points that the retention does not need, with the objects that only they need and those of attempts that failed in
// their time. It writes nothing, may be interrupted at any moment, and is safe beside a writer.
//
// Whatever a corrupt or missing object may refer to stays, and kept lists it.
func (r *Repository) Collect(ctx context.Context, k Retention) (kept []Kept, _ error) {
	if k.Keep <= 0 {
		return nil, nil
	}
	expired, oldest, err := r.expired(ctx, k)
	if errors.Is(err, ErrDamaged) {
		return []Kept{{Text: fmt.Sprintf("all expired points, because %v", err)}}, nil
	}
	if err != nil || oldest == 0 {
		return nil, err
	}
	if len(expired) == 0 && !k.Urgent {
		r.retained.Store(oldest)
		return nil, nil
	}

	needed, err := r.needed(ctx, oldest)
	if errors.Is(err, ErrDamaged) {
		return []Kept{{Text: fmt.Sprintf("all expired points, because point %d, which has to stay, cannot be read: %v", oldest, err)}}, nil
	}
	if err != nil {
		return nil, err
	}
	if oldest > max(k.first, k.oldest) {
		r.narrow(ctx, needed, oldest-1)
	}

	// If the store refuses this, the points stay whole and listed.
	if err := r.store.Delete(ctx, expired...); err != nil {
		return nil, err
	}
	if k.first == 0 {
		r.oldest.Store(oldest)
	}
	return needed.explain(), r.sweep(ctx, dataDir, k.first, oldest, needed)
}

// expired returns the point that was the newest at the start of the retention, or else the first, and the manifests before it. That
// point stays, so a long outage does not cost the last good one. The error is ErrDamaged if that point cannot be determined.
func (r *Repository) expired(ctx context.Context, k Retention) (names []string, oldest uint64, err error) {
	start := k.Now.Add(-k.Keep)
	limit := start.Add(-k.Keep / expiryShare)
	if k.Urgent {
		limit = start
	}

	// Most runs have nothing to delete. The oldest point alone tells that, whereas a listing takes a request for each thousand points.
	if retained := r.retained.Load(); !k.Urgent && retained >= max(k.first, k.oldest, 1) {
		p, err := r.Manifest(ctx, retained)
		if err == nil && p.Time.After(limit) && !p.Time.After(k.clock) {
			return nil, retained, nil
		}
	}

	numbers, err := r.candidates(ctx, k)
	if err != nil {
		return nil, 0, err
	}

	var passed []string
	var reached time.Time
	var unread []uint64
	for _, number := range numbers {
		if number > k.newest {
			break
		}
		p, err := r.Manifest(ctx, number)
		switch {
		case number < k.oldest:
		case errors.Is(err, ErrDamaged), errors.Is(err, blob.ErrNotFound): // it goes when a later point is old enough
			unread = append(unread, number)
		case err != nil:
			return nil, 0, err
		case p.Time.After(k.clock), p.Time.Before(reached): // it is misdated, and goes when a later point is old enough
		case p.Time.After(limit) && oldest == 0 && len(passed) == 0:
			return nil, number, nil
		case p.Time.After(limit):
			return names, oldest, nil
		default:
			if err := r.checkOlder(p, unread); err != nil {
				return nil, 0, err
			}
			names, oldest, reached = passed, number, p.Time
		}

		if len(names) > 0 {
			limit = start
		}
		passed = append(passed, manifestName(number))
	}
	return names, oldest, nil
}

// checkOlder makes sure that the unread points before p are older than p. They may not be if the clock was set back after one of them.
func (r *Repository) checkOlder(p *Point, unread []uint64) error {
	for _, step := range p.ClockSteps {
		if slices.Contains(unread, step-1) {
			return r.damaged(manifestName(step-1), errors.New("its age is not known, as the next point has an earlier date; if that lasts, delete this file"))
		}
	}
	return nil
}

// candidates returns the numbers of the origin's manifests, ascending. A point that a listing leaves out would lose its objects and keep
// its manifest. Points are numbered consecutively, so a gap is believed only if a second listing has it too.
func (r *Repository) candidates(ctx context.Context, k Retention) ([]uint64, error) {
	above := max(k.first, 1) - 1
	numbers, err := r.manifests(ctx, above, allNames)
	if err != nil || len(numbers) == 0 {
		return nil, err
	}

	first, last := numbers[0], numbers[len(numbers)-1]
	if first <= max(k.first, k.oldest) && last-first+1 == uint64(len(numbers)) {
		return numbers, nil
	}
	again, err := r.manifests(ctx, above, allNames)
	return slices.Compact(slices.Sorted(slices.Values(append(numbers, again...)))), err
}

// sweep deletes the objects below dir that were written for the points first to last, except those that are needed.
func (r *Repository) sweep(ctx context.Context, dir string, first, last uint64, needed *needs) error {
	var garbage []string
	err := r.store.List(ctx, dir, dirOf(first), dirOf(last+1), func(name string) bool {
		number, ok := numberOf(name)
		if ok && number >= first && number <= last && !needed.has(name, number) {
			garbage = append(garbage, name)
		}
		return true
	})
	if err != nil {
		return err
	}
	return r.store.Delete(ctx, garbage...)
}
