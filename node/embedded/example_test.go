package embedded_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/embedded"
)

// This server opens no port. With StoreDir in place of Temporary, its streams would outlast it.
func Example() {
	ctx := context.Background()
	server, err := embedded.Start(ctx, embedded.Options{Temporary: true, DontListen: true})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Shutdown()

	nc, _ := nats.Connect("", nats.InProcessServer(server), nats.Timeout(time.Minute))
	defer nc.Close()
	js, _ := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	_, _ = js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	ack, err := js.Publish(ctx, "orders.new", []byte("hello"))
	fmt.Println(ack.Stream, ack.Sequence, err)
	// Output: ORDERS 1 <nil>
}
