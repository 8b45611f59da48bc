package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weir/node/admin/blob"
	"weir/node/admin/points"
	"weir/sim/weirtest"
)

func expectNoPoint(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, errNothingToSave) {
		t.Errorf("the run ends with %v, want %v", err, errNothingToSave)
	}
}

func TestAnotherOriginExpiresNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.publish("s", "real")
		check(s.backup(r, 0))

		other := newSite(t, weirtest.Start(t, weirtest.Seed(2)))
		other.PowerCut() // simulated servers have the same id until they restart
		time.Sleep(time.Minute)
		expectNoPoint(t, other.backup(r, time.Second))
		other.expect(t, "NO POINT")
		other.create("S", `"subjects":["s"]`)
		for range 4 {
			time.Sleep(time.Minute)
			check(other.backup(r, time.Second))
		}
		if got := must(r.Numbers(s.ctx)); !slices.Equal(got, []uint64{1, 4, 5}) {
			t.Errorf("the points are %v", got)
		}
		check(other.restore(r, 1, "OLD", "S"))
		other.expect(t, "no longer expire", "OLD: restored with 1 messages")

		options := other.options(time.Second)
		options.SameOrigin = true
		check(runAndCollect(s.ctx, r, options))
		if got := must(r.Numbers(s.ctx)); got[0] != 4 {
			t.Errorf("the points are %v", got)
		}
	})
}

func TestRunWithoutAPointIsNoSuccessForTheAlert(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		file := filepath.Join(t.TempDir(), "backup.prom")
		run := func(s *site) (wroteMetrics bool, _ error) {
			open := func(context.Context) (*points.Repository, error) { return r, nil }
			err := (&Schedule{Options: *s.options(0), Open: open, MetricsFile: file}).Run(s.ctx)
			return os.Remove(file) == nil, err
		}

		s.create("S", `"subjects":["s"]`)
		if !must(run(s)) {
			t.Error("a run that made a point is not reported")
		}

		wiped := newSite(t, weirtest.Start(t, weirtest.Seed(2)))
		wiped.PowerCut() // simulated servers have the same id until they restart
		wroteMetrics, err := run(wiped)
		expectNoPoint(t, err)
		if wroteMetrics {
			t.Error("a run that made no point is reported as a success")
		}
		wiped.expect(t, "NO POINT")
	})
}

func TestOnlyAClusterBesideTheOriginIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		// Simulated clusters share their ids and addresses, and so the points have to name others.
		disguise := func() {
			time.Sleep(time.Minute)
			d := must(r.Begin(s.ctx, time.Now()))
			d.Origin.Servers, d.Origin.Addresses = nil, []string{"elsewhere"}
			d.Carry("S")
			check(d.Commit(s.ctx, time.Now()))
			time.Sleep(time.Minute)
		}
		other := newSite(t, weirtest.Start(t, weirtest.Seed(2)))
		other.create("S", `"subjects":["s"]`)
		check(s.backup(r, 0))
		disguise()
		if err := other.backup(r, time.Second); !errors.Is(err, errOtherOrigin) {
			t.Fatalf("a run against a cluster beside the origin: %v", err)
		}

		// Now it looks like a fresh install. If that was a mistake, the first cluster is not locked out.
		check(other.call("STREAM.DELETE.S", `{}`))
		other.create("S", `"subjects":["s"]`)
		for _, next := range []*site{other, s} {
			check(next.backup(r, time.Second))
			next.expect(t, "ANOTHER ORIGIN")
			disguise()
		}
		if got := must(r.Numbers(s.ctx)); len(got) != 6 {
			t.Errorf("the points are %v", got)
		}
	})
}

func TestDeletingDelaysNoPointAndHidesNone(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		store.intercept = func(verb, _ string, do func() error) error {
			if verb == "delete" {
				time.Sleep(time.Minute)
				return errors.New("access denied")
			}
			return do()
		}

		ctx, cancel := context.WithTimeout(s.ctx, 95*time.Second)
		defer cancel()
		schedule := Schedule{Options: *s.options(time.Second), Every: 10 * time.Second}
		schedule.Open = func(context.Context) (*points.Repository, error) { return r, nil }
		check(schedule.Run(ctx))
		if got := must(r.Numbers(s.ctx)); len(got) != 10 {
			t.Errorf("the points are %v", got)
		}
		s.expect(t, "old points could not be deleted")
	})
}

