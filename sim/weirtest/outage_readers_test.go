package weirtest_test

import (
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The stream of the outage tests is a bucket, so that a watcher can read it too.
const (
	outageBucket = "jobs"
	outageStream = "KV_" + outageBucket
	outageKeys   = "$KV." + outageBucket + "."
)

// errEmptyFetch stands for a fetch that has ended with neither a message nor an error.
var errEmptyFetch = errors.New("the queue seems empty")

// outageReader is an application with a connection of its own. It reads numbered messages until the test ends.
type outageReader struct {
	t       *testing.T
	js      jetstream.JetStream
	durable string
	loops   sync.WaitGroup

	mu sync.Mutex
	// arrived has the time of each message's first delivery.
	arrived map[int]time.Time
	errs    []error
}

func (r *outageReader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// note records an error that the application sees, unless it is nil.
func (r *outageReader) note(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.errs = append(r.errs, err)
	}
}

func (r *outageReader) take(data []byte) {
	number, err := strconv.Atoi(string(data))
	r.note(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.arrived[number].IsZero() {
		r.arrived[number] = time.Now()
	}
}

func (r *outageReader) work(m jetstream.Msg) {
	r.take(m.Data())
	r.note(m.Ack())
}

// repeat calls read without any pause, so that a library which spins shows.
func (r *outageReader) repeat(read func() error) {
	r.loops.Go(func() {
		for r.t.Context().Err() == nil {
			r.note(read())
		}
	})
}

func (r *outageReader) consumer() jetstream.Consumer {
	consumer, err := r.js.CreateConsumer(r.t.Context(), outageStream, jetstream.ConsumerConfig{Durable: r.durable})
	r.must(err)
	return consumer
}

func (r *outageReader) consumeFrom(consumer jetstream.Consumer, handle jetstream.MessageHandler, options ...jetstream.PullConsumeOpt) {
	onError := jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) { r.note(err) })
	running, err := consumer.Consume(handle, append(options, onError)...)
	r.must(err)
	r.t.Cleanup(running.Stop)
}

func (r *outageReader) consume() { r.consumeFrom(r.consumer(), r.work) }

func (r *outageReader) ordered() {
	consumer, err := r.js.OrderedConsumer(r.t.Context(), outageStream, jetstream.OrderedConsumerConfig{})
	r.must(err)
	r.consumeFrom(consumer, func(m jetstream.Msg) { r.take(m.Data()) })
}

func (r *outageReader) messages(options ...jetstream.NextOpt) {
	iterator, err := r.consumer().Messages()
	r.must(err)
	r.t.Cleanup(iterator.Stop)
	r.repeat(func() error {
		m, err := iterator.Next(options...)
		if err == nil {
			r.work(m)
		}
		return err
	})
}

// pollAndCheckHealth is a worker that notices no missed heartbeats, and whose health check asks for the consumer's info.
func (r *outageReader) pollAndCheckHealth() {
	r.messages(jetstream.NextMaxWait(3 * time.Second))
	r.repeat(func() error {
		time.Sleep(5 * time.Second)
		_, _ = r.js.Consumer(r.t.Context(), outageStream, r.durable) // only the errors of reading are judged
		return nil
	})
}

func (r *outageReader) fetch(options ...jetstream.FetchOpt) {
	consumer := r.consumer()
	r.repeat(func() error {
		batch, err := consumer.Fetch(10, options...)
		if err != nil {
			return err
		}
		empty := true
		for m := range batch.Messages() {
			r.work(m)
			empty = false
		}
		if empty && batch.Error() == nil {
			return errEmptyFetch
		}
		return batch.Error()
	})
}

func (r *outageReader) oldAPI() nats.JetStreamContext {
	js, err := r.js.Conn().JetStream()
	r.must(err)
	return js
}

// delivered returns the number of deliveries that the reader's consumer has made.
func (r *outageReader) delivered() int {
	consumer, err := r.js.Consumer(r.t.Context(), outageStream, r.durable)
	r.must(err)
	return int(consumer.CachedInfo().Delivered.Consumer)
}

func (r *outageReader) oldPull() {
	sub, err := r.oldAPI().PullSubscribe(outageKeys+">", r.durable)
	r.must(err)
	r.repeat(func() error {
		batch, err := sub.Fetch(10)
		for _, m := range batch {
			r.take(m.Data)
			r.note(m.Ack())
		}
		return err
	})
}

func (r *outageReader) oldPush() {
	_, err := r.oldAPI().Subscribe(outageKeys+">", func(m *nats.Msg) { r.take(m.Data) }, nats.Durable(r.durable))
	r.must(err)
}

func (r *outageReader) watch() {
	bucket, err := r.js.KeyValue(r.t.Context(), outageBucket)
	r.must(err)
	watcher, err := bucket.WatchAll(r.t.Context())
	r.must(err)
	r.loops.Go(func() {
		for entry := range watcher.Updates() {
			if entry != nil {
				r.take(entry.Value())
			}
		}
		r.note(errors.New("the watcher has ended"))
	})
}
