//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// applicationWorks do what ordinary applications do, with the defaults of the client. A slow disk shows most in them.
var applicationWorks = []work{
	{name: "object-get", about: "get an object of 20 kB", drive: objectOf(20_000).drive},
	{name: "kv-keys", about: "list 100 keys", drive: driveKeys},
	{name: "kv-watch-500", about: "KV puts, each until 500 watchers have it", drive: driveWatchers},
	{name: "kv-get-beside-writer", about: "KV get, while another client puts", drive: driveGetBesideWriter},
	{name: "info-beside-writer", about: "consumer info, while another client publishes", drive: driveInfoBesideWriter},
	{name: "consume-max-bytes", about: "as consume, but with PullMaxBytes of 1 MiB", drive: driveConsumeMaxBytes},
	{name: "worker-serial", about: "jobs of a worker with max_ack_pending 1", drive: driveSerialWorker, always: true},
	{name: "worker-fetch-1", about: "jobs of a worker that fetches 1", drive: workers{count: 1, batch: 1}.drive, always: true},
	{
		name: "worker-max-deliver", about: "as worker-fetch-1, but with max_deliver 5", always: true,
		drive: workers{count: 1, batch: 1, maxDeliver: 5}.drive,
	},
	{name: "worker-fetch-10", about: "jobs of a worker that fetches 10", drive: workers{count: 1, batch: 10}.drive, always: true},
	{name: "workers-16", about: "jobs of 16 workers that fetch 1", drive: workers{count: clients, batch: 1}.drive, always: true},
	{name: "workers-ids", about: "jobs of 16 workers that fetch 10, and write each result with Nats-Msg-Id", drive: writers{byID}.drive, always: true},
	{name: "workers-once", about: "the same with Weir-Once, which nats-server ignores", drive: writers{byOnce}.drive, always: true},
	{name: "burst-ids", about: "bursts of 500 publishes with message ids", drive: driveBurstsWithIDs, always: true},
	{name: "burst-streams", about: "bursts of 500 publishes over 1,000 streams (half of --streams)", drive: driveBurstsOverStreams},
}

const (
	listedKeys = 100
	watchers   = 500
	// storedPerFetch divides Options.Stored to give the fetches of each worker.
	storedPerFetch = 1000
)

var applicationPayload = randomBytes(256)

// repeat times one client that does the same again and again.
func (t *trial) repeat(do func() error) (sample, error) {
	return t.together(t.work, 1, func(int) error { return do() })
}

// objectOf is the size of an object that one client gets again and again.
type objectOf int

func (size objectOf) drive(t *trial) (sample, error) {
	get, err := t.storeObject(int(size))
	if err != nil {
		return nil, err
	}
	return t.repeat(get)
}

const objectName = "object"

