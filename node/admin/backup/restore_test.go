package backup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/node/admin/points"
	"weir/sim/weirtest"
)

func TestPartialRestoreNamesItsGaps(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		for _, payload := range []string{"a", "b", "c"} {
			s.publish("s", payload)
			check(s.backup(r, 0))
		}
		delete(store.objects, store.named("segment")[1])
		delete(store.objects, store.named("head")[2])

		restore := s.restorer(r, 0, "T", "S")
		for _, restore.Partial = range []bool{false, true} {
			if err := restore.Run(s.ctx); !errors.Is(err, ErrIncomplete) {
				t.Error(err)
			}
		}
		s.expect(t, "NOT RESTORED", "LOST its consumers", "LOST 1 of the messages 2 to 2", "restored with 2 messages")
		if got := s.payloads("T"); !slices.Equal(got, []string{"a", "c"}) {
			t.Error(got)
		}
	})
}

func TestPartialRestoreWithoutAnIndex(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("OTHER", `"subjects":["other"]`)
		for _, payloads := range []string{"v w x y z", "a b c d e f"} {
			_ = s.call("STREAM.DELETE.S", `{}`)
			s.create("S", `"subjects":["s"]`)
			for payload := range strings.FieldsSeq(payloads) {
				s.publish("s", payload)
				s.publish("other", "x")
				check(s.backup(r, 0))
			}
		}
		check(errors.Join(s.call("STREAM.MSG.DELETE.S", `{"seq":1}`), s.call("STREAM.MSG.DELETE.S", `{"seq":5}`), s.backup(r, 0)))
		s.publish("s", "later")
		check(s.backup(r, 0))

		for name, data := range store.objects {
			if strings.HasSuffix(name, "index") {
				delete(store.objects, name)
			} else if strings.HasPrefix(name, "data/000000000008/") { // with the message c
				data[len(data)/2] ^= 1
			}
		}
		restore := s.restorer(r, 12, "T", "S")
		restore.Partial = true
		if err := restore.Run(s.ctx); !errors.Is(err, ErrIncomplete) {
			t.Error(err)
		}
		s.expect(t, "LOST its index", "between 2 and 6 MAY BE BACK")
		if got := s.payloads("T"); !slices.Equal(got, []string{"b", "d", "e", "f"}) {
			t.Error(got)
		}
	})
}

func TestMirrorOfABusyBucketEqualsItsOrigin(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		keys := must(s.js().CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "a"}))
		must(s.js().CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "m", Mirror: &jetstream.StreamSource{Name: "a"}}))
		count := 0
		store.intercept = func(verb, name string, do func() error) error {
			for i := 0; i < 3 && verb == "put" && strings.HasSuffix(name, "head"); i++ {
				count++
				must(keys.PutString(s.ctx, "hot", fmt.Sprint(count)))
				must(keys.PutString(s.ctx, fmt.Sprint(count), "once"))
				check(keys.Purge(s.ctx, fmt.Sprint(count/2)))
				time.Sleep(time.Second)
			}
			return do()
		}
		check(errors.Join(s.backup(r, 0), s.backup(r, 0)))

		target := newSite(t, weirtest.Start(t))
		check(target.restore(r, 0, ""))
		time.Sleep(20 * time.Second)
		if got, want := target.payloads("KV_m"), target.payloads("KV_a"); len(want) != 8 || !slices.Equal(got, want) {
			t.Errorf("the mirror has %q, and the bucket %q", got, want)
		}
	})
}

func TestExpiredMessagesAreReportedOrKept(t *testing.T) {
	for setting, remedy := range map[string]string{`"max_age":2000000000`: "max_age=0", `"allow_msg_ttl":true`: "allow_msg_ttl=false"} {
		simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
			s.create("S", setting)
			var options []jetstream.PublishOpt
			if strings.Contains(setting, "ttl") {
				options = append(options, jetstream.WithMsgTTL(2*time.Second))
			}
			must(s.js().Publish(s.ctx, "S", []byte("x"), options...))
			check(s.backup(r, 0))
			time.Sleep(time.Minute)

			check(s.restore(r, 0, "COPY", "S"))
			check(s.call("STREAM.DELETE.S", `{}`))
			restore := s.restorer(r, 0, "")
			check(restore.Run(s.ctx))
			s.expect(t, "S: restored with 0 messages", "--set "+remedy)

			check(errors.Join(s.call("STREAM.DELETE.S", `{}`), restore.Settings.Set(remedy), restore.Run(s.ctx)))
			time.Sleep(time.Minute)
			if got := append(s.payloads("S"), s.payloads("COPY")...); len(got) != 2 {
				t.Errorf("%s: %q", setting, got)
			}
		})
	}
}

