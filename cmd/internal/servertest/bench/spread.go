//go:build unix

package bench

import (
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// spreadWorks spread their messages evenly over busyStreams streams. With a small window, few messages then share a Raft entry, which costs a
// server far more than the same load on one stream. A saturated server has larger entries, so only the works that saturate it show its ceiling.
var spreadWorks = []work{
	{
		name: "publish-100-streams", about: "asynchronous publish over 100 streams, 500 in flight, 128 B",
		drive: spreadPublish{streams: busyStreams, clients: 1, window: inFlight, bytes: payloadSize}.drive,
	},
	{
		name: "publish-100-streams-4k", about: "asynchronous publish of 4096 B over 100 streams, 2 clients with 500 in flight each; bytes written",
		drive: spreadPublish{
			streams: busyStreams, clients: largeClients, window: inFlight, bytes: large4K.bytes, writtenRow: "written-per-byte-100-streams-4k",
		}.drive,
	},
	{
		name: "saturate-100-streams", about: "asynchronous publish over 100 streams, 16 clients with 2,000 in flight each, 128 B",
		drive: spreadPublish{streams: busyStreams, clients: clients, window: 2000, bytes: payloadSize}.drive,
	},
	{
		name: "saturate-100-streams-4k", about: "asynchronous publish of 4096 B over 100 streams, 16 clients with 500 in flight each; bytes written",
		drive: spreadPublish{
			streams: busyStreams, clients: clients, window: inFlight, bytes: large4K.bytes, writtenRow: "written-per-byte-saturate-4k",
		}.drive,
	},
	{name: "consume-100-streams", about: "a pull consumer on each of 100 streams, each message acked", drive: driveSpreadConsume},
}

const (
	busyStreams = 100
	// storedPerConsumed divides Options.Stored to give the messages that are consumed from all streams together.
	storedPerConsumed = 5
)

// makeBusyStreams makes so many streams and returns their names, which are their subjects too.
func (t *trial) makeBusyStreams(count int) ([]string, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}

	names := make([]string, count)
	return names, t.createStreams(js, count, func(i int) (string, error) {
		names[i] = "S" + strconv.Itoa(i)
		return names[i], t.makeUsedStream(js, names[i])
	})
}

// createStreams calls create for the numbers below count, and waits for the replicas of the streams whose names it returns.
func (t *trial) createStreams(js jetstream.JetStream, count int, create func(i int) (name string, err error)) error {
	// In a cluster of the reference server each new stream waits for an election, so several are made at a time.
	names := make([]string, count)
	errs := make([]error, clients)
	var wait sync.WaitGroup
	for maker := range clients {
		wait.Go(func() {
			for i := maker; i < count && errs[maker] == nil; i += clients {
				names[i], errs[maker] = create(i)
			}
		})
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	for _, name := range names {
		if err := t.awaitReplicas(js, name); err != nil {
			return err
		}
	}
	return nil
}

// makeUsedStream makes a stream whose subject is its name. It stores one message, because the first one may have to create files.
func (t *trial) makeUsedStream(js jetstream.JetStream, name string) error {
	err := t.patiently(func() error {
		if _, err := js.CreateStream(t.attempt(), jetstream.StreamConfig{Name: name, Replicas: t.Replicas}); err != nil {
			return err
		}
		_, err := js.Publish(t.attempt(), name, applicationPayload)
		return err
	})
	if err != nil {
		return fmt.Errorf("make stream %s: %w", name, err)
	}
	return nil
}

// spreadPublish has each client publish to one stream after the other.
type spreadPublish struct {
	streams, clients int
	window           int // messages that each client has in flight
	bytes            int
	writtenRow       string // names the row of the bytes written for each byte of payload; empty: there is none
}

func (p spreadPublish) drive(t *trial) (sample, error) {
	names, err := t.makeBusyStreams(p.streams)
	if err != nil {
		return nil, err
	}
	windows, err := t.windows(p.clients, p.window, randomBytes(p.bytes))
	if err != nil {
		return nil, err
	}

	s, written, err := t.timedWindows(t.work, windows, names...)
	if err == nil && p.writtenRow != "" {
		s = append(s, figure{work: p.writtenRow, unit: "B/B", value: written})
	}
	return s, err
}

func driveSpreadConsume(t *trial) (sample, error) {
	names, err := t.makeBusyStreams(busyStreams)
	if err != nil {
		return nil, err
	}
	windows, err := t.windows(clients, inFlight, payload)
	if err != nil {
		return nil, err
	}

	each := max(t.Stored/storedPerConsumed/len(names), 1)
	consumers := make([]jetstream.Consumer, len(names))
	for i, name := range names {
		w := windows[i%len(windows)]
		if consumers[i], err = t.fillForConsumer(w, name, each); err != nil {
			return nil, fmt.Errorf("stream %s: %w", name, err)
		}
	}

	return t.once(t.work, func() (int, error) {
		errs := make([]error, len(consumers))
		var wait sync.WaitGroup
		for i, consumer := range consumers {
			wait.Go(func() { errs[i] = consumeAll(t.ctx, consumer, each) })
		}
		wait.Wait()
		return each * len(consumers), errors.Join(errs...)
	})
}

// fillForConsumer makes a consumer on a stream of makeUsedStream, and publishes n messages for it.
func (t *trial) fillForConsumer(w *window, name string, n int) (jetstream.Consumer, error) {
	consumer, err := w.js.CreateConsumer(t.ctx, name, jetstream.ConsumerConfig{Durable: "bench", DeliverPolicy: jetstream.DeliverNewPolicy})
	if err != nil {
		return nil, err
	}
	for range n {
		if err := w.publish(name); err != nil {
			return nil, err
		}
	}
	return consumer, w.drain()
}