// storeObject makes a bucket with one object, and returns a function that gets the object.
func (t *trial) storeObject(size int) (get func() error, err error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	err = t.patiently(func() error {
		_, err := js.CreateObjectStore(t.attempt(), jetstream.ObjectStoreConfig{Bucket: bucket, Replicas: t.Replicas})
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(js, "OBJ_"+bucket); err != nil {
		return nil, err
	}

	if js, err = t.jetStream(); err != nil {
		return nil, err
	}
	store, err := js.ObjectStore(t.ctx, bucket)
	if err != nil {
		return nil, err
	}
	if _, err := store.PutBytes(t.ctx, objectName, randomBytes(size)); err != nil {
		return nil, err
	}

	get = func() error {
		_, err := store.GetBytes(t.ctx, objectName) // it checks the digest
		return err
	}
	if err := t.patiently(get); err != nil { // a replica of the reference server may not have it yet
		return nil, err
	}
	return get, nil
}

// filledBucket returns a bucket with listedKeys keys.
func (t *trial) filledBucket() (jetstream.KeyValue, error) {
	kv, js, err := t.bucket()
	if err != nil {
		return nil, err
	}

	for i := range listedKeys {
		if _, err := kv.Put(t.ctx, "key."+strconv.Itoa(i), applicationPayload); err != nil {
			return nil, err
		}
	}
	return kv, t.awaitReplicas(js, "KV_"+bucket)
}

func driveKeys(t *trial) (sample, error) {
	kv, err := t.filledBucket()
	if err != nil {
		return nil, err
	}

	return t.repeat(func() error {
		names, err := kv.Keys(t.ctx)
		if err == nil && len(names) != listedKeys {
			return fmt.Errorf("%d of %d keys are listed", len(names), listedKeys)
		}
		return err
	})
}

// openBucket returns the bucket on a new connection.
func (t *trial) openBucket() (jetstream.KeyValue, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	return js.KeyValue(t.ctx, bucket)
}

func driveWatchers(t *trial) (sample, error) {
	writer, _, err := t.bucket()
	if err != nil {
		return nil, err
	}
	var buckets [clients]jetstream.KeyValue
	for i := range buckets {
		if buckets[i], err = t.openBucket(); err != nil {
			return nil, err
		}
	}

	var all [watchers]jetstream.KeyWatcher
	for i := range all {
		if all[i], err = buckets[i%clients].WatchAll(t.ctx); err != nil {
			return nil, err
		}
		<-all[i].Updates() // the end of the initial values
	}

	return t.repeat(func() error {
		revision, err := writer.Put(t.ctx, "key", applicationPayload)
		if err != nil {
			return err
		}
		for i, w := range all {
			// The end of the trial closes the channel.
			if entry := <-w.Updates(); entry == nil || entry.Revision() != revision {
				return fmt.Errorf("watcher %d has missed revision %d", i, revision)
			}
		}
		return nil
	})
}

// besideWriter times read while another client publishes to a subject, one message after the other.
func (t *trial) besideWriter(subject string, read func() error) (sample, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}

	reading, stop := context.WithCancel(t.ctx)
	var writer sync.WaitGroup
	var writeErr error
	writer.Go(func() {
		for writeErr == nil && reading.Err() == nil {
			_, writeErr = js.Publish(t.ctx, subject, applicationPayload)
		}
	})

	s, err := t.repeat(read)
	stop()
	writer.Wait()
	return s, errors.Join(err, writeErr)
}

func driveGetBesideWriter(t *trial) (sample, error) {
	kv, err := t.filledBucket()
	if err != nil {
		return nil, err
	}

	return t.besideWriter("$KV."+bucket+".key.0", func() error {
		_, err := kv.Get(t.ctx, "key.1")
		return err
	})
}

func driveInfoBesideWriter(t *trial) (sample, error) {
	consumer, err := t.consumer(0, 0)
	if err != nil {
		return nil, err
	}

	return t.besideWriter(subject, func() error {
		_, err := consumer.Info(t.ctx)
		return err
	})
}

func (t *trial) fetchesPerWorker() int { return max(t.Stored/storedPerFetch, 1) }

// jobs stores n messages and returns their consumer. A limit of 0 is the default.
func (t *trial) jobs(n, maxAckPending, maxDeliver int) (jetstream.Consumer, error) {
	js, err := t.loaded(0)
	if err != nil {
		return nil, err
	}

	// It comes first, so that all servers of a cluster know where its pull requests go by the time that the messages are stored.
	config := jetstream.ConsumerConfig{Durable: "bench", MaxAckPending: maxAckPending, MaxDeliver: maxDeliver}
	consumer, err := js.CreateConsumer(t.ctx, streamName, config)
	if err != nil {
		return nil, err
	}

	w := &window{js: js, payload: applicationPayload}
	for range n {
		if err := w.publish(subject); err != nil {
			return nil, err
		}
	}
	return consumer, w.drain()
}

func driveSerialWorker(t *trial) (sample, error) {
	total := t.fetchesPerWorker()
	consumer, err := t.jobs(total, 1, 0)
	if err != nil {
		return nil, err
	}
	return t.once(t.work, func() (int, error) { return total, consumeAll(t.ctx, consumer, total) })
}

// workers share a consumer. Each has its own connection, and fetches a batch when it has acknowledged the one before.
type workers struct{ count, batch, maxDeliver int }

func (w workers) drive(t *trial) (sample, error) {
	total := w.count * w.batch * t.fetchesPerWorker()
	first, err := t.jobs(total, 0, w.maxDeliver)
	if err != nil {
		return nil, err
	}

	consumers := []jetstream.Consumer{first}
	for len(consumers) < w.count {
		js, err := t.jetStream()
		if err != nil {
			return nil, err
		}
		consumer, err := js.Consumer(t.ctx, streamName, first.CachedInfo().Name)
		if err != nil {
			return nil, err
		}
		consumers = append(consumers, consumer)
	}

	return t.once(t.work, func() (int, error) {
		errs := make([]error, w.count)
		var wait sync.WaitGroup
		for i, consumer := range consumers {
			wait.Go(func() { errs[i] = t.fetchAll(consumer, total/w.count, w.batch) })
		}
		wait.Wait()
		return total, errors.Join(errs...)
	})
}

// bursts times a client that publishes inFlight messages and then waits for all their PubAcks. publish gets a new number each time.
func (t *trial) bursts(publish func(w *window, n int) error) (sample, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}

	w := &window{js: js, payload: applicationPayload}
	return t.timed(t.work, func(until time.Time) (int, error) {
		before := w.sent
		for time.Now().Before(until) {
			for range inFlight {
				if err := publish(w, w.sent); err != nil {
					return 0, err
				}
			}
			if err := w.drain(); err != nil {
				return 0, err
			}
		}
		return w.sent - before, nil
	})
}

func driveBurstsWithIDs(t *trial) (sample, error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	return t.bursts(func(w *window, n int) error { return w.publish(subject, jetstream.WithMsgID(strconv.Itoa(n))) })
}

func driveBurstsOverStreams(t *trial) (sample, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}

	names := make([]string, max(t.Streams/2, 1))
	for i := range names {
		names[i] = "S" + strconv.Itoa(i)
		if err := t.makeUsedStream(js, names[i]); err != nil {
			return nil, err
		}
	}
	return t.bursts(func(w *window, n int) error { return w.publish(names[n%len(names)]) })
}
