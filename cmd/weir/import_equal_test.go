//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/soak"
)

// site is an account of a server as a client sees it.
type site struct {
	t  *testing.T
	js jetstream.JetStream
}

func connectSite(t *testing.T, url string) *site {
	t.Helper()
	nc, err := dial(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(patience))
	if err != nil {
		t.Fatal(err)
	}
	return &site{t, js}
}

func (s *site) ctx() context.Context { return s.t.Context() }

func must[T any](value T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// furnish makes streams of every kind, with messages that have headers, ids and gaps, and half-acked consumers.
func (s *site) furnish() {
	t, ctx := s.t, s.ctx()
	storages := []jetstream.StorageType{jetstream.FileStorage, jetstream.MemoryStorage}
	for i := range 16 {
		name := fmt.Sprintf("S%02d", i)
		config := jetstream.StreamConfig{
			Name: name, Subjects: []string{name + ".>"}, Storage: storages[i/8], Description: "stream " + name, AllowRollup: i%2 == 0,
			Metadata: map[string]string{"number": fmt.Sprint(i)},
		}
		switch i % 8 {
		case 1:
			config.MaxMsgsPerSubject = 2
		case 2:
			config.FirstSeq = 1000
		case 3:
			config.Retention = jetstream.WorkQueuePolicy
		case 4:
			config.Retention = jetstream.InterestPolicy
		case 5:
			config.Compression, config.MaxMsgs = jetstream.S2Compression, 40
		case 6:
			config.AllowMsgTTL = true
		case 7:
			config.SubjectTransform = &jetstream.SubjectTransformConfig{Source: name + ".>", Destination: name + ".x.>"}
		}
		stream := must(s.js.CreateStream(ctx, config))(t)
		s.consumers(stream, func() { s.publish(name, i) })
		if i%8 == 0 || i%8 == 2 {
			first := must(stream.Info(ctx))(t).State.FirstSeq
			if err := errors.Join(stream.DeleteMsg(ctx, first+9), stream.SecureDeleteMsg(ctx, first+20),
				stream.Purge(ctx, jetstream.WithPurgeSubject(name+".b"), jetstream.WithPurgeKeep(2))); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range 3 {
		bucket := must(s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: fmt.Sprintf("B%d", i), History: uint8(2*i + 1)}))(t)
		for n := range 8 {
			must(bucket.Put(ctx, fmt.Sprintf("key.%d", n%3), fmt.Append(nil, n)))(t)
		}
		if err := errors.Join(bucket.Delete(ctx, "key.1"), bucket.Purge(ctx, "key.2")); err != nil {
			t.Fatal(err)
		}
	}
	objects := must(s.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "FILES"}))(t)
	must(objects.PutBytes(ctx, "large", bytes.Repeat([]byte("0123456789"), 40_000)))(t)
	must(objects.PutString(ctx, "small", "text"))(t)
	must(s.js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "S00"}}))(t)
}

func (s *site) publish(name string, i int) {
	for n := range 60 {
		m := nats.NewMsg(name + "." + []string{"a", "b", "c.d"}[n%3])
		m.Data = bytes.Repeat([]byte{byte('a' + n%26)}, n)
		if n%4 == 0 {
			m.Header.Set("Kind", strings.Repeat("k", n))
			m.Header.Set(nats.MsgIdHdr, fmt.Sprint(n))
		}
		if i%8 == 6 && n%5 == 0 {
			m.Header.Set("Nats-TTL", "1h")
		}
		must(s.js.PublishMsgAsync(m))(s.t)
	}
	select {
	case <-s.js.PublishAsyncComplete():
	case <-time.After(patience):
		s.t.Fatal("messages are not acknowledged")
	}
}

