package points

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"weir/node/admin/blob"
)

// A point takes over objects without reading them, so one that the store has lost would spoil all later points. To look for all in each
// run would make its cost follow the state. So streams and their segments take turns, by the number of the point.
const (
	// auditStreams and auditSegments are how many of each a run looks for.
	auditStreams  = 16
	auditSegments = 128
	// auditRequests is how many segments of a stream are looked for at a time.
	auditRequests = 8
)

// Audit checks a stream of the previous point, if it is its turn. With ErrDamaged, the messages from the returned sequence on have to be
// added again. A stream that the previous run could not read does not wait for its turn, because that run may have left a repair undone.
func (d *Draft) Audit(ctx context.Context, name string) (from uint64, err error) {
	streams := d.Previous.Streams
	place := 0
	for streams[place].Name != name { // no copy of the others, which are being audited too
		place++
	}
	streamTurns := turns(len(streams), auditStreams)
	if uint64(place)%streamTurns != d.Number%streamTurns && !d.Previous.Failed(name) {
		return 0, nil
	}

	r, s := d.repository, &streams[place]
	x, err := r.index(ctx, s)
	if err != nil {
		return 1, err
	}
	_, headErr := r.Head(ctx, s)
	if errors.Is(headErr, ErrDamaged) {
		s.HeadSum = "" // so that it is written again
	}

	results := make([]error, len(x.Segments))
	segmentTurns := turns(len(x.Segments), auditSegments/min(len(streams), auditStreams))
	var group errgroup.Group
	group.SetLimit(auditRequests)
	for i := d.Number / streamTurns % segmentTurns; i < uint64(len(results)); i += segmentTurns {
		group.Go(func() error {
			results[i] = r.find(ctx, x.Segments[i].Object)
			return results[i]
		})
	}
	if group.Wait() != nil {
		first := slices.IndexFunc(results, func(err error) bool { return err != nil })
		return x.Segments[first].First, results[first]
	}

	last, _ := x.live.Last()
	return last + 1, headErr
}

func turns(count, each int) uint64 { return uint64(max((count+each-1)/each, 1)) }

// find returns ErrDamaged unless an object is there, with its length.
func (r *Repository) find(ctx context.Context, o Object) error {
	if _, ok := numberOf(o.Name); !ok {
		return r.missing(o.Name)
	}

	size, err := r.store.Size(ctx, o.Name)
	switch {
	case errors.Is(err, blob.ErrNotFound):
		return r.missing(o.Name)
	case err == nil && o.Size != 0 && size != o.Size:
		return r.damaged(o.Name, fmt.Errorf("it has %d of %d bytes", size, o.Size))
	}
	return err
}
