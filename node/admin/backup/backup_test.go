package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/model/archive"
	"weir/node/admin/points"
	"weir/sim/weirtest"
	"weir/spec/gate"
)

func simulate(t *testing.T, test func(*testing.T, *site, *memoryStore, *points.Repository), options ...weirtest.Option) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		store := newStore()
		test(t, newSite(t, c), store, must(points.Create(t.Context(), store, nil)))
	}, options...)
}

func TestOnlyChangesAreSent(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("EMPTY", `"storage":"memory"`)
		s.create("S", `"subjects":["s.*"],"max_msgs_per_subject":1`)
		for i := range 100 {
			s.publish(fmt.Sprint("s.", i), "old")
		}
		check(s.call("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`))
		s.publish("$JS.API.CONSUMER.MSG.NEXT.S.C", "1")
		check(s.backup(r, 0))

		s.PowerCut()
		s.publish("s.99", "new")
		check(s.backup(r, 0))
		if !strings.Contains(s.log.String(), "wrote 1 messages") {
			t.Error("more than the new message was sent")
		}

		time.Sleep(time.Second)
		store.intercept = func(verb, name string, do func() error) error {
			if verb == "put" && strings.HasPrefix(name, "data") {
				t.Errorf("idle streams cost a %s of %s", verb, name)
			}
			return do()
		}
		check(s.backup(must(points.Open(s.ctx, store, nil)), time.Hour))
	})
}

func TestMemoryStreamAndMessageOfNULs(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
			s.create("S", fmt.Sprintf(`"subjects":["*"],"storage":%q`, storage))
			want := []string{"\x00\x00", "", "text"}
			for _, payload := range want {
				s.publish("\x00", payload)
				check(s.backup(r, 0))
			}

			check(s.call("STREAM.DELETE.S", `{}`))
			check(s.restore(r, 0, ""))
			if got := s.payloads("S"); !slices.Equal(got, want) {
				t.Errorf("%s: %q", storage, got)
			}
		})
	}
}

// The stream is larger than the window, so the server has to wait for the store. It then dies in the middle of the transfer.
func TestSlowStoreAndServerThatDies(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		noise, payload := rand.NewChaCha8([32]byte{}), make([]byte, 512<<10)
		for range 16 {
			must(noise.Read(payload))
			s.publish("s", string(payload))
		}
		want := s.content("S")

		r.SegmentBytes = 1 << 20
		puts := 0
		store.intercept = func(verb, _ string, do func() error) error {
			if verb == "put" {
				puts++
			}
			if verb == "put" && puts == 1 {
				s.PowerCut()
			}
			time.Sleep(8 * time.Second)
			return do()
		}
		check(s.backup(r, 0))
		check(s.call("STREAM.DELETE.S", `{}`))
		check(s.restore(r, 0, ""))
		if got := s.content("S"); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

// Messages arrive between the moments of any two streams.
func TestCopiesNeitherLoseNorDouble(t *testing.T) {
	gate.Only(t, "starts many servers")

	for _, retention := range []string{"limits", "interest", "workqueue"} {
		for _, link := range []string{`"mirror":{"name":%q}`, `"sources":[{"name":%q}]`} {
			for _, second := range []string{`"mirror":{"name":"B"}`, `"sources":[{"name":"B"}]`} {
				t.Run(retention+"/"+link[1:7]+"/"+second[1:7], func(t *testing.T) {
					simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
						s.create("C", fmt.Sprintf(`"retention":%q`, retention))
						s.create("B", fmt.Sprintf(link, "C"))
						s.create("A", second)
						checkCopies(t, s, store, r)
					})
				})
			}
		}
	}
}

