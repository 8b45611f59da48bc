//go:build unix

package bench

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// bystanderStream is the name and the subject of the stream that the bystander publishes to.
	bystanderStream = "BYSTANDER"
	// probePause is the time between two requests of a bystander.
	probePause = 25 * time.Millisecond
)

// bystander is a client that times its requests while a fleet runs.
type bystander struct {
	publishURL  string
	connectURLs []string
	caFile      string // "" without TLS
}

// longestWaits is the report of a bystander.
type longestWaits struct{ publish, connect time.Duration }

// during repeats publishes and new connections until load returns. The requests that are under way at that moment count too.
func (b bystander) during(ctx context.Context, load func() error) (longestWaits, error) {
	publisher, err := dialURL(b.publishURL, b.caFile, fleetPatience)
	if err != nil {
		return longestWaits{}, err
	}
	defer publisher.Close()
	js, err := jetstream.New(publisher, jetstream.WithDefaultTimeout(fleetPatience))
	if err != nil {
		return longestWaits{}, err
	}

	publish := probe{do: func() error {
		_, err := js.Publish(ctx, bystanderStream, payload)
		return err
	}}
	connects := 0
	connect := probe{do: func() error {
		connects++ // each server has its turn, because the fleet may keep only one of them busy
		nc, err := dialURL(b.connectURLs[connects%len(b.connectURLs)], b.caFile, fleetPatience)
		if err == nil {
			nc.Close()
		}
		return err
	}}

	running, stop := context.WithCancel(ctx)
	var probing sync.WaitGroup
	probing.Go(func() { publish.repeat(running) })
	probing.Go(func() { connect.repeat(running) })
	err = load()
	stop()
	probing.Wait()

	return longestWaits{publish: publish.longest, connect: connect.longest}, errors.Join(err, publish.err, connect.err)
}

// probe times one kind of request of a bystander.
type probe struct {
	do      func() error
	longest time.Duration
	err     error
}

// repeat makes the request at least once, and then until it fails or ctx ends.
func (p *probe) repeat(ctx context.Context) {
	for p.err == nil {
		began := time.Now()
		p.err = p.do()
		p.longest = max(p.longest, time.Since(began))

		select {
		case <-ctx.Done():
			return
		case <-time.After(probePause):
		}
	}
}
