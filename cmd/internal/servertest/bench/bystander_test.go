//go:build unix

package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/node/embedded"
)

const asBystander = "bystander"

func TestMain(m *testing.M) {
	if len(os.Args) != 3 || os.Args[1] != asBystander {
		os.Exit(m.Run())
	}
	if err := RunBystander(context.Background(), os.Args[2], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// bystanderOf starts a server and a bystander. The function stream takes the place of the bystander's stream.
func bystanderOf(ctx context.Context, t *testing.T, stream nats.MsgHandler) *bystanderProcess {
	t.Helper()
	succeed := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	server, err := embedded.Start(t.Context(), embedded.Options{})
	succeed(err)
	t.Cleanup(func() { succeed(server.Shutdown()) })
	url := server.ClientURL()

	nc, err := nats.Connect(url)
	succeed(err)
	t.Cleanup(nc.Close)
	_, err = nc.Subscribe(bystanderStream, stream)
	succeed(err)
	succeed(nc.Flush())

	bystander, err := startBystander(ctx, []string{os.Args[0], asBystander}, bystanderPlan{PublishURL: url, ConnectURLs: []string{url}})
	succeed(err)
	return bystander
}

func TestBystanderTimesAPublishThatOutlastsTheFleet(t *testing.T) {
	const delay = 100 * time.Millisecond
	bystander := bystanderOf(t.Context(), t, func(m *nats.Msg) {
		time.Sleep(delay)
		_ = m.Respond([]byte(`{"stream":"BYSTANDER","seq":1}`))
	})
	if longest, err := bystander.stop(); err != nil || longest.Publish < delay || longest.Connect <= 0 {
		t.Errorf("the longest waits are %+v, want at least %v for the publish; error: %v", longest, delay, err)
	}
}

func TestBystanderReportsARefusedPublish(t *testing.T) {
	bystander := bystanderOf(t.Context(), t, func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"error":{"code":503,"description":"the disk is full"}}`))
	})
	if _, err := bystander.stop(); err == nil || !strings.Contains(err.Error(), "the disk is full") {
		t.Errorf("the error is %v", err)
	}
}

func TestInterruptKillsAWaitingBystander(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	bystander := bystanderOf(ctx, t, func(*nats.Msg) {})
	interrupt()
	if _, err := bystander.stop(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("the error is %v", err)
	}
}
