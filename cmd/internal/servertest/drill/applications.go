//go:build unix

package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
	"weir/transport/mqttwire"
)

// applications are the rows of Apps, in the order in which they start. They leave timeouts, retries and reconnects to nats.go.
var applications = []struct {
	name string
	// start begins work in the background, or fails and can be repeated. Its context has no deadline, which would replace the library's.
	start func(*instance, context.Context) error
	// stores says that its operations are publishes, which neither a step-down nor a pause may fail.
	stores bool
}{
	{"publish", (*instance).startPublish, true},
	{"async publish", (*instance).startAsyncPublish, true},
	{"KV put", (*instance).startKeyPut, true},
	{"KV get", (*instance).startKeyGet, false},
	{"object put", (*instance).startObjectPut, true},
	{"object get", (*instance).startObjectGet, false},
	{consumeApp, (*instance).startConsume, false},
	{"request", (*instance).startRequest, false},
	{"leaf subscriber", (*instance).startLeafSubscriber, false},
	{"MQTT subscriber", (*instance).startMQTTSubscriber, false},
	{"MQTT publish", (*instance).startMQTTPublish, true},
}

const (
	consumeApp = "Consume"
	// The pauses keep the load light, so that a stall is the outage's and not the machine's.
	appPause    = 100 * time.Millisecond
	objectPause = 500 * time.Millisecond
	asyncBurst  = 3
	// asyncPatience tells a lost answer from a late one. The library would wait for ever.
	asyncPatience = 15 * time.Second
	// objectBytes makes two chunks.
	objectBytes = 130 << 10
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
	in.repeat(appPause, func() {
		in.load.senders.Go(func() {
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
}

func (in *instance) openObjects(ctx context.Context) (objects, error) {
	store, err := in.JS.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: bucketName, Replicas: clusterSize})
	return objects{store, in}, err
}

func (o objects) name(n uint64) string { return fmt.Sprint(o.owner.id, "-", n) }

func (o objects) put(ctx context.Context, n uint64) error {
	_, err := o.store.PutBytes(ctx, o.name(n), record.Payload(n, objectBytes))
	return err
}

// get reads an object whose put has succeeded. Wrong contents are a violation, not an error, so that no retry hides them.
func (o objects) get(ctx context.Context, n uint64) error {
	data, err := o.store.GetBytes(ctx, o.name(n))
	if errors.Is(err, jetstream.ErrDigestMismatch) || err == nil && record.Value(data) != n {
		o.owner.load.violated(fmt.Errorf("object %s is corrupt", o.name(n)))
		return nil
	}
	return err
}

func (in *instance) startObjectPut(ctx context.Context) error {
	o, err := in.openObjects(ctx)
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
	o, err := in.openObjects(ctx)
	if err != nil {
		return err
	}
	if err := o.put(ctx, 1); err != nil {
		return err
	}

	in.measure(objectPause, func() error { return o.get(ctx, 1) })
	return nil
}

// startConsume gives each instance a durable consumer of its own, so that none hides the stall of another.
func (in *instance) startConsume(ctx context.Context) error {
	consumer, err := in.JS.CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{Durable: in.id})
	if err != nil {
		return err
	}

	// The handler only passes messages on, because the library may still call it while the log is judged.
	messages, asked := make(chan jetstream.Msg), in.Log.Now()
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		select {
		case messages <- m:
		case <-ctx.Done():
		}
	})
	if err != nil {
		return err
	}

	in.expectAll(streamName)
	in.load.receivers.Go(func() {
		defer consuming.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case m := <-messages:
				delivery, err := in.Delivered(m, asked)
				if err == nil {
					in.receive(record.Value(m.Data()))
					err = in.Ack(delivery)
				}
				if err != nil {
					in.end(err)
				}
			}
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
				in.receive(recordDelivery(in.Client, in.id, string(p.Topic), p.Payload))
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
