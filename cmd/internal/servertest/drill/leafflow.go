//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

const (
	// flowPace is the pause between two operations of one kind, flowAnswerMax how long each waits for its answer.
	flowPace      = 50 * time.Millisecond
	flowAnswerMax = time.Second
	// catchUpMax is how long copies may take to catch up at the end. nats-server backs off for up to two minutes.
	catchUpMax = 3 * time.Minute
	// wrongMax bounds the violations that a report lists.
	wrongMax = 50
)

// flow is the traffic from the clients of one side to the stream, bucket and service of the other. Every operation carries a unique
// number and is sent once, without a message ID, so no deduplication can hide a duplicate made by the link.
type flow struct {
	pair     string
	from, to *side
	found    *findings
	// near and far hold one client for each server of from and of to.
	near, far []*record.Client
	bucket    jetstream.KeyValue
	log       *record.Log
	// ackedAt is when the latest acknowledged publish was sent.
	ackedAt  atomic.Pointer[time.Time]
	received sync.Map // receiver and payload of each core message
}

func newFlow(pair string, from, to *side, found *findings) *flow {
	return &flow{pair: pair, from: from, to: to, found: found, log: record.NewLog()}
}

func (f *flow) count(what string, n int) {
	f.found.add(func(r *Report) { r.Counts[f.pair+": "+what] += n })
}

func (f *flow) wrong(format string, args ...any) {
	f.found.add(func(r *Report) {
		if len(r.Wrong) < wrongMax {
			r.Wrong = append(r.Wrong, fmt.Sprintf("%s, towards the %s: ", f.pair, f.to.name)+fmt.Sprintf(format, args...))
		}
	})
}

// clients connects one client to each server.
func (s *side) clients(log *record.Log) (all []*record.Client, err error) {
	for _, server := range s.cluster.Servers {
		client, err := log.Connect(server.URL(), nats.Timeout(readyMax))
		if err != nil {
			return all, err
		}
		all = append(all, client)
	}
	return all, nil
}

func (f *flow) close() {
	for _, client := range slices.Concat(f.near, f.far) {
		client.Close()
	}
}

// open connects the clients, subscribes the receivers and creates the streams.
func (f *flow) open(ctx context.Context) (err error) {
	if f.near, err = f.from.clients(f.log); err != nil {
		return err
	}
	if f.far, err = f.to.clients(f.log); err != nil {
		return err
	}
	for i, client := range slices.Concat(f.far, f.near) { // those on the near side would see an echo
		if _, err := client.JS.Conn().Subscribe(f.to.name+".>", func(m *nats.Msg) { f.receive(fmt.Sprint("subscriber ", i), m) }); err != nil {
			return err
		}
	}
	for _, client := range f.far {
		if _, err := client.JS.Conn().QueueSubscribe(f.to.name+".echo", "workers", func(m *nats.Msg) {
			f.receive("the service", m)
			_ = m.Respond(m.Data) // the requester counts a missing answer
		}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	return testbed.Retry(ctx, f.createStreams)
}

func (f *flow) receive(receiver string, m *nats.Msg) {
	if _, again := f.received.LoadOrStore([3]string{receiver, m.Subject, string(m.Data)}, true); again {
		f.wrong("%s received message %s on %s twice", receiver, m.Data, m.Subject)
	}
}

// createStreams creates the stream and the bucket across the link, and a mirror and a sourcing stream on the near side.
func (f *flow) createStreams(ctx context.Context) error {
	name, replicas := f.to.name, min(len(f.far), 3)
	across, err := jetstream.NewWithDomain(f.near[0].JS.Conn(), name)
	if err != nil {
		return err
	}
	// This may be a second attempt, and a cluster of nats-server 2.9 does not create the same stream twice.
	ensure := func(js jetstream.JetStream, config jetstream.StreamConfig) error {
		_, err := js.Stream(ctx, config.Name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = js.CreateStream(ctx, config)
		}
		return err
	}

	if err := ensure(across, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".store"}, Replicas: replicas}); err != nil {
		return err
	}
	if f.bucket, err = across.KeyValue(ctx, name); errors.Is(err, jetstream.ErrBucketNotFound) {
		// With a history, a put that the link doubles does not replace itself.
		f.bucket, err = across.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, History: 2, Replicas: replicas})
	}
	if err != nil {
		return err
	}

	origin := &jetstream.StreamSource{Name: name, External: &jetstream.ExternalStream{APIPrefix: "$JS." + name + ".API"}}
	for _, config := range []jetstream.StreamConfig{
		{Name: "mirror", Mirror: origin, Replicas: replicas},
		{Name: "source", Sources: []*jetstream.StreamSource{origin}, Replicas: replicas},
	} {
		f.log.Configure(&config)
		if err := ensure(f.near[0].JS, config); err != nil {
			return err
		}
	}
	return nil
}

