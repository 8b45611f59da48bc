//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// loadWorks saturate a server as a production system does: with many streams and many connections. A small client publishes synchronously
// beside each of them. They are measured in short turns (standing.go).
var loadWorks = []work{
	load{bytes: payloadSize, window: 200}.work("load-publish", "50 clients publish 128 B to 100 streams; the wait of a small client beside them"),
	load{bytes: 4 << 10, window: 50}.work("load-publish-4k", "the same with 4 KiB"),
	load{bytes: payloadSize, window: 50, readers: getters}.work("load-kv", "load-publish with 100 buckets, and 50 more clients that make four gets for each put"),
	load{bytes: payloadSize, window: 50, readers: onlyGetters}.work("load-get", "the gets of load-kv alone"),
	load{bytes: payloadSize, window: 200, readers: consumers}.work("load-consume", "load-publish with 50 more clients that consume and ack each message"),
	load{bytes: 1 << 10, window: 100, readers: consumers}.work("load-consume-1k", "the same with 1 KiB"),
	load{bytes: 4 << 10, window: 50, readers: consumers}.work("load-consume-4k", "the same with 4 KiB"),
	load{bytes: payloadSize, window: 200, readers: consumers, retention: jetstream.WorkQueuePolicy}.work("load-queue", "load-consume with work queues"),
}

const (
	// loadPublishers is the number of publishing connections. Each has its own share of the busyStreams streams.
	loadPublishers = 50
	// loadSubjects is the number of subjects, or keys, of each stream.
	loadSubjects = 200
	getsPerPut   = 4
	loadConsumer = "C"
)

// readerKind says what the partner of each publisher does.
type readerKind string

const (
	noReaders   readerKind = ""             // an operation is a stored message
	consumers   readerKind = "consumers"    // an operation is a message that has been stored, delivered and acked
	getters     readerKind = "getters"      // an operation is a put or a get
	onlyGetters readerKind = "only getters" // an operation is a get; the puts end when all keys exist
)

// usesBuckets reports whether the streams are Key-Value buckets.
func (k readerKind) usesBuckets() bool { return k == getters || k == onlyGetters }

// load describes a workload.
type load struct {
	bytes     int
	window    int64 // requests that each client has in flight
	readers   readerKind
	retention jetstream.RetentionPolicy
}

func (l load) work(name, about string) work {
	return work{name: name, about: about, load: &l, plainSockets: true}
}

// stream returns the name of stream i, and the prefix of its subjects.
func (l load) stream(i int) (name, prefix string) {
	if l.readers.usesBuckets() {
		return fmt.Sprintf("KV_S%d", i), fmt.Sprintf("$KV.S%d.", i)
	}
	return fmt.Sprintf("S%d", i), fmt.Sprintf("s%d.", i)
}

// create makes stream i with its consumer.
func (l load) create(t *trial, js jetstream.JetStream, i int) (err error) {
	name, prefix := l.stream(i)
	if l.readers.usesBuckets() {
		_, err = js.CreateKeyValue(t.attempt(), jetstream.KeyValueConfig{Bucket: name[len("KV_"):], Replicas: t.Replicas})
		return err
	}
	_, err = js.CreateStream(t.attempt(), jetstream.StreamConfig{Name: name, Subjects: []string{prefix + ">"}, Retention: l.retention, Replicas: t.Replicas})
	if err == nil && l.readers == consumers {
		_, err = js.CreateConsumer(t.attempt(), name, jetstream.ConsumerConfig{Durable: loadConsumer})
	}
	return err
}

// runningLoad is the clients of a load on the servers of a trial. They send only during a turn.
type runningLoad struct {
	load
	trial *trial
	// ctx ends with the first error of a client, and that closes all connections.
	ctx       context.Context
	fail      context.CancelCauseFunc
	receiving sync.WaitGroup

	requesters []*loadClient
	counted    []*loadClient // their answers or deliveries are the operations
	small      *rawConn
	dialed     int
}

// start creates the streams, and connects the clients. The caller must call stop, also after an error.
func (l load) start(t *trial) (*runningLoad, error) {
	r := &runningLoad{load: l, trial: t}
	r.ctx, r.fail = context.WithCancelCause(t.ctx)
	js, err := t.jetStream()
	if err != nil {
		return r, err
	}

	err = t.createStreams(js, busyStreams, func(i int) (string, error) {
		name, _ := l.stream(i)
		return name, t.patiently(func() error { return l.create(t, js, i) })
	})
	if err == nil {
		err = t.makeUsedStream(js, bystanderStream)
	}
	if err == nil {
		r.small, err = r.dial(loadInbox("small", 0))
	}
	for i := 0; i < loadPublishers && err == nil; i++ {
		err = r.addPair(i)
	}
	return r, err
}

func (r *runningLoad) stop() {
	r.fail(context.Canceled)
	r.receiving.Wait()
}

// loadInbox returns a subject that is as long as the inboxes of nats.go.
func loadInbox(role string, i int) string { return fmt.Sprintf("_INBOX.%s%0*d", role, 22-len(role), i) }

