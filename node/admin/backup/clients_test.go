package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/admin/blob"
	"weir/node/admin/points"
	"weir/sim/weirtest"
	"weir/spec/gate"
	"weir/spec/testseed"
)

// holdings is what an application has in a bucket, an object store and a work queue of one name.
type holdings struct {
	Keys, Objects map[string]string
	Jobs          []string
}

func (h holdings) clone() holdings {
	return holdings{maps.Clone(h.Keys), maps.Clone(h.Objects), slices.Clone(h.Jobs)}
}

// application uses these through the Go client, and remembers what they must hold.
type application struct {
	*site
	name string
	want holdings
}

func (s *site) js() jetstream.JetStream { return must(jetstream.New(s.nc)) }

func newApplication(s *site) *application {
	must(s.js().CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "live"}))
	must(s.js().CreateObjectStore(s.ctx, jetstream.ObjectStoreConfig{Bucket: "live"}))
	s.create("JOBS_live", `"retention":"workqueue"`)
	must(s.js().CreateConsumer(s.ctx, "JOBS_live", jetstream.ConsumerConfig{Durable: "worker"}))
	return &application{site: s, name: "live", want: holdings{Keys: map[string]string{}, Objects: map[string]string{}}}
}

func (a *application) use(random *rand.Rand) {
	js := a.js()
	keys, objects := must(js.KeyValue(a.ctx, a.name)), must(js.ObjectStore(a.ctx, a.name))
	for range 12 {
		name, value := fmt.Sprint("n", random.IntN(4)), fmt.Sprint(random.Uint64())
		switch n := random.IntN(9); {
		case n < 2:
			must(keys.PutString(a.ctx, name, value))
			a.want.Keys[name] = value
		case n == 2:
			check(keys.Delete(a.ctx, name))
			delete(a.want.Keys, name)
		case n < 5 && a.want.Objects[name] != "":
			check(objects.Delete(a.ctx, name))
			delete(a.want.Objects, name)
		case n < 6:
			must(objects.PutString(a.ctx, name, value))
			a.want.Objects[name] = value
		case n == 6 && len(a.want.Jobs) > 0:
			check(must(must(js.Consumer(a.ctx, "JOBS_"+a.name, "worker")).Next()).DoubleAck(a.ctx))
			a.want.Jobs = a.want.Jobs[1:]
		default:
			must(js.Publish(a.ctx, "JOBS_"+a.name, []byte(value)))
			a.want.Jobs = append(a.want.Jobs, value)
		}
	}
}

func (a *application) compare(t *testing.T) {
	t.Helper()
	got := holdings{Keys: map[string]string{}, Objects: map[string]string{}, Jobs: a.payloads("JOBS_" + a.name)}
	keys, objects := must(a.js().KeyValue(a.ctx, a.name)), must(a.js().ObjectStore(a.ctx, a.name))
	for _, name := range []string{"n0", "n1", "n2", "n3"} {
		if entry, err := keys.Get(a.ctx, name); !errors.Is(err, jetstream.ErrKeyNotFound) {
			got.Keys[name] = string(must(entry, err).Value())
		}
		if value, err := objects.GetString(a.ctx, name); !errors.Is(err, jetstream.ErrObjectNotFound) {
			got.Objects[name] = must(value, err)
		}
	}

	if diff := cmp.Diff(a.want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", a.name, diff)
	}
}

// Before each run the repository loses objects or is full, or the clock is wrong. Then the application goes on with what was restored.
func TestApplicationsGoOnAfterRestores(t *testing.T) {
	gate.Only(t, "restores many backups")

	for seed := range uint64(*seeds+2) / 3 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, store *memoryStore, _ *points.Repository) {
				random, live := rand.New(rand.NewPCG(testseed.Get(), seed)), newApplication(s)
				for round := range 10 {
					r := backUpDespite(t, live, store, random, (round+int(seed))%5)
					saved := live.want.clone()
					live.use(random)

					restored := &application{site: live.site, name: fmt.Sprint("copy", round), want: saved}
					if random.IntN(3) == 0 {
						restored.site, restored.name = newSite(t, weirtest.Start(t, weirtest.Seed(uint64(round+2)))), "live"
						live = restored
					}
					for _, kind := range []string{"KV_", "OBJ_", "JOBS_"} {
						check(restored.restore(r, 0, kind+restored.name, kind+"live"))
					}

					restored.compare(t)
					restored.use(random)
					restored.compare(t)
					for _, kind := range []string{"KV_", "OBJ_", "JOBS_"} {
						_ = live.call(fmt.Sprint("STREAM.DELETE.", kind, "copy", round), `{}`)
					}
					live.compare(t)
				}
			})
		})
	}
}

// backUpDespite makes some ordinary points, and a last one after a mishap.
func backUpDespite(t *testing.T, a *application, store *memoryStore, random *rand.Rand, mishap int) *points.Repository {
	const keep = 24 * time.Hour
	r := must(points.Create(a.ctx, store, nil))
	for range 4 {
		a.use(random)
		check(a.backup(r, keep))
		time.Sleep(time.Second)
	}
	before, then := must(r.Numbers(a.ctx)), time.Now()
	time.Sleep(time.Second)

	switch mishap {
	case 0, 1:
		for _, name := range store.named("") {
			if strings.HasPrefix(name, "points") || random.IntN(4) > 0 {
				continue
			}
			if store.objects[name] = store.objects[name][:len(store.objects[name])/2]; mishap == 0 {
				delete(store.objects, name)
			}
		}
	case 2:
		store.capacity = store.bytes()
		err := a.backup(r, keep)
		if err == nil { // the segments of a lost index have made room
			before, store.capacity = append(before, before[len(before)-1]+1), store.bytes()
			err = a.backup(r, keep)
		}
		if !errors.Is(err, blob.ErrFull) || !slices.Equal(must(r.Numbers(a.ctx)), before) {
			t.Fatalf("a run into a full store: %v, with the points %v of %v", err, must(r.Numbers(a.ctx)), before)
		}
		check(a.backup(r, time.Second))
		store.capacity = 0
		return r
	default:
		a.skew = time.Duration(2*mishap-7) * 400 * keep
		check(a.backup(r, keep))
		a.skew = 0
	}

	r = must(points.Create(a.ctx, store, nil))
	check(a.backup(r, keep))
	after := must(r.Numbers(a.ctx))
	if !slices.Equal(after[:min(len(before), len(after))], before) {
		t.Fatalf("the points %v have become %v", before, after)
	}
	for at, want := range map[time.Time]uint64{then: before[len(before)-1], time.Now(): after[len(after)-1]} {
		if p := must((&Selection{Repository: r, At: at, Out: &Output{Writer: &a.log}}).point(a.ctx)); p.Number != want {
			t.Fatalf("%v selects point %d, want %d", at, p.Number, want)
		}
	}
	return r
}
