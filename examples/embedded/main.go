// Command embedded runs a Weir server in its own process, and counts its runs in a stream.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/embedded"
)

func main() {
	dir := flag.String("dir", "./data/embedded", "where the server stores its streams")
	flag.Parse()

	runs, err := recordRun(context.Background(), *dir)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("This is run %d on %s.\n", runs, *dir)
}

// recordRun stores one more message in dir, and returns how many have been stored there.
func recordRun(ctx context.Context, dir string) (runs uint64, err error) {
	server, err := embedded.Start(ctx, embedded.Options{StoreDir: dir, DontListen: true})
	if err != nil {
		return 0, fmt.Errorf("start the server: %w", err)
	}
	defer func() { err = errors.Join(err, server.Shutdown()) }()

	nc, err := nats.Connect("", nats.InProcessServer(server))
	if err != nil {
		return 0, fmt.Errorf("connect: %w", err)
	}
	defer nc.Close()

	js, err := jetstream.New(nc)
	if err != nil {
		return 0, err
	}
	if _, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "RUNS", Subjects: []string{"runs"}}); err != nil {
		return 0, fmt.Errorf("create the stream: %w", err)
	}

	// The message is on disk when Publish returns, so even a power cut on the next line would not lose it.
	ack, err := js.Publish(ctx, "runs", nil)
	if err != nil {
		return 0, fmt.Errorf("publish: %w", err)
	}
	return ack.Sequence, nil
}