// dial connects to the server whose turn it is.
func (r *runningLoad) dial(subjects ...string) (*rawConn, error) {
	r.dialed++
	socket, err := new(net.Dialer).DialContext(r.ctx, "tcp", r.trial.nodes[r.dialed%len(r.trial.nodes)].Client)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.ctx, func() { _ = socket.Close() })
	conn := newRawConn(socket, subjects...)
	return conn, conn.flush()
}

// addRequester connects a client that sends one request for each subject of the streams in rotation.
func (r *runningLoad) addRequester(inbox string, streams []int, request func(stream, subject string) (to string, body []byte)) (*loadClient, error) {
	conn, err := r.dial(inbox + ".*")
	if err != nil {
		return nil, err
	}
	c := newLoadClient(conn)
	c.window = r.window
	for key := range loadSubjects {
		for _, i := range streams {
			name, prefix := r.stream(i)
			to, body := request(name, fmt.Sprintf("%skey%d", prefix, key))
			c.requests = append(c.requests, appendPublish(nil, to, fmt.Sprintf("%s.%08d", inbox, len(c.requests)), body))
		}
	}
	r.requesters = append(r.requesters, c)
	return c, nil
}

// addPair connects publisher i and its partner. Neither may get far ahead of the other, so that a server cannot win by neglecting one.
func (r *runningLoad) addPair(i int) error {
	var streams []int
	for s := i; s < busyStreams; s += loadPublishers {
		streams = append(streams, s)
	}
	body := randomBytes(r.bytes)
	publisher, err := r.addRequester(loadInbox("publish", i), streams, func(_, subject string) (string, []byte) { return subject, body })
	if err != nil {
		return err
	}

	switch r.readers {
	case noReaders:
		r.counted = append(r.counted, publisher)
	case consumers:
		err = r.addConsumer(publisher, streams)
	case getters, onlyGetters:
		err = r.addGetter(publisher, streams)
	}
	r.receiving.Go(func() { r.fail(publisher.countAnswers()) })
	return err
}

func (r *runningLoad) addConsumer(publisher *loadClient, streams []int) error {
	var names, inboxes []string
	for _, i := range streams {
		name, _ := r.stream(i)
		names, inboxes = append(names, name), append(inboxes, loadInbox("pull", i))
	}
	conn, err := r.dial(inboxes...)
	if err != nil {
		return err
	}

	consumer := newLoadClient(conn)
	consumer.partner = publisher
	publisher.limit = func() int64 { return consumer.done.Load() + 2*r.window }
	publisher.settled = func(sent int64) bool { return consumer.done.Load() >= sent }
	r.counted = append(r.counted, consumer)
	r.receiving.Go(func() { r.fail(consumer.consume(names, inboxes)) })
	return nil
}

func (r *runningLoad) addGetter(putter *loadClient, streams []int) error {
	getter, err := r.addRequester(loadInbox("get", streams[0]), streams, func(stream, subject string) (string, []byte) {
		return "$JS.API.DIRECT.GET." + stream + "." + subject, nil
	})
	if err != nil {
		return err
	}

	keys := int64(len(putter.requests))
	if r.readers == onlyGetters {
		putter.limit = func() int64 { return keys + r.window } // a client sends nothing if only a few requests are allowed
		getter.limit = func() int64 {
			if putter.done.Load() < keys {
				return 0
			}
			return math.MaxInt64
		}
	} else {
		// The gets begin when all keys exist, and then stay up to two windows of puts behind. One of the two clients can thus always send.
		getter.limit = func() int64 { return getsPerPut * (putter.done.Load() - keys) }
		putter.limit = func() int64 { return keys + getter.done.Load()/getsPerPut + 2*r.window }
		r.counted = append(r.counted, putter)
	}

	putter.partner, getter.partner = getter, putter
	r.counted = append(r.counted, getter)
	r.receiving.Go(func() { r.fail(getter.countAnswers()) })
	return nil
}

func (r *runningLoad) operations() (n int) {
	for _, c := range r.counted {
		n += int(c.done.Load())
	}
	return n
}

// run sends for a span of time, and waits until nothing is in flight. It returns the operations, and the waits of the small client.
func (r *runningLoad) run(span time.Duration) (operations int, waits []time.Duration, err error) {
	overdue := time.AfterFunc(span+ackMax, func() { r.fail(errors.New("the server has left a request unanswered for " + ackMax.String())) })
	defer overdue.Stop()
	stop := make(chan struct{})
	time.AfterFunc(span, func() { close(stop) })

	before := r.operations()
	var running sync.WaitGroup
	for _, c := range r.requesters {
		running.Go(func() {
			if err := c.request(r.ctx, stop); err != nil {
				r.fail(err)
			}
		})
	}

	time.Sleep(span / warmupParts) // until the queues of the server have filled
	waits, err = timePublishes(r.small, appendPublish(nil, bystanderStream, loadInbox("small", 0), payload), stop)
	if err != nil {
		r.fail(err)
	}
	running.Wait()
	return r.operations() - before, waits, context.Cause(r.ctx)
}
