package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/admin/blob"
	"weir/node/admin/points"
	"weir/spec/gate"
)

// withIdleStream makes the points 1 and 2, of which the first has expired, and returns the name of the index that they share for the
// stream IDLE. There are so many streams that the runs for the points 3 to 5 do not audit it.
func withIdleStream(s *site, r *points.Repository) (index string) {
	s.create("IDLE", `"subjects":["idle"]`)
	s.publish("idle", "x")
	for i := range 48 {
		s.create(fmt.Sprint("OTHER", i), `"storage":"memory"`)
	}
	s.create("A", `"storage":"memory"`)
	s.create("B", `"storage":"memory"`)
	check(errors.Join(s.backup(r, 0), s.backup(r, 0)))
	time.Sleep(time.Minute)
	return must(r.Point(s.ctx, 2)).Stream("IDLE").Index.Name
}

func TestIndexThatACollectionCannotReadIsReplaced(t *testing.T) {
	gate.Only(t, "starts many servers")

	for name, c := range map[string]struct {
		every   time.Duration
		missing bool
	}{
		"corrupt":                  {},
		"missing":                  {missing: true},
		"corrupt with an interval": {every: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
				index := withIdleStream(s, r)
				store.objects[index][0] ^= 1
				if c.missing {
					delete(store.objects, index)
				}

				ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
				defer cancel()
				schedule := Schedule{Options: *s.options(time.Second), Every: c.every}
				schedule.Open = func(ctx context.Context) (*points.Repository, error) { return points.Open(ctx, store, nil) }
				check(schedule.Run(ctx))
				s.expect(t, "NOT DELETED", "IDLE: is sent anew for another point")

				if numbers, segments := must(r.Numbers(s.ctx)), store.named("segment"); !slices.Equal(numbers, []uint64{2, 3, 4}) || len(segments) != 2 {
					t.Errorf("the points are %v, and the segments %v", numbers, segments)
				}
				check(s.restore(r, 0, "T", "IDLE"))
				s.expect(t, "T: restored with 1 messages")
			})
		})
	}
}

func TestOneWrongAnswerCopiesNothingAgain(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		index, lied := withIdleStream(s, r), 0
		store.intercept = func(verb, name string, do func() error) error {
			if verb == "get" && name == index && lied == 0 {
				lied++
				return blob.ErrNotFound
			}
			return do()
		}
		check(s.backup(r, time.Second))
		s.expect(t, "NOT DELETED")
		if got := must(r.Numbers(s.ctx)); !slices.Equal(got, []uint64{2, 3}) {
			t.Errorf("the points are %v", got)
		}
	})
}

func TestRepairWithoutRoomFailsAndDeletesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		store.objects[withIdleStream(s, r)][0] ^= 1
		store.intercept = func(verb, name string, do func() error) error {
			if verb == "put" && strings.HasSuffix(name, "segment") {
				time.Sleep(time.Minute) // in which point 2 expires
				return blob.ErrFull
			}
			return do()
		}
		if err := s.backup(r, time.Second); !errors.Is(err, blob.ErrFull) {
			t.Errorf("the run returns %v", err)
		}
		if numbers, segments := must(r.Numbers(s.ctx)), store.named("segment"); !slices.Equal(numbers, []uint64{2, 3}) || len(segments) != 1 {
			t.Errorf("the points are %v, and the segments %v", numbers, segments)
		}
	})
}

func TestStreamThatWasNotBackedUpIsAuditedOutOfTurn(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		store.objects[withIdleStream(s, r)][0] ^= 1
		d := must(r.Begin(s.ctx, time.Now()))
		for _, stream := range d.Previous.Streams {
			d.Carry(stream.Name)
		}
		d.Problems = []string{"IDLE: NOT BACKED UP"}
		check(d.Commit(s.ctx, time.Now()))

		check(s.backup(must(points.Open(s.ctx, store, nil)), 0))
		check(s.restore(r, 0, "T", "IDLE"))
		s.expect(t, "T: restored with 1 messages")
	})
}
