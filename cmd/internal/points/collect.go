package points

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"weir/cmd/internal/blob"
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

// Collect deletes the points that the retention does not need, with the objects that only they need and those of attempts that failed in
// their time. It writes nothing, may be interrupted at any moment, and is safe beside a writer.
func (r *Repository) Collect(ctx context.Context, k Retention) error {
	if k.Keep <= 0 {
		return nil
	}
	expired, oldest, err := r.expired(ctx, k)
	if err != nil || oldest == 0 {
		return err
	}
	if len(expired) == 0 && !k.Urgent {
		r.retained.Store(oldest)
		return nil
	}

	// If the store refuses this, the points stay whole and listed.
	if err := r.store.Delete(ctx, expired...); err != nil {
		return err
	}
	if k.first == 0 {
		r.oldest.Store(oldest)
	}
	return r.sweep(ctx, dataDir, k.first, oldest)
}

// expired returns the point that was the newest at the start of the retention, or else the first, and the manifests before it. That
// point stays, so a long outage does not cost the last good one.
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

	numbers, err := r.manifests(ctx, max(k.first, 1)-1, allNames)
	if err != nil {
		return nil, 0, err
	}

	var passed []string
	var reached time.Time
	for _, number := range numbers {
		if number > k.newest {
			break
		}
		p, err := r.Manifest(ctx, number)
		switch {
		case errors.Is(err, ErrDamaged), errors.Is(err, blob.ErrNotFound), number < k.oldest:
		case err != nil:
			return nil, 0, err
		case p.Time.After(k.clock), p.Time.Before(reached): // it is misdated, and goes when a later point is old enough
		case p.Time.After(limit) && oldest == 0 && len(passed) == 0:
			return nil, number, nil
		case p.Time.After(limit):
			return names, oldest, nil
		default:
			names, oldest, reached = passed, number, p.Time
		}

		if len(names) > 0 {
			limit = start
		}
		passed = append(passed, manifestName(number))
	}
	return names, oldest, nil
}

// sweep deletes the objects below dir that were written for the points first to last, unless last or a later point needs them.
func (r *Repository) sweep(ctx context.Context, dir string, first, last uint64) error {
	needed, err := r.needed(ctx, last)
	if err != nil || needed == nil {
		return err
	}

	var garbage []string
	err = r.store.List(ctx, dir, dirOf(first), func(name string) bool {
		number, ok := numberOf(name)
		if ok && number >= first && number <= last && !needed[name] {
			garbage = append(garbage, name)
		}
		return number <= last
	})
	if err != nil {
		return err
	}
	return r.store.Delete(ctx, garbage...)
}

// needed returns the objects up to a point that it or a later one needs, or nil if there is no such point.
//
// A point never takes up an object that the one before has dropped, so the first that can be read in full answers for all later ones. A
// second is asked in case the first is a manifest that arrived after its number had expired.
func (r *Repository) needed(ctx context.Context, from uint64) (needed map[string]bool, err error) {
	numbers, err := r.manifests(ctx, from-1, allNames)
	if err != nil {
		return nil, err
	}

	indexes := map[string]error{}
	for complete := 0; complete < 2 && len(numbers) > 0; numbers = numbers[1:] {
		p, err := r.Point(ctx, numbers[0])
		if err == nil {
			if needed == nil {
				needed = map[string]bool{}
			}
			err = r.mark(ctx, p, needed, indexes)
		}

		if err == nil {
			complete++
		} else if !errors.Is(err, ErrDamaged) {
			return nil, err
		}
	}
	return needed, nil
}

// mark adds the objects of a point to needed, and goes on after damage. indexes has the outcome for those that were read before.
func (r *Repository) mark(ctx context.Context, p *Point, needed map[string]bool, indexes map[string]error) (damage error) {
	for _, o := range slices.Concat(p.Tables[0].Objects, p.Tables[1].Objects) {
		needed[o.Name] = true
	}

	for i := range p.Streams {
		s := &p.Streams[i]
		for _, o := range slices.Concat([]Object{s.Head, s.Index}, s.HeadPatches.Objects, s.IndexPatches.Objects) {
			needed[o.Name] = true
		}
		if err, read := indexes[s.indexName()]; read {
			damage = cmp.Or(damage, err)
			continue
		}

		x, err := r.index(ctx, s)
		indexes[s.indexName()] = err
		if errors.Is(err, ErrDamaged) {
			damage = err
			continue
		}
		if err != nil {
			return err
		}
		for _, part := range x.Segments {
			needed[part.Name] = true
		}
	}
	return damage
}
