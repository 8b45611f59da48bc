//go:build unix

package bench

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// fleetWorks start many clients at once, as a deploy does, and time a bystander that uses another stream.
var fleetWorks = []work{
	{name: "beside-watchers", about: "longest wait of a publish and of a new connection, while 500 watchers of 4,000 keys start",
		drive: driveBesideWatchers, unsynced: true},
	{name: "beside-workers", about: "the same, while 200 workers each consume a backlog of 2,000 messages",
		drive: driveBesideWorkers, unsynced: true},
	{name: "beside-downloads", about: "the same, while 50 clients get an object of 16 MB",
		drive: driveBesideDownloads, unsynced: true},
}

const (
	fleetWorkers   = 200
	fleetDownloads = 50

	// The backlogs follow Options.Stored.
	storedPerWatchedKey  = 250
	storedPerJob         = 500
	objectBytesPerStored = 16

	// fleetPatience replaces the timeouts of the clients, so that a long wait is a figure and not an error.
	fleetPatience = time.Minute
)

func driveBesideWatchers(t *trial) (sample, error) {
	_, js, err := t.bucket()
	if err != nil {
		return nil, err
	}
	keys := max(t.Stored/storedPerWatchedKey, 1)
	w := &window{js: js, payload: payload}
	for i := range keys {
		if err := w.publish("$KV." + bucket + ".key" + strconv.Itoa(i)); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}

	return t.besideFleet(watchers, func(js jetstream.JetStream, _ int) error {
		kv, err := js.KeyValue(t.ctx, bucket)
		if err != nil {
			return err
		}
		watcher, err := kv.WatchAll(t.ctx)
		if err != nil {
			return err
		}
		got := 0
		for <-watcher.Updates() != nil {
			got++
		}
		if got != keys {
			return fmt.Errorf("the watcher has got %d of %d keys", got, keys)
		}
		return nil
	})
}

func driveBesideWorkers(t *trial) (sample, error) {
	jobs := max(t.Stored/storedPerJob, 1)
	js, err := t.loaded(jobs)
	if err != nil {
		return nil, err
	}
	for i := range fleetWorkers {
		if _, err := js.CreateConsumer(t.ctx, streamName, jetstream.ConsumerConfig{Durable: strconv.Itoa(i)}); err != nil {
			return nil, err
		}
	}

	return t.besideFleet(fleetWorkers, func(js jetstream.JetStream, i int) error {
		consumer, err := js.Consumer(t.ctx, streamName, strconv.Itoa(i))
		if err != nil {
			return err
		}
		return t.consumeAll(consumer, jobs)
	})
}

func driveBesideDownloads(t *trial) (sample, error) {
	if _, err := t.storeObject(objectBytesPerStored * t.Stored); err != nil {
		return nil, err
	}

	return t.besideFleet(fleetDownloads, func(js jetstream.JetStream, _ int) error {
		store, err := js.ObjectStore(t.ctx, bucket)
		if err != nil {
			return err
		}
		object, err := store.Get(t.ctx, objectName)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, object) // it checks the digest
		return errors.Join(err, object.Close())
	})
}

// fleetClient is what client i of a fleet does on its own connection.
type fleetClient func(js jetstream.JetStream, i int) error

// besideFleet runs a fleet. Its figures are the longest waits of a publish and of a new connection, and the time of the whole fleet.
func (t *trial) besideFleet(size int, client fleetClient) (sample, error) {
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: bystanderStream})
	if err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(js, bystanderStream); err != nil {
		return nil, err
	}
	plan := bystanderPlan{PublishURL: js.Conn().ConnectedUrl(), CAFile: t.caFile()}
	for _, n := range t.nodes {
		plan.ConnectURLs = append(plan.ConnectURLs, n.URL())
	}

	bystander, err := startBystander(t.ctx, t.Bystander, plan)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	fleetErr := t.runFleet(size, client)
	took := time.Since(began)
	longest, err := bystander.stop()

	return sample{
		{work: t.work + "-publish", unit: "ms", value: longest.Publish.Seconds() * 1e3},
		{work: t.work + "-connect", unit: "ms", value: longest.Connect.Seconds() * 1e3},
		{work: t.work + "-fleet", unit: "ms", value: took.Seconds() * 1e3},
	}, errors.Join(fleetErr, err)
}

// runFleet starts all clients at once, and waits until all have finished, one has failed, or the trial ends.
func (t *trial) runFleet(size int, client fleetClient) error {
	results := make(chan error, size)
	for i := range size {
		go func() { results <- t.runClient(i, client) }()
	}

	for range size {
		select {
		case err := <-results:
			if err != nil {
				return fmt.Errorf("a client of the fleet: %w", err)
			}
		case <-t.ctx.Done():
			// A client that waits for a chunk of an object notices neither an interrupt nor the loss of its server.
			return t.ctx.Err()
		}
	}
	return nil
}

// runClient connects client i, runs it, and closes its connection.
func (t *trial) runClient(i int, client fleetClient) error {
	nc, err := t.dial(t.nodes[i%len(t.nodes)], fleetPatience)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(fleetPatience))
	if err != nil {
		return err
	}
	return client(js, i)
}
