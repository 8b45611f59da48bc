package points

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"weir/node/admin/blob"
)

// Draft is a point that is being written. Nothing of it shows before Commit. The caller may set Account, Origin and Apart, and add Problems.
// Different streams may be audited, added and carried at the same time.
type Draft struct {
	Point
	// Previous is the point before it, or nil. The caller may clear it before it adds a stream.
	Previous *Point
	// Readable is the newest point whose manifest is not damaged, or nil if there is none or its streams cannot be read. Unless it is
	// Previous, the draft must not refer to its objects.
	Readable *Point

	repository *Repository
	// began is the caller's time at the moment started, and lastTime that of the newest point.
	began, started, lastTime time.Time
	committed                bool

	mutex sync.Mutex // for Streams, Written, and what follows
	// objects are those that the draft has written, or tried to. leftovers are those of other attempts, sorted.
	objects, leftovers []string
	// littered is set if objects were written for this number that the point does not need.
	littered bool
	// failed is the first error of the store.
	failed error
}

// Begin starts the next point. The caller defers Discard.
func (r *Repository) Begin(ctx context.Context, now time.Time) (d *Draft, err error) {
	d = &Draft{Point: Point{Number: 1, Oldest: 1}, repository: r, began: now.UTC(), started: time.Now()}
	if err := d.findPlace(ctx); err != nil {
		return nil, err
	}
	if d.leftovers, err = d.stored(ctx); err != nil {
		return nil, err
	}

	d.littered = len(d.leftovers) > 0
	asked := slices.ContainsFunc(d.leftovers, func(name string) bool { return strings.HasSuffix(name, "."+fullRequest) })
	if asked && d.LastFull != d.Number-1 {
		d.LastFull = d.Number
	}
	return d, nil
}

// findPlace puts the draft behind the newest point.
func (d *Draft) findPlace(ctx context.Context) error {
	r := d.repository
	newest := r.newest
	r.newest = nil // until the outcome of this draft is known

	if newest != nil {
		numbers, err := r.manifests(ctx, newest.Number, 1)
		if err != nil {
			return err
		}
		if len(numbers) == 0 {
			d.Number, d.Previous, d.Readable = newest.Number+1, newest, newest
			d.inherit(newest)
			return nil
		}
	}

	numbers, newest, err := r.chain(ctx)
	if err != nil || newest == nil {
		return err
	}
	d.Number = numbers[len(numbers)-1] + 1
	// Oldest hides all earlier points for good, so the listing alone must not raise it.
	if first := numbers[0]; first > newest.Oldest && r.absent(ctx, first-1) {
		d.Oldest = first
	}
	d.inherit(newest)

	// After a damaged manifest everything is written anew: what it has dropped may be deleted.
	if err = r.readTable(ctx, newest); err == nil {
		d.Readable = newest
	}
	if newest.Number < d.Number-1 || errors.Is(err, ErrDamaged) {
		return nil
	}
	d.Previous = newest
	return err
}

func (d *Draft) inherit(p *Point) {
	d.Oldest = min(max(d.Oldest, p.Oldest, d.repository.oldest.Load()), p.Number)
	d.Account, d.Origin, d.LastFull, d.lastTime = p.Account, p.Origin, p.LastFull, p.Time
	d.ClockSteps = slices.DeleteFunc(slices.Clone(p.ClockSteps), func(number uint64) bool { return number <= d.Oldest })
}

// fullRequest is the kind of an object which asks that its point be full, unless the one before is.
const fullRequest = "full"

// MakeFull declares that the point shares nothing with earlier ones. A writer that only sends changes would always be first to take the
// number, so it is asked to make the next point a full one in that case.
func (d *Draft) MakeFull(ctx context.Context) error {
	d.LastFull = d.Number
	if d.Previous == nil {
		return nil
	}
	return d.repository.store.Put(ctx, newName(d.Number+1, fullRequest), []byte(fullRequest))
}

// Full reports whether the caller has to add all messages.
func (d *Draft) Full() bool { return d.LastFull == d.Number }

// Err returns the error of the first write that has failed. Such a draft cannot be committed.
func (d *Draft) Err() error {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return d.failed
}

// Carry adds a stream as the previous point has it, and reports whether that has it.
func (d *Draft) Carry(name string) bool {
	s := d.Previous.Stream(name)
	if s != nil {
		d.add(s)
	}
	return s != nil
}

func (d *Draft) add(s *Stream) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.Streams = append(d.Streams, *s)
}

// Commit makes the draft the newest point. After an error the point may exist or not.
func (d *Draft) Commit(ctx context.Context, now time.Time) error {
	if d.failed != nil {
		return d.failed
	}

	d.Time = now.UTC()
	if d.Time.Before(d.lastTime) {
		d.ClockSteps = append(d.ClockSteps, d.Number)
	}
	slices.SortFunc(d.Streams, func(a, b Stream) int { return strings.Compare(a.Name, b.Name) })

	if d.failed = d.writeManifest(ctx); d.failed != nil {
		return d.failed
	}
	if err := d.checkPlace(ctx); err != nil {
		return err
	}
	d.repository.newest, d.committed = new(d.Point), true
	return nil
}

func (d *Draft) writeManifest(ctx context.Context) error {
	if err := d.check(d.Number); err != nil {
		return err
	}
	p, err := d.writeTables(ctx)
	if err != nil {
		return err
	}

	r := d.repository
	manifest, err := encode(p)
	if err == nil {
		manifest, err = r.encrypt(manifest)
	}
	if err == nil {
		err = d.checkUploads(ctx)
	}
	if err == nil {
		err = r.store.Put(ctx, manifestName(d.Number), manifest)
	}
	if errors.Is(err, blob.ErrExists) {
		return fmt.Errorf("%s: %w", r, ErrSecondWriter)
	}
	return err
}

// checkPlace makes sure that the committed point ends the chain. Its number is also free if another writer is so far ahead that it has
// deleted that point, or if somebody has emptied the store.
func (d *Draft) checkPlace(ctx context.Context) error {
	r := d.repository
	numbers, err := r.manifests(ctx, max(d.Number, 2)-2, allNames)
	switch {
	case err != nil:
		return err
	case len(numbers) > 0 && numbers[len(numbers)-1] > d.Number:
		return errors.Join(fmt.Errorf("%s: %w", r, ErrSecondWriter), r.store.Delete(ctx, manifestName(d.Number)))
	case d.Previous != nil && len(numbers) == 1 && numbers[0] == d.Number && r.absent(ctx, d.Previous.Number):
		gone := fmt.Errorf("point %d has disappeared from %s, so this run cannot build on it", d.Previous.Number, r)
		return errors.Join(gone, r.store.Delete(ctx, manifestName(d.Number)))
	}
	return nil
}
