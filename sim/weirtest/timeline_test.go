package weirtest_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTimelineHasOperationsInWordsWithTheirAnswers(t *testing.T) {
	both(t, func(t *testing.T) {
		c, ctx := weirtest.Start(t), t.Context()
		js, err := jetstream.New(c.Connect(nats.Name("worker-0")))
		noError(t, err)
		kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "STOCK"})
		noError(t, err)
		// The timeline has the results.
		_, _ = kv.Get(ctx, "sock")
		_, _ = kv.Create(ctx, "sock", []byte(`{"left":3}`))
		_, _ = kv.Get(ctx, "sock")
		_, _ = kv.Put(ctx, "sock", []byte("two\n"))
		_, _ = kv.Update(ctx, "sock", []byte("1"), 1)
		_ = kv.Delete(ctx, "sock")
		_, _ = kv.Get(ctx, "sock")

		jobs, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS"})
		noError(t, err)
		for range 2 {
			_, _ = js.Publish(ctx, "JOBS", []byte("a"), jetstream.WithMsgID("j1"))
		}
		_, _ = jobs.GetMsg(ctx, 1)
		_, _ = js.Conn().Request("nobody", nil, time.Minute)
		worker, err := jobs.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "W"})
		noError(t, err)
		m, err := worker.Next()
		noError(t, err)
		noError(t, m.Nak())
		m, err = worker.Next()
		noError(t, err)
		noError(t, m.DoubleAck(ctx))

		rest := c.Timeline()
		for _, want := range []string{
			`create stream KV_STOCK: ok`,
			`get STOCK sock: not found`,
			`put STOCK sock = {"left":3}, if it does not exist: revision 1`,
			`get STOCK sock: revision 1, {"left":3}`,
			`put STOCK sock = "two\n", unconditional: revision 2`,
			`put STOCK sock = "1", if at revision 1: refused: wrong last sequence: 2`,
			`delete STOCK sock, unconditional: revision 3`,
			`get STOCK sock: revision 3, deleted`,
			`publish "a" to JOBS, with ID j1: stored as JOBS 1`,
			`publish "a" to JOBS, with ID j1: duplicate of JOBS 1`,
			`get message 1 of JOBS: message 1 on JOBS, "a"`,
			`publish "" to nobody: no responders`,
			`receive JOBS 1 from consumer W: "a" on JOBS`,
			`nak JOBS 1`,
			`receive JOBS 1 from consumer W, delivery 2: "a" on JOBS`,
			`ack JOBS 1: ok`,
		} {
			var found bool
			if _, rest, found = strings.Cut(rest, "worker-0  "+want); !found {
				t.Fatalf("the timeline lacks %q in its place:\n%s", want, c.Timeline())
			}
		}
	})
}

// wantInOrder fails unless the timeline has the texts, one after the other.
func wantInOrder(t *testing.T, c *weirtest.Cluster, texts ...string) {
	t.Helper()
	rest, found := c.Timeline(), false
	for _, text := range texts {
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("the timeline lacks %q in its place:\n%s", text, c.Timeline())
		}
	}
}

func TestTimelineHasTheOperationsOfMQTTClients(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		received := make(chan string, 10)
		lamp, button := device(t, c, "lamp", 0, received), device(t, c, "button", 0, nil)
		succeed(t, lamp.Subscribe("cmd/#", 2, nil))
		succeed(t, button.Publish("cmd/lamp", 1, true, "on"))
		time.Sleep(time.Second)
		succeed(t, lamp.Unsubscribe("cmd/#"))
		lamp.Disconnect(1000)
		time.Sleep(time.Second)
		device(t, c, "lamp", 0, received)
		c.HungDisk()
		button.Publish("cmd/lamp", 2, false, "off")
		time.Sleep(time.Second)

		wantInOrder(t, c,
			`lamp      connect to server-0 by MQTT, with a persistent session: the session is new`,
			`lamp      subscribe to cmd/# at QoS 2: ok`,
			`button    publish "on" to cmd/lamp at QoS 1, retained: acknowledged`,
			`lamp      receive "on" on cmd/lamp at QoS 1`,
			`lamp      ack the message on cmd/lamp`,
			`lamp      unsubscribe from cmd/#: ok`,
			`lamp      disconnect`,
			`the session is resumed`,
			`button    publish "off" to cmd/lamp at QoS 2: no answer`)
	})
}