// consumers makes the consumers of a stream, has messages published, and acknowledges some of those that it takes.
func (s *site) consumers(stream jetstream.Stream, publish func()) {
	t, ctx := s.t, s.ctx()
	configs := []jetstream.ConsumerConfig{
		{Durable: "half", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Second, MaxDeliver: 5},
		{Durable: "all", AckPolicy: jetstream.AckAllPolicy, FilterSubject: stream.CachedInfo().Config.Name + ".a"},
		{Durable: "none", AckPolicy: jetstream.AckNonePolicy},
	}
	if stream.CachedInfo().Config.Retention == jetstream.WorkQueuePolicy {
		configs = configs[:1]
	}
	var consumers []jetstream.Consumer
	for _, config := range configs {
		consumers = append(consumers, must(stream.CreateConsumer(ctx, config))(t))
	}
	publish()
	for at, consumer := range consumers {
		n := 0
		for m := range must(consumer.FetchNoWait(15 + at))(t).Messages() {
			if n++; at == 0 && n%3 == 0 || at == 1 && n == 6 {
				if err := m.DoubleAck(ctx); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// stored is a message as a client reads it.
type stored struct {
	Seq     uint64
	Time    time.Time
	Subject string
	Header  nats.Header
	Data    string
}

// seen is all that a client sees of a stream.
type seen struct {
	Config    jetstream.StreamConfig
	State     jetstream.StreamState
	Messages  []stored
	Consumers []jetstream.ConsumerInfo
	// Redelivered maps the messages redelivered to the consumer "half" to their delivery counts.
	Redelivered map[uint64]uint64
}

func (s *site) look(name string) *seen {
	t, ctx := s.t, s.ctx()
	stream := must(s.js.Stream(ctx, name))(t)
	info := must(stream.Info(ctx, jetstream.WithDeletedDetails(true)))(t)
	v := &seen{Config: info.Config, State: info.State, Redelivered: map[uint64]uint64{}}
	all := make([]stored, info.State.LastSeq+1-info.State.FirstSeq)
	var reads sync.WaitGroup
	for i := range all {
		reads.Go(func() {
			m, err := stream.GetMsg(ctx, info.State.FirstSeq+uint64(i))
			switch {
			case errors.Is(err, jetstream.ErrMsgNotFound):
			case err != nil:
				t.Errorf("%s: message %d: %v", name, info.State.FirstSeq+uint64(i), err)
			default:
				all[i] = stored{m.Sequence, m.Time, m.Subject, m.Header, string(m.Data)}
			}
		})
	}
	reads.Wait()
	v.Messages = slices.DeleteFunc(all, func(m stored) bool { return m.Seq == 0 })
	list := stream.ListConsumers(ctx)
	for consumer := range list.Info() {
		// A consumer's position among removed messages is irrelevant: it resumes at the stream's first message.
		consumer.Delivered.Stream = max(consumer.Delivered.Stream+1, info.State.FirstSeq) - 1
		v.Consumers = append(v.Consumers, *consumer)
	}
	if list.Err() != nil {
		t.Fatal(list.Err())
	}
	return v
}

// again takes what the consumer "half" waits for, which is due again by now or soon.
func (s *site) again(name string, v *seen) {
	for i := range v.Consumers {
		if v.Consumers[i].Name != "half" {
			continue
		}
		consumer := must(s.js.Consumer(s.ctx(), name, "half"))(s.t)
		for len(v.Redelivered) < v.Consumers[i].NumAckPending {
			m := must(consumer.Next(jetstream.FetchMaxWait(patience)))(s.t)
			meta := must(m.Metadata())(s.t)
			if meta.NumDelivered > 1 { // new ones come before those that are not due yet
				v.Redelivered[meta.Sequence.Stream] = meta.NumDelivered
			}
			if err := m.Ack(); err != nil { // or it would be due again before the others
				s.t.Fatal(err)
			}
		}
	}
}

// TestImportEqualsItsOrigin imports an account of the reference server, and compares everything that clients see of both: each
// message with its sequence, time and header, and each consumer with the acknowledgements that it waits for.
func TestImportEqualsItsOrigin(t *testing.T) {
	soak.Only(t, soak.Timing)
	old := startReference(t, 1)
	from := connectSite(t, old)
	from.furnish()
	target := startServer(t, t.TempDir())
	out, code := command(t, "import", "--from", old, "--to", target.url)
	if code != 0 || !strings.Contains(out, "21 of 21 streams") {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	to := connectSite(t, target.url)
	ignored := []cmp.Option{
		cmpopts.EquateEmpty(), cmpopts.IgnoreFields(jetstream.StreamConfig{}, "Metadata"), cmpopts.IgnoreFields(jetstream.ConsumerConfig{}, "Metadata"),
		// A restored consumer is a new one, and its ack floor follows from what is pending; the reference server keeps a lower one.
		cmpopts.IgnoreFields(jetstream.ConsumerInfo{}, "Cluster", "TimeStamp", "NumWaiting", "Created", "AckFloor"),
		cmpopts.IgnoreFields(jetstream.SequenceInfo{}, "Last"),
	}
	list := from.js.StreamNames(t.Context())
	var names []string
	for name := range list.Name() {
		names = append(names, name)
	}
	if list.Err() != nil || len(names) != 21 {
		t.Fatalf("%d streams: %v", len(names), list.Err())
	}
	t.Run("streams", func(t *testing.T) {
		for _, name := range names {
			t.Run(name, func(t *testing.T) {
				t.Parallel() // what is pending is due again after a while
				origin, copied := &site{t, from.js}, &site{t, to.js}
				want, got := origin.look(name), copied.look(name)
				origin.again(name, want)
				copied.again(name, got)
				if diff := cmp.Diff(want, got, ignored...); diff != "" {
					t.Errorf("-origin +import:\n%s", diff)
				}
			})
		}
	})
	objects := must(to.js.ObjectStore(t.Context(), "FILES"))(t)
	if data := must(objects.GetBytes(t.Context(), "large"))(t); len(data) != 400_000 {
		t.Errorf("an object has %d bytes", len(data))
	}
}
