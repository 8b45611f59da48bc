package weirtest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func wantInTimeline(t *testing.T, c *weirtest.Cluster, text string) {
	t.Helper()
	if !strings.Contains(c.Timeline(), text) {
		t.Errorf("the timeline lacks %q", text)
	}
}

func TestAimedFaultMeetsAPublish(t *testing.T) {
	type fault = weirtest.Fault
	type aim = weirtest.Aim
	request := aim{Message: weirtest.Request, Skip: 1, Lasts: time.Second}
	answer := aim{Message: weirtest.Answer, Skip: 1, Lasts: time.Second}

	// The client publishes "0" to "3", with a pause of two seconds after each.
	for _, test := range []struct {
		name   string
		fault  fault
		failed string
		stored uint64
		says   string // empty: no message is met
	}{
		{name: "lost request", fault: fault{Kind: weirtest.Disconnect, Aim: request}, failed: "1", stored: 3,
			says: `the connection breaks, and the publish of "1" to orders.2 is lost`},
		{name: "lost answer", fault: fault{Kind: weirtest.Disconnect, Aim: answer}, failed: "1", stored: 4,
			says: `the connection breaks, and the answer to the publish of "1" to orders.2 is lost`},
		{name: "power off", fault: fault{Kind: weirtest.PowerOff, Aim: request}, failed: "1", stored: 3, says: "orders.2 is lost"},
		{name: "silence", fault: fault{Kind: weirtest.SilentPowerOff, Aim: answer}, failed: "1", stored: 4, says: "orders.2 is lost"},
		{name: "pause", fault: fault{Kind: weirtest.Pause, Aim: request}, stored: 4, says: `just before the publish of "1"`},
		{name: "delay", fault: fault{Kind: weirtest.Disconnect, Aim: aim{Message: weirtest.Request, Delay: time.Microsecond}},
			failed: "0", stored: 4, says: `1µs after the publish of "0"`},
		{name: "counts from At", fault: fault{Kind: weirtest.Disconnect, At: time.Second, Aim: answer}, failed: "2", stored: 4, says: "is lost"},
		{name: "new subject", fault: fault{Kind: weirtest.Disconnect, At: time.Second, Aim: aim{Message: weirtest.Answer, NewSubject: true}},
			failed: "3", stored: 4, says: "orders.last is lost"},
		{name: "ends at For", fault: fault{Kind: weirtest.Pause, For: time.Second, Aim: aim{Message: weirtest.Request, Lasts: time.Hour}},
			stored: 4, says: "end of pause"},
		{name: "message comes too late", fault: fault{Kind: weirtest.PowerOff, For: time.Second, Aim: request}, stored: 4},
		{name: "dropped by Heal", fault: fault{Kind: weirtest.PowerOff, Aim: aim{Message: weirtest.Request, Skip: 4}}, stored: 4},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := weirtest.Start(t)
				js := connect(t, c, 1)
				c.Play(weirtest.Schedule{test.fault})
				failed := ""
				for i, subject := range []string{"orders.1", "orders.2", "orders.3", "orders.last"} {
					if _, err := js.Publish(t.Context(), subject, fmt.Append(nil, i)); err != nil {
						failed += fmt.Sprint(i)
					}
					time.Sleep(2 * time.Second)
				}
				c.Heal()

				if stored := messages(t, js); failed != test.failed || stored != test.stored {
					t.Errorf("publishes %q failed and %d are stored, want %q and %d", failed, stored, test.failed, test.stored)
				}
				if got, want := c.FaultsMet(), min(len(test.says), 1); got != want {
					t.Errorf("%d faults met a message, want %d", got, want)
				}
				wantInTimeline(t, c, test.says)
			})
		})
	}
}

