//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
)

// The stream that keeps every message, and its consumer.
const (
	unlimited = "ALL"
	worker    = "worker"
)

const (
	requestTimeout = 30 * time.Second
	pollPause      = 20 * time.Millisecond
)

// flow is a stream, and what its publisher sends at a time: up to batch messages with up to padding bytes, on so many subjects.
type flow struct {
	config                   jetstream.StreamConfig
	batch, padding, subjects int
}

// usualFlows make a server append, compact, and create and remove files. A subject for each message makes a checkpoint grow by
// several pages at a time.
func usualFlows() []flow {
	return []flow{
		{jetstream.StreamConfig{Name: unlimited}, 40, 2000, 1 << 60},
		{jetstream.StreamConfig{Name: "KEYS", MaxMsgsPerSubject: 1}, 10, 3000, 40},
		{jetstream.StreamConfig{Name: "LARGE", MaxMsgs: 12}, 2, 100_000, 1},
	}
}

// clients use the server of a machine, and keep one record through all its boots.
type clients struct {
	machine *machine
	flows   []flow
	log     *record.Log
	pubAcks atomic.Int64
	served  sync.Map // has the names of the streams with a PubAck, and of the consumer with a confirmed ack, since during was last called
}

func (c *clients) connect() (*record.Client, error) {
	client, err := c.log.Connect(c.machine.url, nats.NoReconnect(), nats.Timeout(patience),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // Connections are meant to break.
	if err != nil {
		return nil, err
	}
	client.JS, err = jetstream.New(client.JS.Conn(), jetstream.WithDefaultTimeout(requestTimeout))
	return client, err
}

// newClients creates the streams and the consumer.
func newClients(m *machine, flows []flow, replicas int) (*clients, error) {
	c := &clients{machine: m, flows: flows, log: record.NewLog()}
	client, err := c.connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()

	return c, record.Persist(context.Background(), func(ctx context.Context) error {
		for _, f := range flows {
			f.config.Subjects, f.config.Replicas = []string{f.config.Name + ".*"}, replicas
			if _, err := client.CreateStream(ctx, f.config); err != nil {
				return err
			}
		}
		// The short wait brings a message back soon if its ack was forgotten.
		_, err := client.JS.CreateConsumer(ctx, unlimited, jetstream.ConsumerConfig{Durable: worker, AckWait: time.Second})
		return err
	})
}

// during runs f while the clients publish and consume. The outcomes of their requests are only recorded.
func (c *clients) during(f func() error) error {
	client, err := c.connect()
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer client.Close()
	// The network of qemu 7.2 can abort if a connection is reset while much of its data waits for the guest.
	defer func() { _ = client.JS.Conn().FlushTimeout(requestTimeout) }() // The server may have ended.
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	consumer, err := client.JS.Consumer(ctx, unlimited, worker)
	if err != nil {
		return err
	}
	c.served.Clear()
	repeat := func(name string, step func(context.Context) error) {
		for ctx.Err() == nil && !client.JS.Conn().IsClosed() {
			request, cancel := context.WithTimeout(ctx, requestTimeout)
			if step(request) == nil {
				c.served.Store(name, true)
			} else {
				testbed.Sleep(ctx, time.Second)
			}
			cancel()
		}
	}
	running.Go(func() { repeat(worker, func(ctx context.Context) error { return consume(ctx, client, consumer) }) })
	for _, flow := range c.flows {
		running.Go(func() {
			repeat(flow.config.Name, func(ctx context.Context) error { return c.publish(ctx, client, flow) })
		})
	}
	return f()
}

// load publishes and consumes until n more messages are acknowledged.
func (c *clients) load(n int) error {
	return c.during(func() error { return c.await(n, nil) })
}

func (c *clients) publish(ctx context.Context, client *record.Client, f flow) error {
	batch := make([]record.Message, 1+rand.N(f.batch))
	for i := range batch {
		batch[i] = record.Message{Stream: f.config.Name, Subject: fmt.Sprint(f.config.Name, ".", rand.N(f.subjects)), Padding: rand.N(f.padding)}
	}

	errs := client.PublishAll(ctx, batch)
	for _, err := range errs {
		if err == nil {
			c.pubAcks.Add(1)
		}
	}
	return errors.Join(errs...)
}

func consume(ctx context.Context, client *record.Client, consumer jetstream.Consumer) error {
	asked := client.Log.Now()
	m, err := consumer.Next(jetstream.FetchContext(ctx))
	if err != nil {
		return err
	}
	delivery, err := client.Delivered(m, asked)
	if err != nil {
		return err
	}
	return client.DoubleAck(ctx, delivery)
}

// unserved names the streams and the consumer for which no request of the present load has succeeded.
func (c *clients) unserved() []string {
	return slices.DeleteFunc(append(c.streams(), worker), func(name string) bool {
		_, served := c.served.Load(name)
		return served
	})
}

func (c *clients) streams() (names []string) {
	for _, f := range c.flows {
		names = append(names, f.config.Name)
	}
	return names
}

// await waits for n more PubAcks, and until nothing is unserved: a stream that refuses all would pass the judge. It also ends when sooner,
// which may be nil, returns true.
func (c *clients) await(n int, sooner func() bool) error {
	target, deadline := c.pubAcks.Load()+int64(n), time.Now().Add(patience)
	for (c.pubAcks.Load() < target || len(c.unserved()) > 0) && (sooner == nil || !sooner()) {
		if time.Now().After(deadline) {
			return fmt.Errorf("after %v, %d PubAcks are missing, and these are not served: %v", patience, max(target-c.pubAcks.Load(), 0), c.unserved())
		}
		time.Sleep(pollPause)
	}
	return nil
}

// tally counts messages of the unlimited stream. The other streams are judged too, but their limits remove messages by right.
type tally struct {
	acknowledged, lost int
	// undecided names all streams on which Porcupine has no verdict, with the reason.
	undecided []string
}

func (t tally) String() string {
	text := fmt.Sprintf("%d of %d acknowledged messages lost", t.lost, t.acknowledged)
	for _, stream := range t.undecided {
		text += "; stream " + stream
	}
	return text
}

// errBroken marks the verdict that a server has broken a promise.
var errBroken = errors.New("the judge objects")

// verify reads all streams back, and judges the record so far.
func (c *clients) verify() (tally, error) {
	client, err := c.connect()
	if err != nil {
		return tally{}, err
	}
	defer client.Close()

	finals, err := client.ReadAll(context.Background(), c.streams()...)
	if err != nil {
		return tally{}, err
	}

	ops := c.log.ByStream()[unlimited]
	result := count(ops, finals[unlimited])
	verdict := judge.Decide(judge.Evidence{Log: c.log, Finals: finals})
	result.undecided = verdict.Undecided()
	if len(verdict.Violations) > 0 {
		return result, fmt.Errorf("%w:\n%s", errBroken, strings.Join(verdict.Paragraphs(), "\n"))
	}
	if result.lost > 0 || result.acknowledged == 0 {
		return result, fmt.Errorf("the judge has no objection, but the count is %v", result)
	}
	return result, checkAcks(client, ops)
}

// readNewest gets the last n messages of the unlimited stream, with requests that write nothing.
func (c *clients) readNewest(n uint64) error {
	client, err := c.connect()
	if err != nil {
		return err
	}
	defer client.Close()

	ctx := context.Background()
	stream, err := client.JS.Stream(ctx, unlimited)
	if err != nil {
		return err
	}
	last := stream.CachedInfo().State.LastSeq
	for seq := last - min(n, last) + 1; seq <= last; seq++ {
		if _, err := stream.GetMsg(ctx, seq); err != nil {
			return fmt.Errorf("get message %d of %d: %w", seq, last, err)
		}
	}
	return nil
}

// checkAcks compares the consumer's state with the confirmed acks. The judge sees a forgotten ack only by its redelivery, and nobody
// consumes after the last fault.
func checkAcks(client *record.Client, ops []*record.Op) error {
	confirmed := map[uint64]bool{}
	for _, op := range ops {
		if op.Kind == history.Ack && op.Outcome == history.OK {
			confirmed[op.At] = true
		}
	}

	var consumer jetstream.Consumer
	err := record.Persist(context.Background(), func(ctx context.Context) (err error) {
		consumer, err = client.JS.Consumer(ctx, unlimited, worker)
		return err
	})
	if err != nil {
		return fmt.Errorf("read consumer %s back: %w", worker, err)
	}

	info := consumer.CachedInfo()
	if known := int(info.Delivered.Stream) - info.NumAckPending; known < len(confirmed) {
		return fmt.Errorf("%w: the consumer knows %d of %d confirmed acks", errBroken, known, len(confirmed))
	}
	return nil
}

func count(ops []*record.Op, final *record.Final) (t tally) {
	stored := map[uint64]uint64{}
	for _, m := range final.Messages {
		stored[m.Seq] = m.Value
	}

	for _, op := range ops {
		if op.Kind == history.Publish && op.Outcome == history.OK {
			t.acknowledged++
			if stored[op.Seq] != op.ID {
				t.lost++
			}
		}
	}
	return t
}