// start runs each kind of operation on a goroutine of its own until ctx ends.
func (f *flow) start(ctx context.Context, running *sync.WaitGroup) {
	kinds := map[string]func(context.Context, *record.Client, string) error{"publishes": f.publish, "puts": f.putAndGet, "requests": f.request}
	for kind, operate := range kinds {
		running.Go(func() {
			for n := 0; testbed.Sleep(ctx, flowPace); n++ {
				attempt, cancel := context.WithTimeout(ctx, flowAnswerMax)
				if operate(attempt, f.near[n%len(f.near)], strconv.Itoa(n)) == nil {
					f.count(kind+" answered", 1)
				} else {
					f.count(kind+" unanswered", 1)
				}
				cancel()
			}
		})
	}
}

func (f *flow) publish(ctx context.Context, client *record.Client, _ string) error {
	sent := time.Now()
	_, err := client.Publish(ctx, record.Message{Stream: f.to.name, Subject: f.to.name + ".store"})
	if err == nil {
		f.ackedAt.Store(&sent)
	}
	return err
}

// putAndGet uses the first client, on whose connection the bucket was opened.
func (f *flow) putAndGet(ctx context.Context, _ *record.Client, key string) error {
	if err := f.near[0].Put(ctx, f.bucket, key, 0); err != nil {
		return err
	}

	// The get may fail: the link can be cut by now, and a replica of nats-server may not have the key yet.
	_ = f.near[0].Get(ctx, f.bucket, key)
	return nil
}

func (f *flow) request(ctx context.Context, client *record.Client, payload string) error {
	answer, err := client.JS.Conn().RequestWithContext(ctx, f.to.name+".echo", []byte(payload))
	if err == nil && string(answer.Data) != payload {
		f.wrong("request %s got the answer %q", payload, answer.Data)
	}
	return err
}

// awaitAck waits until a publish that was sent after since has been acknowledged.
func (f *flow) awaitAck(ctx context.Context, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	for testbed.Sleep(ctx, pollEvery) {
		if at := f.ackedAt.Load(); at != nil && at.After(since) {
			return nil
		}
	}
	return fmt.Errorf("no publish to the %s is acknowledged: %w", f.to.name, ctx.Err())
}

// verify judges the stream and the bucket, and compares the copies with the stream.
func (f *flow) verify(ctx context.Context) error {
	finals, err := f.far[0].ReadAll(ctx, f.to.name, "KV_"+f.to.name)
	if err != nil {
		return err
	}
	decided := judge.Decide(judge.Evidence{Log: f.log, Finals: finals})
	f.count(readBack, decided.Intact)
	for _, h := range decided.Histories {
		f.count(historyCount(h), 1)
	}
	for _, gap := range decided.Gaps() {
		f.found.add(func(r *Report) { r.Gaps = append(r.Gaps, f.pair+": "+gap) })
	}
	for _, violations := range decided.Paragraphs() {
		f.wrong("%s", violations)
	}

	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	origin := finals[f.to.name]
	for _, name := range []string{"mirror", "source"} {
		copied, err := f.readCopy(ctx, name, origin.Count)
		if err != nil {
			return err
		}
		if err := judge.Copied(origin, copied); err != nil {
			f.wrong("the %s differs from its origin: %v", name, err)
		}
		f.count("messages compared in the "+name+"s", len(origin.Messages))
	}
	return nil
}

// readCopy reads a stream of the near side back, once it has at least a number of messages.
func (f *flow) readCopy(ctx context.Context, name string, want uint64) (*record.Final, error) {
	err := testbed.Retry(ctx, func(ctx context.Context) error {
		info, err := f.near[0].Info(ctx, name)
		if err == nil && info.State.Msgs < want {
			return fmt.Errorf("stream %s has %d of %d messages", name, info.State.Msgs, want)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	finals, err := f.near[0].ReadAll(ctx, name)
	return finals[name], err
}
