//go:build unix

package noisy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// The clients of the account that is not hostile: how many publish at a time, and how large their messages are.
const (
	victimPublishers = 8
	victimBytes      = 200
	victimConsumer   = "c"
)

// How long the victim waits for the cluster to start, for an acknowledgement, and for its consumer to catch up at the end.
const (
	startMax   = 2 * time.Minute
	publishMax = 6 * time.Second
	drainMax   = 90 * time.Second
)

// victim is an account whose clients publish, each the next message after the last one was acknowledged, and consume.
type victim struct {
	run      *run
	stream   string
	log      *record.Log
	clients  []*record.Client // the publishers, and last the consumer
	consumer jetstream.ConsumeContext
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu       sync.Mutex // of everything below
	watched  *Process   // asked what went on when a publish was slow; nil in quiet phases
	now      phase
	failures map[string]int
	worst    time.Duration // slowest publish under attack
}

// newVictim makes a stream and its consumer, and sets the clients to work.
func newVictim(ctx context.Context, r *run, stream string) (*victim, error) {
	v := &victim{run: r, stream: stream, log: record.NewLog(), failures: map[string]int{}}
	ctx, v.stop = context.WithCancel(ctx)
	setUp, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()

	for i := range victimPublishers + 1 {
		client, err := v.log.Connect(r.cluster.URL(i%r.options.Cluster.Nodes), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.Name("victim "+strconv.Itoa(i)))
		if err != nil {
			return nil, err
		}
		v.clients = append(v.clients, client)
	}

	var consumer jetstream.Consumer
	err := testbed.Retry(setUp, func(ctx context.Context) error {
		s, err := v.reader().CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{stream + ".>"}, Replicas: min(3, r.options.Cluster.Nodes)})
		if err != nil {
			return err
		}
		consumer, err = s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: victimConsumer, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 10_000})
		return err
	})
	if err != nil {
		return nil, err
	}
	if v.consumer, err = consumer.Consume(v.consume); err != nil {
		return nil, err
	}

	for i, client := range v.clients[:victimPublishers] {
		v.work.Go(func() { v.publish(ctx, client, stream+"."+strconv.Itoa(i)) })
	}
	return v, nil
}

func (v *victim) reader() *record.Client { return v.clients[victimPublishers] }

// publish publishes until the context ends.
func (v *victim) publish(ctx context.Context, client *record.Client, subject string) {
	for ctx.Err() == nil {
		limit, cancel := context.WithTimeout(context.Background(), publishMax)
		begin := time.Now()
		_, err := client.Publish(limit, record.Message{Stream: v.stream, Subject: subject, Padding: victimBytes})
		took := time.Since(begin)
		cancel()
		v.mu.Lock()
		if err != nil {
			v.failures[err.Error()]++
		} else {
			v.now.latencies = append(v.now.latencies, took)
		}
		if v.watched != nil && took > v.worst {
			v.worst = took
			v.watched.Ask(begin)
		}
		v.mu.Unlock()
	}
}

// watch sets the process that is asked for its operations after a slow publish; nil for none. It returns the slowest publish latency since
// the last call.
func (v *victim) watch(a *Process) (worst time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	worst = v.worst
	v.watched, v.worst = a, 0
	return worst
}

// consume takes a message.
func (v *victim) consume(m jetstream.Msg) {
	if _, err := v.reader().Delivered(m, 0); err != nil {
		return // no message of a consumer
	}
	_ = m.Ack() // a lost ack only causes a redelivery
	v.mu.Lock()
	v.now.delivered++
	v.mu.Unlock()
}

// measure lets the clients work for a while, and returns what they experienced.
func (v *victim) measure(ctx context.Context, d time.Duration) phase {
	v.mu.Lock()
	v.now = phase{}
	v.mu.Unlock()
	begin := time.Now()
	testbed.Sleep(ctx, d)
	v.mu.Lock()
	defer v.mu.Unlock()
	p := v.now
	v.now = phase{}
	p.took = time.Since(begin)
	slices.Sort(p.latencies)
	name := "without hostile clients"
	if v.watched != nil {
		name = "with hostile clients"
	}
	v.run.say("%s: %v", name, &p)
	return p
}

// String is the phase on one line.
func (p *phase) String() string {
	return fmt.Sprintf("%.0f acknowledged and %.0f consumed messages a second, p99 %v, slowest %v", p.rate(), float64(p.delivered)/p.took.Seconds(),
		p.percentile(990).Round(time.Microsecond), p.percentile(1000).Round(time.Microsecond))
}

// drain ends the publishers, waits until the consumer has seen everything, reads the stream back, and returns what is wrong or undecided.
func (v *victim) drain() (wrong, gaps []string) {
	v.stop()
	v.work.Wait()

	ctx, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	if err := testbed.Retry(ctx, func(ctx context.Context) error { return v.reader().CheckDrained(ctx, v.stream, victimConsumer) }); err != nil {
		wrong = append(wrong, fmt.Sprintf("the consumer does not catch up: %v", err))
	}
	closed := v.consumer.Closed()
	v.consumer.Stop()
	<-closed

	finals, err := v.reader().ReadAll(context.Background(), v.stream)
	if err != nil {
		wrong = append(wrong, err.Error())
	}
	evidence := judge.Evidence{Log: v.log, Finals: finals, Subscribers: map[string][]string{v.stream: {victimConsumer}}}
	verdict := judge.Decide(evidence)
	wrong = append(wrong, verdict.Paragraphs()...)

	for _, text := range slices.Sorted(maps.Keys(v.failures)) {
		wrong = append(wrong, fmt.Sprintf("%d publishes failed: %s", v.failures[text], text))
	}
	return wrong, verdict.Gaps()
}

func (v *victim) close() {
	v.stop()
	v.work.Wait()
	v.consumer.Stop()
	for _, client := range v.clients {
		client.Close()
	}
}

// memoryWatch polls the servers' memory usage.
type memoryWatch struct {
	stop chan struct{}
	most chan uint64
	once func() uint64
}

// memoryEvery is the time between two questions.
const memoryEvery = 250 * time.Millisecond

func newMemoryWatch(r *run) *memoryWatch {
	w := &memoryWatch{stop: make(chan struct{}), most: make(chan uint64, 1)}
	w.once = sync.OnceValue(func() uint64 {
		close(w.stop)
		return <-w.most
	})
	go func() {
		var most uint64
		for {
			for i := range r.options.Cluster.Nodes {
				most = max(most, serverBytes("http://"+r.cluster.Servers[i].Monitor+"/varz"))
			}
			select {
			case <-w.stop:
				w.most <- most
				return
			case <-time.After(memoryEvery):
			}
		}
	}()
	return w
}

// close stops polling and returns the peak memory usage of any server.
func (w *memoryWatch) close() uint64 { return w.once() }

// serverBytes is the memory of a server, 0 if it does not answer.
func serverBytes(url string) uint64 {
	client := http.Client{Timeout: testbed.AnswerMax}
	answer, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer func() { _ = answer.Body.Close() }()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0
	}
	_, text, _ := strings.Cut(string(body), `"mem": `)
	text, _, _ = strings.Cut(text, ",")
	n, _ := strconv.ParseUint(text, 10, 64) // 0 if there is none
	return n
}
