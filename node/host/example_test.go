package host_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/disk/osfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/host"
)

// This example embeds a server in a program.
func Example() {
	dir, err := os.MkdirTemp("", "weir")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	disk, err := osfs.New(dir)
	if err != nil {
		log.Fatal(err)
	}
	anybody, err := auth.New(auth.Config{})
	if err != nil {
		log.Fatal(err)
	}
	server, err := host.New(host.Options{
		Listen: "127.0.0.1:0", Disk: disk, WriteDeadline: time.Minute, Log: slog.New(slog.DiscardHandler),
		Node: node.Config{Dir: "data", Engine: engine.Config{
			ServerID: "NEXAMPLE", ServerName: "embedded", Auth: anybody, Server: 1, Boot: 1,
			Limits: engine.Limits{
				ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100, PingIntervalNanos: 120e9, PingsOut: 2,
			},
			JetStream: engine.JetStream{Enabled: true, Limits: jsapi.Limits{Account: jsapi.Unlimited()}},
		}},
	})
	if err != nil {
		log.Fatal(err)
	}
	stopped := make(chan error)
	go func() { stopped <- server.Run() }()

	err = publishOrder(server.Addr().String())
	if err := errors.Join(err, server.Shutdown(), <-stopped); err != nil {
		log.Fatal(err)
	}
	// Output: stored in ORDERS as message 1
}

func publishOrder(address string) error {
	nc, err := nats.Connect(address, nats.Timeout(time.Minute))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		return err
	}
	if _, err := js.CreateStream(context.Background(), jetstream.StreamConfig{Name: "ORDERS"}); err != nil {
		return err
	}
	ack, err := js.Publish(context.Background(), "ORDERS", []byte("hello"))
	if err != nil {
		return err
	}
	fmt.Println("stored in", ack.Stream, "as message", ack.Sequence)
	return nil
}