func checkCopies(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
	var published []string
	turn := make(chan struct{}, 1)
	publish := func() {
		defer acquire(turn)()
		published = append(published, fmt.Sprint(len(published)))
		s.publish("C", published[len(published)-1])
		time.Sleep(2 * time.Second)
	}
	publish()
	store.intercept = func(verb, name string, do func() error) error {
		if verb == "put" && strings.HasSuffix(name, ".head") {
			publish()
		}
		return do()
	}
	check(s.backup(r, 0))

	// The origin is in use for a while before its copies are back.
	store.intercept = nil
	target := newSite(t, weirtest.Start(t))
	check(target.restore(r, 0, "", "C"))
	time.Sleep(10 * time.Second)
	target.publish("C", "early")
	check(target.restore(r, 0, "", "A", "B"))
	target.publish("C", "late")
	time.Sleep(20 * time.Second)
	check(target.restore(r, 0, "")) // it recognizes the streams, although they have moved on

	for _, name := range []string{"A", "B"} {
		got := target.payloads(name)
		old := min(max(len(got)-2, 1), len(published))
		if want := append(published[:old:old], "early", "late"); !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestStreamWithoutLeaderCostsTheOthersNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("ONE", `"num_replicas":1`)
		s.create("THREE", `"num_replicas":3`)
		s.publish("ONE", "x")
		check(s.backup(r, 0))

		s.publish("THREE", "x")
		s.KillLeader("ONE")
		time.Sleep(10 * time.Second)
		err := s.backup(r, 0)
		p := must(r.Point(s.ctx, 2))
		if !errors.Is(err, ErrIncomplete) || len(p.Problems) != 1 || p.Stream("ONE").Messages != 1 || p.Stream("THREE").Messages != 1 {
			t.Fatalf("%v: %+v", err, p)
		}
	}, weirtest.Servers(3))
}

func TestBucketsUnderAnotherName(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		js := must(jetstream.New(s.nc))
		must(must(js.CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "a"})).PutString(s.ctx, "key", "value"))
		must(must(js.CreateObjectStore(s.ctx, jetstream.ObjectStoreConfig{Bucket: "a"})).PutString(s.ctx, "name", "object"))
		check(s.backup(r, 0))
		check(s.restore(r, 0, "KV_b", "KV_a"))
		check(s.restore(r, 0, "OBJ_b", "OBJ_a"))

		value := must(must(js.KeyValue(s.ctx, "b")).Get(s.ctx, "key")).Value()
		object := must(must(js.ObjectStore(s.ctx, "b")).GetString(s.ctx, "name"))
		if string(value) != "value" || object != "object" {
			t.Fatalf("%q, %q", value, object)
		}
	})
}

// Up to 0.14.0, such a copy kept its subjects, and the manual's steps appended it to the bucket and then deleted it.
func TestBucketIsNotCopiedUnderTheNameThatUsedToKeepItsSubjects(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("KV_a", `"subjects":["$KV.a.>"]`)
		s.create("OBJ_a", `"subjects":["$O.a.>"]`)
		s.create("ORDERS", `"subjects":["orders"]`)
		check(s.backup(r, 0))

		for _, name := range []string{"KV_a", "OBJ_a"} {
			if err := s.restore(r, 0, name+"_SINCE", name); err == nil || s.read(name+"_SINCE", func(*archive.Message) {}) != nil {
				t.Errorf("%s is copied: %v", name, err)
			}
			s.expect(t, "--missing")
		}
		check(errors.Join(s.restore(r, 0, "ORDERS_SINCE", "ORDERS"), s.restore(r, 0, "KV_b_SINCE", "KV_a")))
	})
}

func TestRenamedBucketHasNothingUnderItsOldName(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("KV_origin", `"subjects":["$KV.origin.>"]`)
		s.create("KV_a", `"subjects":["$KV.a.>"],"republish":{"src":"$KV.a.>","dest":"feed.>"},
			"subject_transform":{"src":"$KV.a.alias","dest":"$KV.a.key"},
			"sources":[{"name":"KV_origin","subject_transforms":[{"src":"$KV.origin.>","dest":"$KV.a.>"}]}]`)
		check(errors.Join(s.backup(r, 0), s.call("STREAM.DELETE.KV_a", `{}`), s.restore(r, 0, "KV_b", "KV_a")))
		s.expect(t, "KV_b: does not get the sources of KV_a")

		feed := must(s.nc.SubscribeSync("feed.>"))
		s.publish("$KV.origin.other", "sourced")
		s.publish("$KV.b.alias", "own")
		if m, err := feed.NextMsg(time.Minute); err != nil || m.Subject != "feed.key" {
			t.Errorf("republished: %v, %v", m, err)
		}

		time.Sleep(10 * time.Second)
		var subjects []string
		s.read("KV_b", func(m *archive.Message) { subjects = append(subjects, string(m.Subject)) })
		if !slices.Equal(subjects, []string{"$KV.b.key"}) {
			t.Errorf("the bucket has %q", subjects)
		}
	})
}

