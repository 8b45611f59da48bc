package weirtest_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"hash"
	"hash/fnv"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

var repeat = flag.Int("repeat", 1, "runs of each scenario of TestScenarios for each value of GOMAXPROCS")

var scenarios = []struct {
	name    string
	servers int
	play    func(*scene)
}{
	{"core/fan-out", 3, fanOut},
	{"core/request-reply", 3, requestReply},
	{"core/queue-group", 1, queueGroup},
	{"core/reconnect", 1, resubscribe},
	{"stream/async-publish", 3, asyncPublish},
	{"stream/duplicate-window", 1, duplicateWindow},
	{"stream/max-age", 1, maxAge},
	{"stream/mirror", 1, mirror},
	{"consumer/ack-wait", 1, ackWait},
	{"consumer/delayed-nak", 1, delayedNak},
	{"consumer/push", 1, push},
	{"consumer/work-queue", 3, workQueue},
	{"kv/watch", 3, watchKeys},
	{"kv/lease", 1, lease},
	{"object/power-cut", 1, objectAfterPowerCut},
	{"object/watch", 3, watchObjects},
	{"failover/kill", 5, failover((*weirtest.Cluster).PowerOff)},
	{"failover/pause", 3, failover((*weirtest.Cluster).Pause)},
	{"failover/one-way-partition", 3, failover((*weirtest.Cluster).PartitionOneWay)},
	{"failover/random-faults", 3, randomFaults},
}

// TestScenarios runs each scenario on one and on two processors and requires a single hash. The hash covers what clients sent and what
// they observed, with the times of both.
func TestScenarios(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	defer weirtest.DropTimers()
	for _, scenario := range scenarios {
		t.Run(scenario.name, func(t *testing.T) {
			hashes, virtual, began := map[uint64]int{}, time.Duration(0), time.Now()
			for run := range 2 * *repeat {
				runtime.GOMAXPROCS(1 + run / *repeat)
				synctest.Test(t, func(t *testing.T) {
					start := time.Now()
					s := newScene(t, weirtest.Start(t, weirtest.Servers(scenario.servers), weirtest.Seed(7), weirtest.InSeries), scenario.servers)
					scenario.play(s)
					hashes[s.Digest()^s.observed.Sum64()]++
					virtual += time.Since(start)
				})
			}
			if len(hashes) != 1 {
				t.Errorf("got %d different runs, want 1", len(hashes))
			}
			for sum, runs := range hashes {
				t.Logf("hash %016x in %d runs, %d times faster than real time", sum, runs, virtual/time.Since(began))
			}
		})
	}
}

// scene is one run of a scenario.
type scene struct {
	*weirtest.Cluster
	t        *testing.T
	js       jetstream.JetStream
	replicas int
	observed hash.Hash64
}

func newScene(t *testing.T, c *weirtest.Cluster, replicas int) *scene {
	js := value(jetstream.New(c.Connect(nats.MaxPingsOutstanding(30)), jetstream.WithDefaultTimeout(time.Minute))) // The machine may be busy.
	return &scene{Cluster: c, t: t, js: js, replicas: replicas, observed: fnv.New64a()}
}