func TestTimelineSaysWhenARequestWithoutAnAnswerTookEffect(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		ctx := t.Context()
		js, err := jetstream.New(c.Connect(nats.Name("worker-0")))
		noError(t, err)
		kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "STOCK"})
		noError(t, err)
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "KV_STOCK"}})
		noError(t, err)
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "SOURCED", Sources: []*jetstream.StreamSource{{Name: "KV_STOCK"}}})
		noError(t, err)
		put := func(value string) { _, _ = kv.Put(ctx, "sock", []byte(value)) } // the timeline has the result

		// The first write is never read. Neither its retry nor the copies of the retry may be mistaken for it.
		c.Play(weirtest.Schedule{{Kind: weirtest.Pause, Aim: weirtest.Aim{Message: weirtest.Request}}})
		put("lost")
		c.PowerOff()
		c.Heal()
		put("lost")
		time.Sleep(10 * time.Second)

		// The second write is stored long after its client has gone. A restart stores nothing anew.
		c.HungDisk()
		put("late")
		js.Conn().Close()
		time.Sleep(time.Second)
		c.Heal()
		time.Sleep(time.Second)
		c.PowerCut()

		wantInOrder(t, c,
			`put STOCK sock = "lost", unconditional: no answer`+"\n",
			`put STOCK sock = "lost", unconditional: revision 1`,
			`put STOCK sock = "late", unconditional: no answer, but it was stored as revision 2 at `,
			"heal",
			`takes effect only now, as revision 2: put STOCK sock = "late"`)
		if n := strings.Count(c.Timeline(), "takes effect"); n != 1 {
			t.Errorf("%d requests take effect late, want 1:\n%s", n, c.Timeline())
		}
	})
}

// failedTest is a test that has failed, and keeps its log.
type failedTest struct {
	*testing.T
	log strings.Builder
}

func (f *failedTest) Failed() bool                    { return true }
func (f *failedTest) Logf(format string, args ...any) { fmt.Fprintf(&f.log, format+"\n", args...) }

func TestFailedTestPrintsTheFaultAndTheEndAndSavesEverything(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	defer weirtest.DropTimers()
	var failed *failedTest
	synctest.Test(t, func(t *testing.T) {
		failed = &failedTest{T: t}
		c := weirtest.Start(failed)
		nc := c.Connect()
		for n := range 2000 {
			if n == 500 {
				c.SlowDisk(time.Millisecond)
			}
			noError(t, nc.Publish(fmt.Sprintf("n.%d.x", n), nil))
			time.Sleep(10 * time.Millisecond)
		}
	})

	log := failed.log.String()
	for _, want := range []string{"n.499.x", "slow disk", "n.520.x", "lines left out", "n.1999.x"} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %q", want)
		}
	}
	if lines := strings.Count(log, "\n"); lines > weirtest.ShownMax+10 {
		t.Errorf("the log has %d lines", lines)
	}
	_, file, _ := strings.Cut(log, "the whole timeline is in ")
	whole, err := os.ReadFile(strings.TrimSpace(file))
	noError(t, err)
	if n := strings.Count(string(whole), "publish "); n != 2000 {
		t.Errorf("the file has %d of 2000 publishes", n)
	}
}

func TestLongTimelineSaysWhatItHasDropped(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := c.Connect()
		for range weirtest.NotesMax {
			noError(t, nc.Publish("a", nil))
		}
		noError(t, nc.Flush())
		wantInTimeline(t, c, "earlier lines were dropped")
	})
}

func TestSimulateLabelsARunWithItsSeed(t *testing.T) {
	runs := func(seeds int, options ...weirtest.Option) (labelled []string) {
		t.Run("", func(t *testing.T) {
			weirtest.Simulate(t, seeds, func(t *testing.T, c *weirtest.Cluster) {
				_, label, _ := strings.Cut(t.Name(), "seed=")
				labelled = append(labelled, label+c.RandomFaults(time.Minute).String())
			}, options...)
		})
		return labelled
	}
	if got, want := runs(2, weirtest.Seed(1)), runs(3)[1:]; !slices.Equal(got, want) {
		t.Errorf("from seed 1 on, the runs are\n%s\nwant\n%s", got, want)
	}
}
