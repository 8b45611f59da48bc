package points

import (
	"context"
	"errors"
	"time"

	"weir/cmd/internal/blob"
)

// expiryShare: points expire in batches, when one is overdue by this share of the retention, because a collection reads the index of
// every stream.
const expiryShare = 30

// expire moves Oldest to the point that was the newest at the start of the retention. That one stays, so the first run after a long
// outage, which may see an empty server, does not remove the last good point.
func (d *Draft) expire(ctx context.Context, now time.Time, keep time.Duration) error {
	if keep <= 0 {
		return nil
	}

	limit := now.Add(-keep).Add(-keep / expiryShare)
	for number := d.Oldest + 1; number < d.Number; number++ {
		p, err := d.repository.Point(ctx, number)
		switch {
		case errors.Is(err, ErrDamaged), errors.Is(err, blob.ErrNotFound):
			continue
		case err != nil || p.Time.After(limit):
			return err
		}
		d.Oldest, limit = number, now.Add(-keep)
	}
	return nil
}

// Collect deletes the points that the last Commit has given up, or an earlier one, with the objects that only they need and those of
// attempts that failed in their time. It may be interrupted at any moment, and is safe beside another writer.
//
// A point never takes up an object that the one before has dropped. So of the objects that were written up to the oldest point, no
// point needs more than that one.
func (r *Repository) Collect(ctx context.Context) error {
	if r.newest == nil || r.lowest >= r.newest.Oldest {
		return nil
	}
	oldest, err := r.Point(ctx, r.newest.Oldest)
	if err != nil {
		return err
	}

	needed := map[string]bool{manifestName(oldest.Number): true}
	for i := range oldest.Streams {
		s := &oldest.Streams[i]
		x, err := r.index(ctx, s)
		if err != nil {
			return err
		}
		needed[s.Head.Name], needed[s.Index.Name] = true, true
		for _, part := range x.Segments {
			needed[part.Name] = true
		}
	}

	// The manifests go last, since they tell the next run that there is work left.
	for _, dir := range []string{dataDir, pointsDir} {
		if err := r.sweep(ctx, dir, oldest.Number, needed); err != nil {
			return err
		}
	}
	r.lowest = oldest.Number
	return nil
}

// sweep deletes the objects below dir that were written up to a point, except the needed ones.
func (r *Repository) sweep(ctx context.Context, dir string, through uint64, needed map[string]bool) error {
	var garbage []string
	err := r.store.List(ctx, dir, "", func(name string) bool {
		number, ok := numberOf(name)
		if ok && number <= through && !needed[name] {
			garbage = append(garbage, name)
		}
		return number <= through
	})

	for i := 0; err == nil && i < len(garbage); i++ {
		err = r.store.Delete(ctx, garbage[i])
	}
	return err
}
