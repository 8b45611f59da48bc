//go:build unix

package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/procfs"

	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi"
)

const (
	limited        = "memory-limit"
	limitedPeak    = "memory-limit-peak"
	limitedPublish = "memory-limit-publish"

	limitedPayloadBytes = 4000
	// limitedBurst is how many messages each publisher sends before it awaits their acknowledgements.
	limitedBurst = 2000
	// One in slowEvery streams has a slow consumer.
	slowEvery = 10
)

var limitedWork = work{
	name:  limited,
	about: "the most anonymous memory under GOMEMLIMIT=100MiB: 1 GB into 100 streams with kills, large publishers, 300,000 long keys, a catch-up",
	drive: driveLimited, env: []string{"GOMEMLIMIT=100MiB"}, once: true, unsynced: true,
	plainSockets: true,
}

// limitedLoad is the load of limitedWork.
type limitedLoad struct {
	*trial
	names []string // of the streams, and their subjects
	total int64    // messages to be acknowledged
	acked atomic.Int64
	// peak is the most anonymous memory that a server has had in the present phase. Only Linux tells; elsewhere it stays 0.
	peak atomic.Uint64
}

// driveLimited runs the phases on the same servers, and gives the peak of each.
func driveLimited(t *trial) (sample, error) {
	l := &limitedLoad{trial: t, total: int64(t.Stored) * 1000 / limitedPayloadBytes}
	ctx, cancel := context.WithCancel(t.ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		for testbed.Sleep(ctx, 10*pollEach) {
			for _, n := range t.nodes {
				l.peak.Store(max(l.peak.Load(), readProc(n.Pid(), procfs.Proc.NewStatus).RssAnon))
			}
		}
	})

	figures, err := l.loadStreams()
	if err != nil {
		return nil, err
	}
	figures = l.endPhase(figures, limitedPeak)

	if err := l.publishLargeAtOnce(); err != nil {
		return nil, err
	}
	figures = l.endPhase(figures, limitedLargePeak)

	warning, err := l.fillBucket()
	if err != nil {
		return nil, err
	}
	figures = l.endPhase(figures, limitedKeysPeak)

	if err := l.catchUpOnBucket(); err != nil {
		return nil, err
	}
	// Figures that only some servers have must come last.
	return append(l.endPhase(figures, limitedCatchUpPeak), warning...), nil
}

// endPhase appends the peak of the present phase to the figures, and begins the next phase.
func (l *limitedLoad) endPhase(figures sample, row string) sample {
	if peak := l.peak.Swap(0); peak > 0 {
		return append(figures, megabytes(row, float64(peak)))
	}
	return figures
}

// loadStreams publishes through all servers. Meanwhile it backs up a stream, and then kills and restarts one server after the other. In the
// end it backs up all streams.
func (l *limitedLoad) loadStreams() (sample, error) {
	t := l.trial
	ctx, cancel := context.WithCancel(t.ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()

	if err := l.create(max(t.Streams/20, 1)); err != nil {
		return nil, err
	}
	for i := 0; i < len(l.names); i += slowEvery {
		background.Go(func() { readSlowly(ctx, t.nodes[i%len(t.nodes)], "slow."+l.names[i]) })
	}

	begin := time.Now()
	for _, n := range t.nodes {
		background.Go(func() {
			for l.acked.Load() < l.total && testbed.Sleep(ctx, 100*pollEach) {
				l.publish(ctx, n)
			}
		})
	}
	if err := l.disturb(); err != nil {
		return nil, err
	}
	speed := float64(l.acked.Load()) * limitedPayloadBytes / 1e6 / time.Since(begin).Seconds()

	// Catching up counts too.
	for _, n := range t.nodes {
		if err := l.awaitHealthy(n); err != nil {
			return nil, err
		}
	}
	for _, name := range l.names {
		if err := l.backUp(name); err != nil {
			return nil, err
		}
	}

	return sample{{work: limitedPublish, unit: "MB/s", value: speed}}, nil
}

// create makes the streams and their consumers.
func (l *limitedLoad) create(streams int) error {
	js, err := l.jetStream()
	for i := 0; i < streams && err == nil; i++ {
		name := fmt.Sprint("L", i)
		l.names = append(l.names, name)
		err = l.patiently(func() error {
			_, err := js.CreateStream(l.attempt(), jetstream.StreamConfig{Name: name, Replicas: l.Replicas})
			if err == nil && i%slowEvery == 0 {
				config := jetstream.ConsumerConfig{Durable: "slow", DeliverSubject: "slow." + name, AckPolicy: jetstream.AckNonePolicy}
				_, err = js.CreateOrUpdatePushConsumer(l.attempt(), name, config)
			}
			return err
		})
	}
	return err
}

// readSlowly subscribes, and reads 40 kB a second until ctx ends. A client library would empty the socket into its own memory.
func readSlowly(ctx context.Context, n *testbed.Server, subject string) {
	buffer := make([]byte, 4000)
	for testbed.Sleep(ctx, 100*time.Millisecond) {
		conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "nats://"))
		if err != nil {
			continue
		}

		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		_, err = fmt.Fprintf(conn, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\n", subject)
		for err == nil && testbed.Sleep(ctx, 100*time.Millisecond) {
			_, err = conn.Read(buffer)
		}
		stop()
		_ = conn.Close()
	}
}