func TestLostMessageTakesTheRestOfItsConnection(t *testing.T) {
	for _, test := range []struct {
		kind    weirtest.Kind
		message weirtest.Message
		want    string
	}{
		{kind: weirtest.Disconnect, message: weirtest.Request, want: "01"},
		{kind: weirtest.Disconnect, message: weirtest.Delivery, want: "01"},
		{kind: weirtest.SilentPowerOff, message: weirtest.Delivery, want: "01"},
		{kind: weirtest.Pause, message: weirtest.Request, want: "01234"},
	} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			sender, received := c.Connect(), make(chan *nats.Msg, 10)
			if _, err := c.Connect().ChanSubscribe("news", received); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)

			c.Play(weirtest.Schedule{{Kind: test.kind, For: time.Second, Aim: weirtest.Aim{Message: test.message, Skip: 2}}})
			for i := range 5 {
				if err := sender.Publish("news", fmt.Append(nil, i)); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second / 2)
			if len(received) != 2 {
				t.Errorf("%v at the third %v: %d messages passed", test.kind, test.message, len(received))
			}

			time.Sleep(time.Second)
			got := ""
			for len(received) > 0 {
				got += string((<-received).Data)
			}
			if got != test.want {
				t.Errorf("%v at the third %v: received %q, want %q", test.kind, test.message, got, test.want)
			}
		})
	}
}

func TestLostAckOrDeliveryCausesARedelivery(t *testing.T) {
	for _, lost := range []weirtest.Message{weirtest.Ack, weirtest.Delivery} {
		both(t, func(t *testing.T) {
			c := weirtest.Start(t)
			js := connect(t, c, 1)
			fill(t, js, 3)
			consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "w", AckWait: time.Second, MaxAckPending: 1})
			if err != nil {
				t.Fatal(err)
			}

			c.Play(weirtest.Schedule{{Kind: weirtest.Disconnect, Aim: weirtest.Aim{Message: lost, Skip: 2}}})
			redelivered := make(chan uint64, 10)
			worker, err := consumer.Consume(func(m jetstream.Msg) {
				if about, err := m.Metadata(); err == nil && about.NumDelivered > 1 {
					redelivered <- about.Sequence.Stream
				}
				_ = m.Ack() // it comes again otherwise
			})
			if err != nil {
				t.Fatal(err)
			}
			defer worker.Stop()

			select {
			case seq := <-redelivered:
				if seq != 3 {
					t.Errorf("message %d was redelivered, want 3", seq)
				}
			case <-time.After(time.Minute):
				t.Error("nothing was redelivered")
			}
			wantInTimeline(t, c, fmt.Sprintf("the connection breaks, and the %v of ORDERS 3 is lost", lost))
		})
	}
}

func TestAimedFaultHitsOnlyTheServerOfItsMessage(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.Play(weirtest.Schedule{{Kind: weirtest.PowerOff, Servers: []int{1, 2}, Aim: weirtest.Aim{Message: weirtest.Request, ItsServer: true}}})
		for server := range 3 {
			device(t, c, fmt.Sprint("device-", server), server, nil).Publish("t", 0, false, fmt.Sprint(server))
			time.Sleep(time.Second)
		}
		wantInTimeline(t, c, `power off of server-1, and the publish of "1" to t is lost`)
	}, weirtest.Servers(3))
}

func TestFaultsAreAimedAtMQTTPackets(t *testing.T) {
	for aim, want := range map[weirtest.Aim]string{ // order-free: separate runs
		{Message: weirtest.Request, Skip: 1}: `"sender" at server-0: the connection breaks, and the PUBREL for the publish of "m" to a/b is lost`,
		{Message: weirtest.Answer}:           `the PUBREC for the publish of "m" to a/b is lost`,
		{Message: weirtest.Delivery}:         `"receiver" at server-0: the connection breaks, and a delivery on a/b is lost`,
		{Message: weirtest.Ack}:              "the PUBACK for a delivery on a/b is lost",
	} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			c.Play(weirtest.Schedule{{Kind: weirtest.Disconnect, Aim: aim}})
			receiver, sender := device(t, c, "receiver", 0, make(chan string, 1)), device(t, c, "sender", 0, nil)
			succeed(t, receiver.Subscribe("a/b", 1, nil))
			sender.Publish("a/b", 2, false, "m")
			time.Sleep(time.Second)

			wantInTimeline(t, c, want)
			if sender.IsConnectionOpen() == receiver.IsConnectionOpen() {
				t.Error("want exactly one broken connection")
			}
		})
	}
}