// value unwraps the result of a call that no fault can affect.
func value[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (s *scene) observe(what ...any) { fmt.Fprintln(s.observed, time.Now().UnixNano(), what) }

func (s *scene) equal(got, want any) {
	s.t.Helper()
	s.observe(got)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

func (s *scene) stream(config jetstream.StreamConfig) jetstream.Stream {
	config.Name, config.Replicas = "S", s.replicas
	return value(s.js.CreateStream(s.t.Context(), config))
}

func (s *scene) consumer(config jetstream.ConsumerConfig) jetstream.Consumer {
	config.Durable = "C"
	return value(s.js.CreateConsumer(s.t.Context(), "S", config))
}

func (s *scene) publish(n int) {
	for range n {
		s.observe(value(s.js.Publish(s.t.Context(), "S", []byte("data"))).Sequence)
	}
}

func (s *scene) holds(stream jetstream.Stream, messages int) {
	s.t.Helper()
	s.equal(value(stream.Info(s.t.Context())).State.Msgs, messages)
}

func (s *scene) next(consumer jetstream.Consumer, seq int) jetstream.Msg {
	s.t.Helper()
	m := value(consumer.Next())
	s.equal(value(m.Metadata()).Sequence.Stream, seq)
	return m
}

// everySecond calls f once a second for half a minute.
func everySecond(f func(i int)) {
	for i := range 30 {
		time.Sleep(time.Second)
		f(i)
	}
}

func fanOut(s *scene) {
	var subs []*nats.Subscription
	for _, pattern := range []string{"a.b", "a.*", "a.>"} {
		subs = append(subs, value(s.Connect().SubscribeSync(pattern)))
	}
	everySecond(func(i int) {
		s.equal(s.js.Conn().Publish("a.b", []byte{byte(i)}), nil)
		for _, sub := range subs {
			s.equal(value(sub.NextMsg(time.Second)).Data[0], i)
		}
	})
}

func requestReply(s *scene) {
	_, err := s.js.Conn().Request("echo", nil, time.Second)
	s.equal(err, nats.ErrNoResponders)
	value(s.Connect().Subscribe("echo", func(m *nats.Msg) { _ = m.Respond(m.Data) })) // A failure shows as a timeout below.
	everySecond(func(i int) { s.equal(value(s.js.Conn().Request("echo", []byte{byte(i)}, time.Second)).Data[0], i) })
}

func queueGroup(s *scene) {
	chosen := make(chan int, 3)
	for member := range 3 {
		value(s.Connect().QueueSubscribe("jobs", "workers", func(*nats.Msg) { chosen <- member }))
	}
	everySecond(func(int) {
		s.equal(len(chosen), 0)
		s.equal(s.js.Conn().Publish("jobs", nil), nil)
		s.observe(<-chosen)
	})
}

func resubscribe(s *scene) {
	nc := s.Connect()
	subs := []*nats.Subscription{value(nc.SubscribeSync("a")), value(nc.SubscribeSync("b")), value(nc.SubscribeSync("c"))}
	for _, sub := range subs {
		s.Disconnect()
		s.Advance(10 * time.Second)
		s.equal(s.js.Conn().Publish(sub.Subject, nil), nil)
		s.equal(value(sub.NextMsg(time.Second)).Subject, sub.Subject)
	}
}

func asyncPublish(s *scene) {
	stream := s.stream(jetstream.StreamConfig{})
	s.SlowDisk(100 * time.Millisecond)
	everySecond(func(int) {
		for range 10 {
			value(s.js.PublishAsync("S", nil))
		}
		<-s.js.PublishAsyncComplete()
	})
	s.holds(stream, 300)
}

func duplicateWindow(s *scene) {
	s.stream(jetstream.StreamConfig{Duplicates: 2 * time.Minute})
	for _, duplicate := range []bool{false, true, false} {
		s.equal(value(s.js.Publish(s.t.Context(), "S", nil, jetstream.WithMsgID("id"))).Duplicate, duplicate)
		s.PowerCut()
		s.Advance(70 * time.Second)
	}
}

func maxAge(s *scene) {
	stream := s.stream(jetstream.StreamConfig{MaxAge: time.Hour})
	s.publish(3)
	s.Advance(59 * time.Minute)
	s.holds(stream, 3)
	s.Advance(2 * time.Minute)
	s.holds(stream, 0)
}

func mirror(s *scene) {
	s.stream(jetstream.StreamConfig{})
	copied := value(s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
	everySecond(func(i int) {
		s.holds(copied, i)
		s.publish(1)
	})
}

func ackWait(s *scene) {
	s.stream(jetstream.StreamConfig{})
	consumer := s.consumer(jetstream.ConsumerConfig{AckWait: time.Minute, MaxDeliver: 3})
	s.publish(2)
	for _, seq := range []int{1, 1, 1, 2} {
		s.next(consumer, seq)
		s.Advance(61 * time.Second)
	}
}

func delayedNak(s *scene) {
	s.stream(jetstream.StreamConfig{})
	consumer := s.consumer(jetstream.ConsumerConfig{})
	s.publish(1)
	s.equal(s.next(consumer, 1).NakWithDelay(5*time.Minute), nil)
	_, err := consumer.Next(jetstream.FetchMaxWait(290 * time.Second))
	s.equal(err, nats.ErrTimeout)
	s.next(consumer, 1)
}

func push(s *scene) {
	s.stream(jetstream.StreamConfig{})
	sub := value(s.Connect().SubscribeSync("deliver"))
	value(s.js.CreatePushConsumer(s.t.Context(), "S", jetstream.ConsumerConfig{Durable: "C", DeliverSubject: "deliver"}))
	everySecond(func(i int) {
		s.publish(1)
		m := value(sub.NextMsg(time.Second))
		s.equal(value(m.Metadata()).Sequence.Stream, i+1)
		s.equal(m.AckSync(), nil)
	})
}

func workQueue(s *scene) {
	stream := s.stream(jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
	consumer := s.consumer(jetstream.ConsumerConfig{})
	s.publish(30)
	everySecond(func(i int) { s.equal(s.next(consumer, i+1).DoubleAck(s.t.Context()), nil) })
	s.holds(stream, 0)
}

func watchKeys(s *scene) {
	kv := value(s.js.CreateKeyValue(s.t.Context(), jetstream.KeyValueConfig{Bucket: "B", Replicas: s.replicas}))
	watcher := value(kv.WatchAll(s.t.Context(), jetstream.UpdatesOnly()))
	everySecond(func(i int) {
		revision := value(kv.Put(s.t.Context(), fmt.Sprint(i%4), nil))
		s.equal((<-watcher.Updates()).Revision(), revision)
	})
	s.equal(watcher.Stop(), nil)
}

func lease(s *scene) {
	kv := value(s.js.CreateKeyValue(s.t.Context(), jetstream.KeyValueConfig{Bucket: "B", TTL: time.Minute}))
	for _, taken := range []bool{false, true, false} {
		_, err := kv.Create(s.t.Context(), "lock", nil)
		s.equal(errors.Is(err, jetstream.ErrKeyExists), taken)
		s.Advance(40 * time.Second)
	}
}

func objectAfterPowerCut(s *scene) {
	store := value(s.js.CreateObjectStore(s.t.Context(), jetstream.ObjectStoreConfig{Bucket: "O"}))
	data := bytes.Repeat([]byte("0123456789"), 30_000)
	value(store.PutBytes(s.t.Context(), "file", data))
	s.PowerCut()
	s.Advance(time.Minute)
	s.equal(bytes.Equal(value(store.GetBytes(s.t.Context(), "file")), data), true)
	s.Advance(time.Second) // The client deletes its consumer in the background.
}

func watchObjects(s *scene) {
	store := value(s.js.CreateObjectStore(s.t.Context(), jetstream.ObjectStoreConfig{Bucket: "O", Replicas: s.replicas}))
	watcher := value(store.Watch(s.t.Context(), jetstream.UpdatesOnly()))
	for _, name := range []string{"a", "b", "a"} {
		value(store.PutString(s.t.Context(), name, "content"))
		s.equal((<-watcher.Updates()).Name, name)
		s.Advance(10 * time.Second)
	}
	s.equal(watcher.Stop(), nil)
}

// publishThroughFaults repeats each message until it is acknowledged, and checks that it is stored once.
func (s *scene) publishThroughFaults(before func(i int)) {
	everySecond(func(i int) {
		before(i)
		for range 60 {
			ack, err := s.js.Publish(s.t.Context(), "S", nil, jetstream.WithMsgID(fmt.Sprint(i)))
			if s.observe(err); err == nil {
				s.equal(ack.Sequence, i+1)
				return
			}
			time.Sleep(time.Second)
		}
		s.t.Fatalf("message %d is never acknowledged", i)
	})
}

func failover(fault func(*weirtest.Cluster, ...int)) func(*scene) {
	return func(s *scene) {
		stream := s.stream(jetstream.StreamConfig{})
		s.publishThroughFaults(func(i int) {
			if i == 5 {
				fault(s.Cluster, s.Leader("S"))
				s.Advance(10 * time.Second)
				s.Heal()
			}
		})
		s.holds(stream, 30)
	}
}

func randomFaults(s *scene) {
	s.stream(jetstream.StreamConfig{})
	s.Play(s.RandomFaults(30 * time.Second))
	s.publishThroughFaults(func(int) {})
}