func TestScheduleOutlastsAFullStoreAndKeepsItsRetention(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		start := time.Now()
		store.intercept = func(verb, _ string, do func() error) error {
			if verb == "put" && time.Since(start)/time.Minute == 2 {
				return errors.New("no space left")
			}
			return do()
		}

		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Minute+time.Second)
		defer cancel()
		out := &Output{Writer: &s.log}
		schedule := Schedule{Options: Options{Server: s.client, Keep: 150 * time.Second, Out: out}, Every: time.Minute}
		schedule.Open = func(ctx context.Context) (*points.Repository, error) { return points.Open(ctx, store, nil) }
		check(schedule.Run(ctx))

		metrics := must(schedule.registry.Gather())
		failures, last := metrics[0].Metric[0].Counter.GetValue(), metrics[2].Metric[0].Gauge.GetValue()
		if failures != 1 || int64(last) != start.Unix()+600 {
			t.Errorf("%v failures, last success at %v", failures, last)
		}
		if got := must(r.Numbers(s.ctx)); !slices.Equal(got, []uint64{7, 8, 9, 10}) {
			t.Errorf("the points are %v", got)
		}
		if p := must((&Selection{Repository: r, At: time.Now().Add(-90 * time.Second), Out: out}).point(s.ctx)); p.Number != 8 {
			t.Errorf("point %d is selected", p.Number)
		}
	})
}

func TestStreamsOfADeadServerAreAwaitedOnceAndMissedByARestore(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		for i := range 12 {
			s.create(fmt.Sprint("ONE", i), `"num_replicas":1`)
		}
		s.create("THREE", `"num_replicas":3`)
		s.KillLeader("ONE0")
		time.Sleep(10 * time.Second)

		requests := must(s.nc.SubscribeSync("$JS.API.STREAM.SNAPSHOT.*"))
		began := time.Now()
		err := s.backup(r, 0)
		if took := time.Since(began); took > 9*time.Second {
			t.Errorf("the run took %v", took)
		}
		check(s.nc.Flush())
		asked, _, _ := requests.Pending()
		asked -= 2 // these begin and end the moment
		if missing := len(must(r.Point(s.ctx, 1)).Problems); !errors.Is(err, ErrIncomplete) || missing < 2 || asked != 13-missing {
			t.Errorf("%v: %d streams are missing after %d requests", err, missing, asked)
		}

		target := newSite(t, weirtest.Start(t))
		check(target.restore(r, 0, "", "THREE"))
		if err := target.restore(r, 0, ""); !errors.Is(err, ErrIncomplete) {
			t.Errorf("the restore of all streams returns %v", err)
		}
	}, weirtest.Servers(3))
}

func TestPurgedStreamWithMaxAgeDoesNotPassAsRestored(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", fmt.Sprintf(`"max_age":%d`, time.Hour))
		s.publish("S", "x")
		check(s.backup(r, 0))
		check(s.call("STREAM.PURGE.S", `{}`))
		check(s.backup(r, 0))
		check(s.call("STREAM.DELETE.S", `{}`))
		check(s.backup(r, 0))
		if !strings.Contains(s.log.String(), "S: no longer exists; point 2") {
			t.Error("the stream has left the backup without a word")
		}

		check(s.restore(r, 2, ""))
		if err := s.restore(r, 1, ""); !errors.Is(err, ErrIncomplete) {
			t.Errorf("the restore of the point before the purge returns %v", err)
		}
	})
}