// When a pause ends, each server reads a request that a fault waits for. The second fault hits the server that is reading the first.
func TestAimedFaultsMeetRequestsThatAPauseHasHeld(t *testing.T) {
	for _, kind := range []weirtest.Kind{weirtest.PowerOff, weirtest.SilentPowerOff, weirtest.Pause} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			first, second := device(t, c, "first", 0, nil), device(t, c, "second", 1, nil)
			request := weirtest.Aim{Message: weirtest.Request}
			c.Play(weirtest.Schedule{
				{Kind: weirtest.Pause, For: time.Second},
				{Kind: weirtest.SlowDisk, By: time.Millisecond, Aim: request},
				{Kind: kind, Aim: request},
			})
			first.Publish("t", 0, false, "1")
			second.Publish("t", 0, false, "2")
			time.Sleep(2 * time.Second)
			c.Heal()

			if met := c.FaultsMet(); met != 2 {
				t.Errorf("%v: %d faults met a message, want 2", kind, met)
			}
		}, weirtest.Servers(3))
	}
}

// In real time a large message reaches the server in pieces. Its payload here looks like many small messages.
func TestLargeMessageCountsOnceAndSurvivesAPause(t *testing.T) {
	both(t, func(t *testing.T) {
		c := weirtest.Start(t)
		toDevice := make(chan string, 3)
		succeed(t, device(t, c, "receiver", 0, toDevice).Subscribe("news", 0, nil))
		nc := c.Connect()
		sub, err := nc.SubscribeSync("news")
		if err != nil {
			t.Fatal(err)
		}

		c.Play(weirtest.Schedule{
			{Kind: weirtest.Pause, Aim: weirtest.Aim{Message: weirtest.Request, Skip: 1, Lasts: 10 * time.Millisecond}},
			{Kind: weirtest.PowerOff, Aim: weirtest.Aim{Message: weirtest.Request | weirtest.Delivery, Skip: 9}},
		})
		payload := func(n int) string { return strings.Repeat(fmt.Sprintf("MSG news 1 1\r\n%d\r\n", n), 20_000) }
		for n := range 3 {
			if err := nc.Publish("news", []byte(payload(n))); err != nil {
				t.Fatal(err)
			}
		}
		for n := range 3 {
			if m, err := sub.NextMsg(time.Minute); err != nil || string(m.Data) != payload(n) {
				t.Fatalf("message %d does not reach the NATS client intact: %v", n, err)
			}
			select {
			case got := <-toDevice:
				if got != payload(n) {
					t.Errorf("message %d does not reach the MQTT client intact", n)
				}
			case <-time.After(time.Minute):
				t.Fatalf("message %d does not reach the MQTT client", n)
			}
		}
		if met := c.FaultsMet(); met != 1 {
			t.Errorf("%d faults met a message, want only the pause", met)
		}
	})
}

func TestTooManyUnansweredRequestsAreForgotten(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := c.Connect()
		c.Play(weirtest.Schedule{{Kind: weirtest.Pause, At: time.Hour}})
		for n := range weirtest.UnansweredMax + 3 {
			if err := nc.PublishRequest("a", fmt.Sprint(n), nil); err != nil {
				t.Fatal(err)
			}
			if n%1000 == 0 || n >= weirtest.UnansweredMax {
				time.Sleep(10 * time.Millisecond)
			}
		}
		if notes := strings.Count(c.Timeline(), "unanswered requests"); notes != 1 {
			t.Errorf("the timeline reports the limit %d times, want once", notes)
		}
	})
}
