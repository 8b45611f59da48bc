package points

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weir/cmd/internal/blob"
)

// Draft is a point that is being written. Nothing of it shows before Commit. The caller may set Account and add Problems.
type Draft struct {
	Point
	// Previous is the point before it, or nil.
	Previous *Point

	repository *Repository
	began      time.Time
	// objects are those that the draft has written, or tried to.
	objects []string
	// failed is the first error of the store.
	failed error
}

// Begin starts the next point. The caller defers Discard.
func (r *Repository) Begin(ctx context.Context, now time.Time) (*Draft, error) {
	d := &Draft{Point: Point{Number: 1, Oldest: 1}, repository: r, began: now.UTC()}
	newest := r.newest
	r.newest = nil // until the outcome of this draft is known

	if newest != nil {
		d.Number = newest.Number + 1
	} else {
		numbers, found, err := r.chain(ctx)
		if err != nil {
			return nil, err
		}
		if found == nil {
			r.lowest = 1
			return d, nil
		}
		newest, r.lowest, d.Number = found, numbers[0], numbers[len(numbers)-1]+1
	}

	d.Oldest, d.Account = newest.Oldest, newest.Account
	// After a damaged manifest everything is written anew: what it has dropped may be deleted.
	if newest.Number == d.Number-1 {
		d.Previous = newest
	}
	return d, nil
}

// Err returns the error of the first write that has failed. Such a draft cannot be committed.
func (d *Draft) Err() error { return d.failed }

// put writes a new object.
func (d *Draft) put(ctx context.Context, kind string, plain []byte) (Object, error) {
	data, err := d.repository.encrypt(plain)
	if err != nil {
		return Object{}, err
	}

	o := Object{Name: newName(d.Number, kind), SHA256: checksum(data)}
	d.objects = append(d.objects, o.Name)
	d.Written += int64(len(data))
	if d.failed == nil {
		d.failed = d.repository.store.Put(ctx, o.Name, data)
	}
	return o, d.failed
}

// Carry adds a stream as the previous point has it, and reports whether that has it.
func (d *Draft) Carry(name string) bool {
	s := d.Previous.Stream(name)
	if s != nil {
		d.Streams = append(d.Streams, *s)
	}
	return s != nil
}

// Commit makes the draft the newest point, and gives up the points that no moment within keep needs; 0 keeps all. Collect deletes them.
// After an error the point may exist or not.
func (d *Draft) Commit(ctx context.Context, now time.Time, keep time.Duration) error {
	if d.failed != nil {
		return d.failed
	}

	r := d.repository
	d.Time = now.UTC()
	// A search by time relies on the order, also if the clock was set back.
	if d.Previous != nil && !d.Time.After(d.Previous.Time) {
		d.Time = d.Previous.Time.Add(1)
	}
	if err := errors.Join(d.check(d.Number), d.expire(ctx, now, keep)); err != nil {
		return err
	}
	manifest, err := encode(&d.Point)
	if err == nil {
		manifest, err = r.encrypt(manifest)
	}
	if err != nil {
		return err
	}

	err = r.store.Put(ctx, manifestName(d.Number), manifest)
	if errors.Is(err, blob.ErrExists) {
		return fmt.Errorf("%s: %w", r, ErrSecondWriter)
	}
	d.objects = nil // even after an error the manifest may arrive, and then needs them
	if err != nil {
		return err
	}

	if err := d.checkPlace(ctx); err != nil {
		return err
	}
	r.newest = new(d.Point)
	return nil
}

// checkPlace makes sure that the committed point ends the chain. Its number is also free if another writer is so far ahead that it has
// deleted that point, or if somebody has emptied the store.
func (d *Draft) checkPlace(ctx context.Context) error {
	r := d.repository
	numbers, err := r.manifests(ctx, max(d.Number, 2)-2)
	switch {
	case err != nil:
		return err
	case len(numbers) > 0 && numbers[len(numbers)-1] > d.Number:
		return fmt.Errorf("%s: %w", r, ErrSecondWriter)
	case d.Previous != nil && len(numbers) == 1 && numbers[0] == d.Number:
		gone := fmt.Errorf("point %d has disappeared from %s, so this run cannot build on it", d.Previous.Number, r)
		return errors.Join(gone, r.store.Delete(ctx, manifestName(d.Number)))
	}
	return nil
}

// discardTimeout bounds the cleaning up after a run that has failed or was interrupted.
const discardTimeout = 10 * time.Second

// Discard deletes the objects of a draft that cannot become a point, so that failing runs do not fill the store. After Commit it does
// nothing. Collect finds what it leaves.
func (d *Draft) Discard(ctx context.Context) { d.discardFrom(ctx, 0) }

func (d *Draft) discardFrom(ctx context.Context, first int) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()

	for _, name := range d.objects[first:] {
		if d.repository.store.Delete(ctx, name) != nil {
			break
		}
	}
	d.objects = d.objects[:first]
}
