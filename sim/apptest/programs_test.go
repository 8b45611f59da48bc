//go:build unix

package apptest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The test binary also plays the programs under test. They notice a broken connection at once, and so need no timeouts.

// hangTime only ends a program that hangs.
const hangTime = 5 * time.Minute

var programs = map[string]func(context.Context){"orders": sendOrders, "worker": chargeOrders, "charges": expectCharges}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && programs[os.Args[1]] != nil {
		ctx, cancel := context.WithTimeout(context.Background(), hangTime)
		defer cancel()
		programs[os.Args[1]](ctx)
		return
	}
	m.Run()
}

// has reports whether the program has got a word among its arguments.
func has(word string) bool { return slices.Contains(os.Args[2:], word) }

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Println(err)
		os.Exit(3)
	}
	return value
}

func connect() jetstream.JetStream {
	url := os.Getenv("NATS_URL")
	if has("websocket") {
		url = os.Getenv("NATS_WEBSOCKET_URL")
	}
	return must(jetstream.New(must(nats.Connect(url, nats.NoReconnect(), nats.Timeout(hangTime)))))
}

func expectMessages(ctx context.Context, stream string, want uint64) {
	if got := must(connect().Stream(ctx, stream)).CachedInfo().State.Msgs; got != want {
		fmt.Printf("%s has %d messages, want %d\n", stream, got, want)
		os.Exit(1)
	}
}

// sendOrders publishes three orders, each until it is acknowledged.
func sendOrders(ctx context.Context) {
	js := connect()
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))
	if has("note") { // another write to the same subject, without headers
		must(js.Publish(ctx, "orders.0", nil))
	}
	for n := 1; n <= 3; n++ {
		for attempt := 0; ; attempt++ {
			err := sendOrder(ctx, n, attempt)
			if err == nil {
				break
			}
			if has("give-up") {
				must(0, err)
			}
			if has("hang") {
				<-ctx.Done()
			}
		}
	}
	if has("note") {
		expectMessages(ctx, "ORDERS", 4)
	} else {
		expectMessages(ctx, "ORDERS", 3)
	}
}

func sendOrder(ctx context.Context, n, attempt int) error {
	if has("mqtt") {
		url := os.Getenv("MQTT_URL")
		if has("websocket") {
			url = os.Getenv("MQTT_WEBSOCKET_URL")
		}
		device := paho.NewClient(paho.NewClientOptions().AddBroker(url).SetClientID("till").SetAutoReconnect(false))
		connected := device.Connect()
		connected.Wait()
		must(0, connected.Error())
		defer device.Disconnect(0)
		published := device.Publish(fmt.Sprint("orders/", n), 1, false, "")
		published.Wait()
		return published.Error()
	}

	m := nats.NewMsg(fmt.Sprint("orders.", n))
	switch {
	case has("late-bug") && attempt > 0: // recovery code with its own subject, which keeps the ID only for its first attempt
		m.Subject = "orders.again"
		m.Header.Set(jetstream.MsgIDHeader, fmt.Sprint(n+100*(attempt-1)))
	case !has("bug"):
		m.Header.Set(jetstream.MsgIDHeader, fmt.Sprint(n))
	}
	if has("note") {
		m.Header.Set("Trace", "on")
	}
	js := connect()
	if has("refused") { // the server answers with an error, and the request would wait in vain
		must(0, js.Conn().PublishMsg(m))
		return js.Conn().FlushWithContext(ctx)
	}
	_, err := js.PublishMsg(ctx, m)
	return err
}

func declareCharges(ctx context.Context, js jetstream.JetStream) jetstream.Consumer {
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "CHARGES"}))
	orders := must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS"}))
	return must(orders.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing", AckWait: 100 * time.Millisecond}))
}

// chargeOrders is a service. With "bug", only its memory keeps it from charging an order twice.
func chargeOrders(ctx context.Context) {
	js, charged := connect(), map[string]bool{}
	consumer := declareCharges(ctx, js)
	for {
		order := must(consumer.Next(jetstream.FetchMaxWait(hangTime)))
		var options []jetstream.PublishOpt
		if !has("bug") {
			options = append(options, jetstream.WithMsgID(string(order.Data())))
		}
		if !charged[string(order.Data())] {
			must(js.Publish(ctx, "CHARGES", order.Data(), options...))
		}
		charged[string(order.Data())] = true
		must(0, order.Ack())
	}
}

// expectCharges is the test of chargeOrders.
func expectCharges(ctx context.Context) {
	js := connect()
	consumer := declareCharges(ctx, js)
	must(js.Publish(ctx, "ORDERS", []byte("a")))
	for must(consumer.Info(ctx)).AckFloor.Stream == 0 {
		time.Sleep(20 * time.Millisecond)
	}
	expectMessages(ctx, "CHARGES", 1)
}
