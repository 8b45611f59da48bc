//go:build unix

package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
	"weir/transport/mqttwire"
)

// application is a row of Apps. It leaves timeouts, retries and reconnects to its client library.
type application struct {
	name string
	// start begins work in the background, or fails and can be repeated. Its context has no deadline, which would replace the library's.
	start func(*instance, context.Context) error
	// stores says that its operations are publishes, which neither a step-down nor a pause may fail.
	stores bool
	// core says that it uses core NATS, which loses the messages that are on their way through a failed server, whoever sent them.
	core bool
}

// applications are those that need no other program, in the order in which they start.
var applications = []application{
	{name: "publish", start: (*instance).startPublish, stores: true},
	{name: "async publish", start: (*instance).startAsyncPublish, stores: true},
	{name: "KV put", start: (*instance).startKeyPut, stores: true},
	{name: "KV get", start: (*instance).startKeyGet},
	{name: "object put", start: (*instance).startObjectPut, stores: true},
	{name: "object get", start: (*instance).startObjectGet},
	{name: "busy object get", start: (*instance).startBusyObjectGet},
	{name: "request", start: (*instance).startRequest, core: true},
	{name: "leaf subscriber", start: (*instance).startLeafSubscriber, core: true},
	{name: "MQTT subscriber", start: (*instance).startMQTTSubscriber},
	{name: "MQTT publish", start: (*instance).startMQTTPublish, stores: true},
	{name: consumeApp, start: calmWorker(consume)},
	{name: "busy Consume", start: busyWorker(consume)},
	{name: "calm Fetch", start: calmWorker(fetch)},
	{name: "busy Fetch", start: busyWorker(fetch)},
	{name: "ordered worker", start: orderedWorker},
}

const (
	consumeApp = "calm Consume"
	// The pauses keep the load light, so that a stall is the outage's and not the machine's.
	appPause    = 100 * time.Millisecond
	objectPause = 500 * time.Millisecond
	asyncBurst  = 3
	// asyncPatience tells a lost answer from a late one. The library would wait for ever.
	asyncPatience = 15 * time.Second
	// objectBytes makes two chunks.
	objectBytes = 130 << 10
	// largeObjectBytes makes eight chunks, so that a get spends most of its time on them.
	largeObjectBytes = 1 << 20
)

func (in *instance) message() record.Message {
	return record.Message{Stream: streamName, Subject: subjectPrefix + in.id, Padding: 100, Retry: true}
}

func (in *instance) startPublish(ctx context.Context) error {
	in.measure(appPause, func() error {
		_, err := in.Publish(ctx, in.message())
		return err
	})
	return nil
}

// startAsyncPublish sends bursts, whether or not the earlier ones have been answered.
func (in *instance) startAsyncPublish(ctx context.Context) error {
	burst := slices.Repeat([]record.Message{in.message()}, asyncBurst)

	// Each burst shares this lock until it has all its answers, so whoever gets the lock alone knows that none is outstanding.
	var outstanding sync.RWMutex
	in.settle = func(context.Context) error {
		outstanding.Lock()
		defer outstanding.Unlock()
		return nil
	}

	in.repeat(appPause, func() {
		outstanding.RLock()
		in.load.senders.Go(func() {
			defer outstanding.RUnlock()
			ctx, cancel := context.WithTimeout(ctx, asyncPatience)
			defer cancel()

			in.begin()
			for _, err := range in.PublishAll(ctx, burst) {
				in.end(err)
			}
		})
	})
	return nil
}

func (in *instance) startKeyPut(ctx context.Context) error {
	bucket, err := in.JS.KeyValue(ctx, bucketName)
	if err == nil {
		in.measure(appPause, func() error { return in.Put(ctx, bucket, fmt.Sprint("key", in.home), 0) })
	}
	return err
}