// publish sends bursts to all streams until enough are acknowledged, or the connection fails.
func (l *limitedLoad) publish(ctx context.Context, n *testbed.Server) {
	nc, err := nats.Connect(n.URL(), nats.NoReconnect())
	if err != nil {
		return
	}
	defer nc.Close()
	acks, err := nc.SubscribeSync(nats.NewInbox())

	payload := make([]byte, limitedPayloadBytes)
	_, _ = rand.Read(payload) // never fails
	for err == nil && ctx.Err() == nil && l.acked.Load() < l.total {
		burst := int(min(limitedBurst, l.total/16+1))
		for i := 0; i < burst && err == nil; i++ {
			err = nc.PublishRequest(l.names[i%len(l.names)], acks.Subject, payload)
		}
		for range burst {
			ack, err := acks.NextMsg(2 * time.Second)
			if err == nil && !strings.Contains(string(ack.Data), `"error"`) {
				l.acked.Add(1)
			} else if err != nil && !errors.Is(err, nats.ErrNoResponders) {
				break // the rest went down with a server
			}
		}
	}
}

// disturb spreads the backup and the kills over the load, and returns at its end.
func (l *limitedLoad) disturb() error {
	steps := []func() error{func() error { return l.backUp(l.names[0]) }}
	for _, n := range l.nodes {
		steps = append(steps, func() error {
			n.Kill()
			if err := n.Start(); err != nil {
				return err
			}
			return l.await(n, func(js jetstream.JetStream) error { return js.Conn().Flush() })
		})
	}

	for i, step := range steps {
		if err := l.awaitAcked(l.total * int64(i+1) / int64(len(steps)+1)); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return l.awaitAcked(l.total)
}

func (l *limitedLoad) awaitAcked(messages int64) error {
	for l.acked.Load() < messages {
		if !testbed.Sleep(l.ctx, 10*pollEach) {
			return l.ctx.Err()
		}
	}
	return nil
}

func (l *limitedLoad) awaitHealthy(n *testbed.Server) error {
	return n.Await(l.ctx, 100*pollEach, func(ctx context.Context) error { return n.Get(ctx, "/healthz", new(struct{})) })
}

func (l *limitedLoad) backUp(stream string) error {
	return l.patiently(func() error { return l.tryBackup(stream) })
}

func (l *limitedLoad) tryBackup(stream string) error {
	nc, err := l.connect()
	if err != nil {
		return err
	}
	defer nc.Close()

	sub, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		return err
	}
	request := jsapi.SnapshotRequest{DeliverSubject: sub.Subject, ChunkSize: chunkBytes}
	if err := l.api(nc, "STREAM.SNAPSHOT."+stream, request, new(struct{})); err != nil {
		return err
	}
	return l.receive(sub, io.Discard)
}
