package weirtest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func TestStalledWriteArrivesAfterNewerOnesAlthoughItsClientHasLeft(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		open := func(name string) (*nats.Conn, jetstream.KeyValue) {
			nc := c.Connect(nats.Name(name))
			js, err := jetstream.New(nc)
			noError(t, err)
			kv, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "STATUS"})
			noError(t, err)
			return nc, kv
		}
		slowConn, slow := open("slow")
		_, fast := open("fast")
		put := func(key, value string) {
			_, err := fast.PutString(t.Context(), key, value)
			noError(t, err)
			time.Sleep(time.Second)
		}
		want := func(value string) {
			t.Helper()
			if entry, err := fast.Get(t.Context(), "parcel"); err != nil || string(entry.Value()) != value {
				t.Fatalf("got %v and %v, want %s", entry, err, value)
			}
		}

		c.Play(weirtest.Schedule{{Kind: weirtest.Stall, Aim: weirtest.Aim{Message: weirtest.Request, Operation: "put STATUS.*", Client: "slow", Overtaken: 2}}})
		put("parcel", "packed")
		if _, err := slow.PutString(t.Context(), "parcel", "nearby"); err == nil {
			t.Fatal("the write was not held back")
		}
		slowConn.Close()
		put("letter", "sent")
		put("parcel", "shipped")
		want("shipped")
		put("parcel", "delivered")
		want("nearby")
		wantInTimeline(t, c, `client "slow": the stall ends`)
	})
}

func TestStallLosesAndReordersNothing(t *testing.T) {
	stall := func(message weirtest.Message, skip int, lasts time.Duration) weirtest.Fault {
		return weirtest.Fault{Kind: weirtest.Stall, Aim: weirtest.Aim{Message: message, Skip: skip, Lasts: lasts}}
	}
	pause := weirtest.Fault{Kind: weirtest.Pause, Aim: weirtest.Aim{Message: weirtest.Request, Skip: 1, Lasts: time.Second / 4}}
	for name, c := range map[string]struct { // order-free: separate runs
		faults         weirtest.Schedule
		early, finally string
	}{
		"requests":       {weirtest.Schedule{stall(weirtest.Request, 2, time.Second)}, "01", "012345"},
		"deliveries":     {weirtest.Schedule{stall(weirtest.Delivery, 2, time.Second)}, "01", "012345"},
		"until Heal":     {weirtest.Schedule{stall(weirtest.Request, 2, 0)}, "01", "012345"},
		"twice":          {weirtest.Schedule{stall(weirtest.Request, 1, time.Second/4), stall(weirtest.Request, 3, time.Second)}, "012", "012345"},
		"during a pause": {weirtest.Schedule{pause, stall(weirtest.Request, 3, time.Second)}, "0", "012345"},
		"then lost": {weirtest.Schedule{
			stall(weirtest.Request, 2, time.Second), {Kind: weirtest.Disconnect, Aim: weirtest.Aim{Message: weirtest.Request, Next: true, Skip: 1}},
		}, "01", "0123"},
	} {
		t.Run(name, func(t *testing.T) {
			weirtest.Simulate(t, 1, func(t *testing.T, cluster *weirtest.Cluster) {
				sender, received, got := cluster.Connect(), make(chan *nats.Msg, 10), ""
				_, err := cluster.Connect().ChanSubscribe("news", received)
				noError(t, err)
				want := func(all string) {
					t.Helper()
					time.Sleep(time.Second / 2)
					for len(received) > 0 {
						got += string((<-received).Data)
					}
					if got != all {
						t.Errorf("received %q, want %q", got, all)
					}
				}
				want("")

				cluster.Play(c.faults)
				for i := range 5 {
					noError(t, sender.Publish("news", fmt.Append(nil, i)))
				}
				time.Sleep(time.Millisecond)
				noError(t, sender.Publish("news", []byte("5")))
				want(c.early)
				time.Sleep(time.Second)
				cluster.Heal()
				want(c.finally)
			})
		})
	}
}

func TestServerCanCloseAStalledConnection(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.Play(weirtest.Schedule{{Kind: weirtest.Stall, Aim: weirtest.Aim{Message: weirtest.Request, Operation: "publish a/*"}}})
		old := device(t, c, "d", 0, nil)
		old.Publish("a/b", 0, false, "m")
		time.Sleep(time.Second)
		device(t, c, "d", 0, nil)
		time.Sleep(time.Second)
		if c.FaultsMet() != 1 || old.IsConnectionOpen() {
			t.Errorf("%d faults have met a message, and the replaced client is connected: %t", c.FaultsMet(), old.IsConnectionOpen())
		}
	})
}

func TestCrashHitsOnlySupervisedPrograms(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		starts := make(chan struct{}, 10)
		c.Supervise("service", func(ctx context.Context, nc *nats.Conn) {
			starts <- struct{}{}
			_, _ = nc.Subscribe("ping", func(m *nats.Msg) { _ = m.Respond(nil) }) // the requests show whether it works
			<-ctx.Done()
		})
		nc := c.Connect()
		c.Play(weirtest.Schedule{{Kind: weirtest.Crash, Aim: weirtest.Aim{Message: weirtest.Request}}})
		c.Play(weirtest.Schedule{{Kind: weirtest.Crash, Aim: weirtest.Aim{Message: weirtest.Answer, Operation: "reply ping"}}})
		time.Sleep(time.Second)

		_, first := nc.Request("ping", nil, time.Second)
		_, second := nc.Request("ping", nil, time.Second)
		if first == nil || second != nil || len(starts) != 2 || c.FaultsMet() != 1 {
			t.Errorf("the requests end with %v and %v, after %d starts and %d faults", first, second, len(starts), c.FaultsMet())
		}
	})
}

func TestTimelineShowsTheInputOfAWriteOnce(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		js := connect(t, c, 1)
		fill(t, js, 1)
		_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "TOTALS"})
		noError(t, err)
		consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "w"})
		noError(t, err)
		order, err := consumer.Next()
		noError(t, err)

		update := &nats.Msg{Subject: "$KV.TOTALS.a", Header: nats.Header{"Weir-Once": {order.Reply() + " sum"}}}
		_, err = js.PublishMsg(t.Context(), update, jetstream.WithMsgID("u1"), jetstream.WithExpectLastSequencePerSubject(0))
		noError(t, err)
		wantInTimeline(t, c, `put TOTALS a = "", if it does not exist, with ID u1, with Weir-Once for ORDERS 1 sum: revision 1`)
	})
}

func TestNewFieldsOfAnAimArePrintedAsGo(t *testing.T) {
	f := weirtest.Fault{Kind: weirtest.Stall, Aim: weirtest.Aim{Message: weirtest.Request, Operation: "put", Client: "w", Next: true, Overtaken: 2}}
	want := `weirtest.Stall, At: 0, For: 0, Aim: weirtest.Aim{Message: weirtest.Request, Operation: "put", Client: "w", Next: true, Overtaken: 2}}`
	if got := f.GoString(); !strings.HasSuffix(got, want) {
		t.Errorf("got %s", got)
	}
}