func TestOnlyDurationsAreReadAsDurations(t *testing.T) {
	for setting, want := range map[string]string{
		"max_age=1m": "60000000000", "duplicate_window=1s": "1000000000", "subject_delete_marker_ttl=0": "0",
		"max_bytes=100m": "", "max_msgs=1m": "", "max_bytes=0": "0", "description=5m": `"5m"`,
	} {
		var settings Settings
		err := settings.Set(setting)
		name, _, _ := strings.Cut(setting, "=")
		if got := string(settings[name]); got != want || (err != nil) != (want == "") {
			t.Errorf("%s gives %q, %v; want %q", setting, got, err, want)
		}
	}
}

func TestArchiveOfAShortStreamHasNoGap(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("LIVE", `"max_msgs":2`)
		s.create("A", `"mirror":{"name":"LIVE"}`)
		s.create("B", `"mirror":{"name":"A"}`)
		s.create("SHORT", `"mirror":{"name":"A"},"max_msgs":1`)
		reader := must(s.js().CreateConsumer(s.ctx, "A", jetstream.ConsumerConfig{Durable: "reader"}))
		store.intercept = func(verb, name string, do func() error) error {
			for i := 0; i < 3 && verb == "put" && strings.HasSuffix(name, "head"); i++ {
				s.publish("LIVE", "x")
				check(must(reader.Next()).DoubleAck(s.ctx))
				time.Sleep(time.Second)
			}
			return do()
		}
		check(errors.Join(s.backup(r, 0), s.backup(r, 0)))

		target := newSite(t, weirtest.Start(t))
		target.restoreSkipping(r, 0, 0)
		last := must(target.js().Publish(s.ctx, "LIVE", []byte("new"))).Sequence
		time.Sleep(20 * time.Second)
		for name, want := range map[string]int{"A": int(last), "B": int(last), "SHORT": 1} {
			if got := target.payloads(name); len(got) != want || got[want-1] != "new" {
				t.Errorf("%s has %q of %d", name, got, last)
			}
		}
		if got := must(must(target.js().Consumer(s.ctx, "A", "reader")).Next()).Data(); string(got) != "new" {
			t.Errorf("the consumer gets %q", got)
		}
	})
}

func TestPurgedQueueDoesNotPassAsRestored(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"retention":"workqueue"`)
		worker := must(s.js().CreateConsumer(s.ctx, "S", jetstream.ConsumerConfig{Durable: "worker"}))
		s.publish("S", "x")
		check(errors.Join(s.backup(r, 0), s.call("STREAM.PURGE.S", `{}`), s.backup(r, 0), s.call("STREAM.DELETE.S", `{}`), s.restore(r, 2, "")))
		if err := s.restore(r, 1, ""); !errors.Is(err, ErrIncomplete) {
			t.Errorf("the restore of the point before the purge returns %v", err)
		}

		// One that was worked off does.
		check(errors.Join(s.call("STREAM.DELETE.S", `{}`), s.restore(r, 1, "")))
		check(must(worker.Next()).DoubleAck(s.ctx))
		check(s.restore(r, 1, ""))
	})
}

func TestCopyOfALaterPointDoesNotPassAsRestored(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		for range 2 {
			s.publish("s", "x")
			check(errors.Join(s.backup(r, 0), s.call("STREAM.PURGE.S", `{}`)))
		}
		restore := s.restorer(r, 2, "T", "S")
		check(errors.Join(restore.Settings.Set("max_age=1m"), restore.Run(s.ctx))) // less than the duplicate window
		s.publish("T", "y")
		check(s.restore(r, 2, "T", "S"))
		if err := s.restore(r, 1, "T", "S"); !errors.Is(err, ErrIncomplete) {
			t.Errorf("the restore of the point before the purge returns %v", err)
		}
	})
}

func TestOnlyLinksWithinAStoreMove(t *testing.T) {
	const description = `{"bucket":%q,"options":{"link":{"bucket":%q,"name":"n"}},"size":9007199254740993}`
	for link, moved := range map[string]string{"live": "copy", "third": "third"} {
		if got := moveObject(fmt.Appendf(nil, description, "live", link), "copy"); string(got) != fmt.Sprintf(description, "copy", moved) {
			t.Errorf("%s", got)
		}
	}
}

func TestRestoreWithoutAMajoritySuggestsARescue(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("THREE", `"num_replicas":3`)
		check(s.backup(r, 0))
		s.PowerOff(1, 2)
		time.Sleep(time.Minute)

		for _, name := range []string{"THREE", "NEW"} {
			restore := s.restorer(r, 0, name, "THREE")
			restore.ReplaceLost = true
			if err := restore.Run(s.ctx); !errors.Is(err, ErrIncomplete) {
				t.Error(err)
			}
			s.expect(t, "NOT RESTORED", "run `weir rescue`")
		}
	}, weirtest.Servers(3))
}