// startKeyGet reads the key that is written through the next server.
func (in *instance) startKeyGet(ctx context.Context) error {
	bucket, err := in.JS.KeyValue(ctx, bucketName)
	if err == nil {
		in.measure(appPause, func() error { return in.Get(ctx, bucket, fmt.Sprint("key", (in.home+1)%clusterSize)) })
	}
	return err
}

// objects are those of one instance. Their contents follow from their numbers.
type objects struct {
	store jetstream.ObjectStore
	owner *instance
	size  int
}

func (in *instance) openObjects(ctx context.Context, size int) (objects, error) {
	store, err := in.JS.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: bucketName, Replicas: clusterSize})
	return objects{store: store, owner: in, size: size}, err
}

func (o objects) name(n uint64) string { return fmt.Sprint(o.owner.id, "-", n) }

func (o objects) put(ctx context.Context, n uint64) error {
	_, err := o.store.PutBytes(ctx, o.name(n), record.Payload(n, o.size))
	return err
}

// get reads an object whose put has succeeded. Wrong contents are a violation, not an error, so that no retry hides them.
func (o objects) get(ctx context.Context, n uint64) error {
	begin := time.Now()
	object, err := o.store.Get(ctx, o.name(n))
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer object.Close()
	data, err := io.ReadAll(object)

	// If a chunk arrives just after its timeout, nats.go ends the object there, and may report a wrong digest in place of the timeout.
	want := record.Payload(n, o.size)
	cutShort := len(data) < len(want) && bytes.HasPrefix(want, data) && time.Since(begin) >= o.owner.JS.Options().DefaultTimeout
	switch {
	case errors.Is(err, jetstream.ErrDigestMismatch) && cutShort:
		return fmt.Errorf("read: %w", nats.ErrTimeout)
	case errors.Is(err, jetstream.ErrDigestMismatch), err == nil && !bytes.Equal(data, want):
		o.owner.load.violated(fmt.Errorf("object %s is corrupt: got %d of %d bytes", o.name(n), len(data), len(want)))
	case err != nil:
		return fmt.Errorf("read: %w", err)
	}
	return nil
}

func (in *instance) startObjectPut(ctx context.Context) error {
	o, err := in.openObjects(ctx, objectBytes)
	if err != nil {
		return err
	}

	var last uint64
	var stored []uint64
	in.measure(objectPause, func() error {
		last++
		err := o.put(ctx, last)
		if err == nil {
			stored = append(stored, last)
		}
		return err
	})

	in.verify = func() error {
		for _, n := range stored {
			if err := o.get(ctx, n); err != nil {
				return fmt.Errorf("object %s was stored, and cannot be read from healthy servers: %w", o.name(n), err)
			}
		}
		return nil
	}
	return nil
}

func (in *instance) startObjectGet(ctx context.Context) error {
	o, err := in.openObjects(ctx, objectBytes)
	if err != nil {
		return err
	}
	if err := o.put(ctx, 1); err != nil {
		return err
	}

	in.measure(objectPause, func() error { return o.get(ctx, 1) })
	return nil
}

// startBusyObjectGet gets a large object without a pause while an outage is imminent, so that each outage meets a get. Doing so all the
// time would leave no processor for the other applications.
func (in *instance) startBusyObjectGet(ctx context.Context) error {
	o, err := in.openObjects(ctx, largeObjectBytes)
	if err != nil {
		return err
	}
	if err := o.put(ctx, 1); err != nil {
		return err
	}

	in.repeat(objectPause, func() {
		for again := true; again; again = in.load.imminent.Load() {
			in.begin()
			in.end(o.get(ctx, 1))
		}
	})
	return nil
}

