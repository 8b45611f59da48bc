//go:build unix

package drill

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/testbed"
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
	near, far []jetstream.JetStream
	bucket    jetstream.KeyValue
	// published and put map acknowledged sequences to payloads.
	published, put map[uint64]string
	// ackedAt is when the latest acknowledged publish was sent.
	ackedAt  atomic.Pointer[time.Time]
	received sync.Map // receiver and payload of each core message
}

func newFlow(pair string, from, to *side, found *findings) *flow {
	return &flow{pair: pair, from: from, to: to, found: found, published: map[uint64]string{}, put: map[uint64]string{}}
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
func (s *side) clients() (all []jetstream.JetStream, err error) {
	for _, server := range s.cluster.Servers {
		nc, err := nats.Connect(server.URL(), nats.Timeout(readyMax))
		if err != nil {
			return all, err
		}
		js, _ := jetstream.New(nc) // only options can fail
		all = append(all, js)
	}
	return all, nil
}

func (f *flow) close() {
	for _, js := range slices.Concat(f.near, f.far) {
		js.Conn().Close()
	}
}

// open connects the clients, subscribes the receivers and creates the streams.
func (f *flow) open(ctx context.Context) (err error) {
	if f.near, err = f.from.clients(); err != nil {
		return err
	}
	if f.far, err = f.to.clients(); err != nil {
		return err
	}
	for i, js := range slices.Concat(f.far, f.near) { // those on the near side would see an echo
		if _, err := js.Conn().Subscribe(f.to.name+".>", func(m *nats.Msg) { f.receive(fmt.Sprint("subscriber ", i), m) }); err != nil {
			return err
		}
	}
	for _, js := range f.far {
		if _, err := js.Conn().QueueSubscribe(f.to.name+".echo", "workers", func(m *nats.Msg) {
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
	across, err := jetstream.NewWithDomain(f.near[0].Conn(), name)
	if err != nil {
		return err
	}
	if _, err := across.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".store"}, Replicas: replicas}); err != nil {
		return err
	}
	if f.bucket, err = across.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, Replicas: replicas}); err != nil {
		return err
	}
	origin := &jetstream.StreamSource{Name: name, External: &jetstream.ExternalStream{APIPrefix: "$JS." + name + ".API"}}
	if _, err := f.near[0].CreateStream(ctx, jetstream.StreamConfig{Name: "mirror", Mirror: origin, Replicas: replicas}); err != nil {
		return err
	}
	_, err = f.near[0].CreateStream(ctx, jetstream.StreamConfig{Name: "source", Sources: []*jetstream.StreamSource{origin}, Replicas: replicas})
	return err
}

// start runs each kind of operation on a goroutine of its own until ctx ends.
func (f *flow) start(ctx context.Context, running *sync.WaitGroup) {
	kinds := map[string]func(context.Context, jetstream.JetStream, string) error{"publishes": f.publish, "puts": f.putAndGet, "requests": f.request}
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

func (f *flow) publish(ctx context.Context, js jetstream.JetStream, payload string) error {
	sent := time.Now()
	ack, err := js.Publish(ctx, f.to.name+".store", []byte(payload), jetstream.WithRetryAttempts(0))
	if err == nil {
		f.acknowledged(f.published, ack.Sequence, payload)
		f.ackedAt.Store(&sent)
	}
	return err
}

func (f *flow) acknowledged(acks map[uint64]string, sequence uint64, payload string) {
	if other, taken := acks[sequence]; taken {
		f.wrong("sequence %d was acknowledged for both %s and %s", sequence, other, payload)
	}
	acks[sequence] = payload
}

func (f *flow) putAndGet(ctx context.Context, _ jetstream.JetStream, payload string) error {
	revision, err := f.bucket.PutString(ctx, payload, payload)
	if err != nil {
		return err
	}
	f.acknowledged(f.put, revision, payload)
	// The get may fail: the link can be cut by now, and a replica of nats-server may not have the key yet.
	if entry, err := f.bucket.Get(ctx, payload); err == nil && entry.Revision() != revision {
		f.wrong("key %s was put once, as revision %d, and has revision %d", payload, revision, entry.Revision())
	}
	return nil
}

func (f *flow) request(ctx context.Context, js jetstream.JetStream, payload string) error {
	answer, err := js.Conn().RequestWithContext(ctx, f.to.name+".echo", []byte(payload))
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

// verify compares the stream and the bucket with the acknowledgements, and the copies with the stream.
func (f *flow) verify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	if _, err := f.verifyStream(ctx, "KV_"+f.to.name, f.put); err != nil {
		return err
	}
	origin, err := f.verifyStream(ctx, f.to.name, f.published)
	if err != nil {
		return err
	}
	for _, name := range []string{"mirror", "source"} {
		copied, err := readPayloads(ctx, f.near[0], name, len(origin))
		if err != nil {
			return err
		}
		// A last unacknowledged publish may have been stored after the origin was read.
		if !slices.Equal(copied[:len(origin)], origin) {
			f.wrong("the %s differs from its origin", name)
		}
		f.checkUnique(name, copied)
		f.count("messages compared in the "+name+"s", len(origin))
	}
	return nil
}

func (f *flow) verifyStream(ctx context.Context, name string, acks map[uint64]string) ([]string, error) {
	stored, err := readPayloads(ctx, f.far[0], name, 0)
	if err != nil {
		return nil, err
	}
	for sequence, payload := range acks {
		if sequence-1 >= uint64(len(stored)) || stored[sequence-1] != payload {
			f.wrong("stream %s has lost message %s, acknowledged as sequence %d", name, payload, sequence)
		}
	}
	f.checkUnique(name, stored)
	return stored, nil
}

func (f *flow) checkUnique(stream string, payloads []string) {
	if doubled := len(payloads) - len(slices.Compact(slices.Sorted(slices.Values(payloads)))); doubled > 0 {
		f.wrong("stream %s holds %d duplicates", stream, doubled)
	}
}

// readPayloads returns the payloads of a stream in order, waiting until there are at least want of them.
func readPayloads(ctx context.Context, js jetstream.JetStream, name string, want int) (payloads []string, err error) {
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", name, err)
	}
	consumer, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return nil, err
	}
	defer messages.Stop()
	for want = max(want, int(stream.CachedInfo().State.Msgs)); len(payloads) < want; {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return nil, fmt.Errorf("stream %s has %d of %d messages: %w", name, len(payloads), want, err)
		}
		payloads = append(payloads, string(m.Data()))
	}
	return payloads, nil
}