func TestFailedRunsAreTakenUp(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, _ *points.Repository) {
		store := newStore()
		r := must(points.Create(s.ctx, store, must(points.NewKey())))
		r.SegmentBytes = 1
		s.create("S", `"subjects":["s"]`)
		for range 5 {
			s.publish("s", "x")
		}

		var sent atomic.Int32
		store.intercept = func(verb, name string, do func() error) error {
			if verb == "put" && strings.HasSuffix(name, "segment") && sent.Add(1)%3 == 0 {
				return errInjected
			}
			return do()
		}
		for _, want := range []error{errInjected, errInjected, nil} {
			if err := s.backup(r, 0); !errors.Is(err, want) {
				t.Fatalf("%v, want %v", err, want)
			}
			if want != nil && sent.Load() > 3 {
				check(s.call("STREAM.MSG.DELETE.S", `{"seq":2}`))
			}
		}

		check(s.restore(r, 0, "T", "S"))
		if got := store.named("segment"); len(got) != 4 {
			t.Errorf("four messages take %v", got)
		}
	})
}

func TestFullRunBesideTheService(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.publish("s", "x")
		check(s.backup(r, 0))
		store.objects[store.named("segment")[0]][20] ^= 1

		service := must(points.Open(s.ctx, &memoryStore{objects: store.objects}, nil))
		store.intercept = func(verb, name string, do func() error) error {
			if verb == "put" && strings.HasSuffix(name, "index") {
				check(s.backup(service, 0))
			}
			return do()
		}
		options := s.options(0)
		options.Full = true
		check(runAndCollect(s.ctx, r, options))
		check(s.restore(r, 0, "T", "S"))
	})
}

func TestRunSaysWhatItKeepsBecauseOfABadRead(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.publish("s", "x")
		check(errors.Join(s.backup(r, 0), s.backup(r, 0)))
		time.Sleep(time.Minute)

		committed := false
		store.intercept = func(verb, name string, do func() error) error {
			committed = committed || verb == "put" && strings.HasPrefix(name, "points/")
			if committed && verb == "get" && strings.HasSuffix(name, "index") {
				return blob.ErrNotFound
			}
			return do()
		}
		check(s.backup(r, time.Second))
		s.expect(t, "NOT DELETED: the old messages of S", ".index is missing")

		store.intercept = nil
		check(s.restore(r, 2, "T", "S"))
		s.expect(t, "T: restored with 1 messages")
	})
}

func TestWipedServerMakesNoPointAfterAnUnreadableOne(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		check(errors.Join(s.backup(r, 0), s.backup(r, 0)))
		store.objects[store.named(".json.gz")[1]] = nil

		wiped := newSite(t, weirtest.Start(t, weirtest.Seed(2)))
		wiped.PowerCut() // simulated servers have the same id until they restart
		expectNoPoint(t, wiped.backup(must(points.Open(s.ctx, store, nil)), time.Second))
		wiped.expect(t, "NO POINT")
	})
}

func TestADamagedPointDecidesNothingAboutTheOrigin(t *testing.T) {
	for name, c := range map[string]struct {
		wiped  bool
		oldest uint64
	}{
		"another server expires nothing": {wiped: true, oldest: 1},
		"the restarted server goes on":   {oldest: 5},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
				s.create("S", `"subjects":["s"]`)
				s.publish("s", "real")
				check(errors.Join(s.backup(r, 0), s.backup(r, 0)))
				store.objects[store.named(".json.gz")[1]] = nil

				if c.wiped {
					s = newSite(t, weirtest.Start(t, weirtest.Seed(2)))
					s.create("NEW", `"subjects":["s"]`)
				}
				s.PowerCut() // simulated servers have the same id until they restart
				r = must(points.Open(s.ctx, store, nil))
				for range 4 {
					time.Sleep(time.Minute)
					check(s.backup(r, time.Second))
				}
				if got := must(r.Numbers(s.ctx)); got[0] != c.oldest {
					t.Errorf("the points are %v, want %d as the oldest", got, c.oldest)
				}
			})
		})
	}
}
