//go:build unix

package drill

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/testbed"
)

// WipeOptions configures Wipe. In each round every server is wiped once.
type WipeOptions struct {
	Options
	// Megabytes is the size of the stream before the first round.
	Megabytes int
	// Operator makes the accounts JWTs in a resolver directory, which is wiped with the data.
	Operator bool
}

// refillPatience is how long a wiped server may take to become healthy, and the stream to be filled or read.
const refillPatience = 15 * time.Minute

// Wipe rolls a cluster out on empty disks while clients work: it ends a server, deletes its data, starts it, and goes on with the next as
// soon as /healthz says 200. Servers get SIGTERM in odd rounds and SIGKILL in even ones, so requests may fail, but nothing that was
// acknowledged may be lost. Report.Times has how long each server took to become healthy.
func Wipe(ctx context.Context, o WipeOptions) (*Report, error) {
	return withDir(o.Options, func(dir string) (*Report, error) {
		cluster, err := o.start(ctx, dir)
		if err != nil {
			return nil, err
		}
		defer cluster.KillAll()
		if err := prepare(ctx, cluster, clusterSize, o.login...); err != nil {
			return nil, err
		}
		if err := o.withJetStream(ctx, cluster, o.fill); err != nil {
			return nil, fmt.Errorf("fill the stream: %w", err)
		}
		crew, err := startLoad(ctx, &o.Options, cluster)
		defer crew.finish()
		if err != nil {
			return nil, err
		}
		r := &Report{}
		for round := range o.Rounds {
			for _, s := range cluster.Servers {
				took, err := wipe(ctx, s, round%2 == 1)
				if err != nil {
					return r, err
				}
				r.Times = append(r.Times, took.Round(time.Millisecond))
			}
			_, _ = fmt.Fprintf(o.Out, "round %d: healthy after %v\n", round+1, r.Times[len(r.Times)-clusterSize:])
		}
		r.Counts = crew.finish()
		r.Wrong = cluster.Crashes()
		if r.Counts[published] == 0 {
			r.Wrong = append(r.Wrong, "no publish was acknowledged")
		}
		return r, o.withJetStream(ctx, cluster, func(ctx context.Context, js jetstream.JetStream) error { return o.readBack(ctx, js, crew, r) })
	})
}

// start starts a cluster whose servers keep their configuration outside their data directories. The caller kills it.
func (o *WipeOptions) start(ctx context.Context, dir string) (*testbed.Cluster, error) {
	addresses, err := stableAddresses()
	if err != nil {
		return nil, err
	}
	cluster, err := testbed.New(testbed.Options{
		Nodes: clusterSize, Dir: dir, Addresses: addresses, Command: []string{o.Binary}, Env: o.Env, Anonymous: true,
	})
	if err != nil {
		return nil, err
	}
	if o.Operator {
		err = o.startWithOperator(ctx, cluster)
	} else {
		err = startAll(ctx, cluster)
	}
	if err != nil {
		cluster.KillAll()
		return nil, err
	}
	return cluster, nil
}

func (o *WipeOptions) startWithOperator(ctx context.Context, cluster *testbed.Cluster) error {
	operator, err := newOperator()
	if err != nil {
		return err
	}
	for _, s := range cluster.Servers {
		if err := s.Configure(operator.settings(filepath.Join(s.DataDir(), "jwt"))); err != nil {
			return err
		}
	}
	if err := startAll(ctx, cluster); err != nil {
		return err
	}
	o.login = append(o.login, operator.app.login)
	return operator.push(cluster)
}

func (o *WipeOptions) withJetStream(ctx context.Context, cluster *testbed.Cluster, f func(context.Context, jetstream.JetStream) error) error {
	return withJetStream(ctx, cluster.URLs(), func(_ context.Context, js jetstream.JetStream) error {
		ctx, cancel := context.WithTimeout(ctx, refillPatience)
		defer cancel()
		return f(ctx, js)
	}, o.login...)
}

func wipe(ctx context.Context, s *testbed.Server, kill bool) (time.Duration, error) {
	if kill {
		s.Kill()
	} else if err := s.Stop(); err != nil {
		return 0, err
	}
	if err := os.RemoveAll(s.DataDir()); err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := s.Start(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, refillPatience)
	defer cancel()
	err := s.AwaitHealthy(ctx)
	return time.Since(begin), err
}

// The stream begins with ballast, which is written in windows of a megabyte.
const (
	ballastBytes  = 64 << 10
	ballastWindow = (1 << 20) / ballastBytes
)

// ballast returns the payload of one of the first messages. It cannot be compressed.
func ballast(seq uint64) []byte {
	payload := make([]byte, ballastBytes)
	var seed [32]byte
	copy(seed[:], fmt.Sprint(seq))
	_, _ = rand.NewChaCha8(seed).Read(payload) // never fails
	return payload
}

func (o *WipeOptions) fill(ctx context.Context, js jetstream.JetStream) error {
	var seq uint64
	for range o.Megabytes {
		var window []jetstream.PubAckFuture
		for range ballastWindow {
			seq++
			future, err := js.PublishAsync("s.ballast", ballast(seq))
			if err != nil {
				return err
			}
			window = append(window, future)
		}
		for _, future := range window {
			select {
			case <-future.Ok():
			case err := <-future.Err():
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// readBack reads the whole stream, and reports acknowledged messages that are missing or have other content.
func (o *WipeOptions) readBack(ctx context.Context, js jetstream.JetStream, crew *load, r *Report) error {
	stream, err := js.Stream(ctx, "S")
	if err != nil {
		return err
	}
	consumer, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.PullMaxBytes(8 << 20))
	if err != nil {
		return err
	}
	defer messages.Stop()
	last, intact := uint64(o.Megabytes*ballastWindow), 0
	for range stream.CachedInfo().State.Msgs {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return fmt.Errorf("read the stream: %w", err)
		}
		about, err := m.Metadata()
		if err != nil {
			return err
		}
		seq := about.Sequence.Stream
		if key, acked := crew.acked.Load(seq); acked && key == string(m.Data()) || seq <= last && bytes.Equal(m.Data(), ballast(seq)) {
			intact++
		}
	}
	r.Counts["acknowledged messages read back"] = intact
	if lost := int(last) + r.Counts[published] - intact; lost != 0 {
		r.Wrong = append(r.Wrong, fmt.Sprintf("%d acknowledged messages are lost", lost))
	}
	return nil
}