// startRequest adds a member to a service, and asks the service on another connection.
func (in *instance) startRequest(ctx context.Context) error {
	const service = "echo"
	member, err := in.load.connectAt(ctx, in.home)
	if err != nil {
		return err
	}
	echo := func(m *nats.Msg) { _ = m.Respond(m.Data) } // The requester counts a failure.
	if _, err := member.JS.Conn().QueueSubscribe(service, service, echo); err != nil {
		return err
	}

	in.measure(appPause, func() error {
		question := fmt.Append(nil, in.id, " ", in.Log.Now())
		answer, err := in.JS.Conn().Request(service, question, requestMax)
		if err == nil && !bytes.Equal(answer.Data, question) {
			in.load.violated(fmt.Errorf("the echo of %q is %q", question, answer.Data))
		}
		return err
	})
	return nil
}

// startLeafSubscriber sends numbered core messages from the cluster to a client of the leaf node. Each one that is skipped is a failure.
func (in *instance) startLeafSubscriber(ctx context.Context) error {
	subscriber, err := nats.Connect(in.load.leafURL)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, subscriber.Close)
	sub, err := subscriber.SubscribeSync(in.id)
	if err != nil {
		return err
	}

	in.load.receivers.Go(func() {
		for next := uint64(0); ; {
			m, err := sub.NextMsgWithContext(ctx)
			if err != nil {
				return
			}
			n := record.Value(m.Data)
			if n == record.Damaged {
				in.load.violated(fmt.Errorf("%s got %q, which nobody sent", in.id, m.Data))
				continue
			}

			for ; next < n; next++ {
				in.end(errors.New("skipped"))
			}
			next = max(next, n+1)
			in.arrived()
		}
	})

	var sent uint64
	in.repeat(appPause, func() {
		_ = in.JS.Conn().Publish(in.id, record.Payload(sent, 0)) // The subscriber counts a failure.
		sent++
	})
	return nil
}

// dialMQTT connects to the first server that accepts the client. The connection is closed when ctx ends.
func (in *instance) dialMQTT(ctx context.Context, durable bool) (c *testbed.MQTTClient, err error) {
	for i := range clusterSize {
		server := in.load.cluster.Servers[(in.home+i)%clusterSize]
		if c, err = testbed.DialMQTT(server.MQTT, in.id, durable, mqttPatience); err == nil {
			context.AfterFunc(ctx, c.Close)
			in.otherServer.Store(server.Name)
			break
		}
	}
	return c, err
}

// startMQTTSubscriber subscribes only once, so that a lost session shows.
func (in *instance) startMQTTSubscriber(ctx context.Context) error {
	var c *testbed.MQTTClient
	dial := func(context.Context) (err error) {
		c, err = in.dialMQTT(ctx, true)
		return err
	}
	if err := dial(ctx); err != nil {
		return err
	}
	if err := c.Subscribe(topicOf(0), 1); err != nil {
		return err
	}
	in.expectAll(sessionStream)

	in.load.receivers.Go(func() {
		for {
			c.Patience = 0
			for p, err := c.Receive(); err == nil; p, err = c.Receive() {
				publish := recordDelivery(in.Client, in.id, string(p.Topic), p.Payload)
				in.noteReceipt(publish)
				in.delivered(publish, 1) // MQTT has no delivery counts.
			}
			c.Close()

			if ctx.Err() != nil || testbed.Retry(ctx, dial) != nil {
				return
			}
		}
	})
	return nil
}

// startMQTTPublish publishes at QoS 1. A message whose connection ends counts as failed, and is not repeated.
func (in *instance) startMQTTPublish(ctx context.Context) error {
	var c *testbed.MQTTClient
	in.measure(appPause, func() (err error) {
		if c == nil {
			if c, err = in.dialMQTT(ctx, false); err != nil {
				return err
			}
		}

		op := in.Begin(history.Record{Kind: history.Publish, Stream: sessionStream, Subject: topicOf(0)})
		c.Queue(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: []byte(op.Subject), Payload: record.Payload(op.ID, 0)})
		if _, err = c.Expect(mqttwire.PUBACK); err != nil {
			c.Close()
			c = nil
		}
		return in.End(op, err)
	})
	return nil
}
