//go:build linux

package main

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/node/embedded"
	"weir/spec/gate"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// loadedServer stands in for a guest. What is done through js stays out of the record.
func loadedServer(t *testing.T) (c *clients, js jetstream.JetStream) {
	server, err := embedded.Start(t.Context(), embedded.Options{Temporary: true})
	noError(t, err)
	t.Cleanup(func() { noError(t, server.Shutdown()) })

	c, err = newClients(&machine{url: server.ClientURL()}, usualFlows(), 1)
	noError(t, err)
	if result, err := c.verify(); err == nil {
		t.Errorf("an empty record passes: %v", result)
	}
	noError(t, c.during(func() error { return c.await(1, nil) }))
	_, err = c.verify()
	noError(t, err)

	client, err := c.connect()
	noError(t, err)
	t.Cleanup(func() { client.Close() })
	return c, client.JS
}

func TestEachLossIsNoticed(t *testing.T) {
	gate.Only(t, "loads a real server for each stream")
	for _, name := range (&clients{flows: usualFlows()}).unserved() {
		t.Run(name, func(t *testing.T) {
			c, js := loadedServer(t)
			if name == worker {
				noError(t, js.DeleteConsumer(t.Context(), unlimited, worker))
				late := time.Now().Add(time.Hour) // so that no request which is still under way takes a message
				_, err := js.CreateConsumer(t.Context(), unlimited, jetstream.ConsumerConfig{Durable: worker, PauseUntil: &late})
				noError(t, err)
			} else {
				stream, err := js.Stream(t.Context(), name)
				noError(t, err)
				noError(t, stream.Purge(t.Context()))
			}

			if result, err := c.verify(); !errors.Is(err, errBroken) {
				t.Errorf("the verdict is %v, with %v", err, result)
			}
		})
	}
}

func TestOtherStreamsDoNotMakeUpForOneThatRefuses(t *testing.T) {
	c, js := loadedServer(t)
	noError(t, js.DeleteStream(t.Context(), "KEYS"))

	waitsForKeys := false
	noError(t, c.during(func() error {
		return c.await(0, func() bool {
			waitsForKeys = slices.Equal(c.unserved(), []string{"KEYS"})
			return waitsForKeys
		})
	}))
	if !waitsForKeys {
		t.Errorf("the wait has ended with %v unserved", c.unserved())
	}
}
