//go:build unix

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

const clusterSize = 3

// Restart ends the servers of a cluster one after the other, by SIGTERM, while clients work, and starts each again. No
// request may fail or stay without an answer.
func Restart(ctx context.Context, o Options) (*Report, error) {
	return onNewCluster(ctx, o, clusterSize, func(r *run) error {
		err := r.underLoad(ctx, traffic{clients: o.Clients}, func() error {
			return r.eachServer("round %d: %v", func(s *testbed.Server, _ int) (time.Duration, error) {
				took, err := stop(s)
				return took, errors.Join(err, startAll(ctx, r.cluster))
			})
		})

		r.report.check()
		r.report.checkEnds()
		return err
	})
}

// eachServer applies a fault to one server after the other in each round, counted from 0, and notes the times that it returns. It prints
// the number and the times of each round in a format.
func (r *run) eachServer(format string, fault func(s *testbed.Server, round int) (time.Duration, error)) error {
	for round := range r.options.Rounds {
		first := len(r.report.Times)
		for _, s := range r.cluster.Servers {
			took, err := fault(s, round)
			if err != nil {
				return err
			}
			r.report.Times = append(r.report.Times, took.Round(time.Millisecond))
		}
		r.say(format, round+1, r.report.Times[first:])
	}
	return nil
}

// eachRound applies a fault once in each round, under new clients, and notes the time that it returns. Then it starts the
// servers that are down.
func (r *run) eachRound(ctx context.Context, t traffic, measured string, fault func() (time.Duration, error)) error {
	for round := range r.options.Rounds {
		err := r.underLoad(ctx, t, func() error {
			took, err := fault()
			if err == nil {
				r.report.Times = append(r.report.Times, took)
				r.say("round %d: %s after %v", round+1, measured, took.Round(time.Millisecond))
			}
			return errors.Join(err, startAll(ctx, r.cluster))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Kill kills the leader of a stream again and again, and measures how long it takes from then on until a publish through another server is
// acknowledged. None of these publishes may be refused; requests that were under way may fail.
func Kill(ctx context.Context, o Options) (*Report, error) {
	return onNewCluster(ctx, o, clusterSize, func(r *run) error {
		light := traffic{clients: o.Clients, pause: lightPause, interruptible: true}
		err := r.eachRound(ctx, light, "the next acknowledgement came", func() (time.Duration, error) { return r.killLeader(ctx) })

		report := r.report
		report.check()
		if slowest := report.Percentile(100); slowest > FirstAckMax {
			report.Late = append(report.Late, fmt.Sprintf("the next acknowledgement took %v", slowest))
		}
		if most := report.Percentile(90); most > MostAcksMax {
			report.Late = append(report.Late, fmt.Sprintf("one acknowledgement of ten took %v or more", most))
		}
		return err
	})
}

// killLeader kills the stream's leader, publishes through another server, and returns when the first acknowledgement came.
func (r *run) killLeader(ctx context.Context) (took time.Duration, err error) {
	leader, err := r.leaderOf(ctx, streamName)
	if err != nil {
		return 0, err
	}
	other := slices.IndexFunc(r.cluster.Servers, func(s *testbed.Server) bool { return s != leader })
	client, err := r.connect(r.cluster.URL(other))
	if err != nil {
		return 0, err
	}
	defer client.Close()

	r.count(published, publish(ctx, client, "before"))
	leader.Kill()
	begin := time.Now()

	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	var first sync.Once
	var publishing sync.WaitGroup
	const publishers = 8
	for range publishers { // concurrent, so that several requests wait for the new leader
		publishing.Go(func() {
			err := publish(ctx, client, "after")
			r.count(published, err)
			if err == nil {
				first.Do(func() { took = time.Since(begin) })
			}
		})
	}
	publishing.Wait()
	return cmp.Or(took, time.Since(begin)), nil
}

// stopAfter is how long a server is under full load before it is stopped, largeBytes the size of a message that makes it so.
const (
	stopAfter  = time.Second
	largeBytes = 1<<20 - 1000
)

// Stop ends a single server by SIGTERM under more load than its disk takes, and starts it again. It has to end in time, with
// everything that it acknowledged.
func Stop(ctx context.Context, o Options) (*Report, error) {
	return onNewCluster(ctx, o, 1, func(r *run) error {
		defer r.report.checkEnds()
		return r.eachRound(ctx, traffic{clients: o.Clients, interruptible: true}, "ended", func() (time.Duration, error) {
			endFlood, err := newFlood(ctx, r.cluster)
			defer endFlood()
			if err != nil {
				return 0, err
			}

			time.Sleep(stopAfter)
			took, err := stop(r.cluster.Servers[0])
			if err != nil {
				r.report.Wrong = append(r.report.Wrong, err.Error())
			}
			return took, nil
		})
	})
}

// newFlood publishes large messages as fast as the server reads them, without waiting for answers, until the result is called
// or the connections end.
func newFlood(ctx context.Context, cluster *testbed.Cluster) (end func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	end = func() { cancel(); done.Wait() }
	const publishers = 6
	var connections []*nats.Conn
	for i := range publishers {
		nc, err := nats.Connect(cluster.URLs(), nats.NoReconnect())
		if err != nil {
			return end, err
		}
		connections = append(connections, nc)
		js, err := jetstream.New(nc)
		if err != nil {
			return end, err
		}
		if _, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: largeStream(i), Subjects: []string{largeStream(i)}, MaxMsgs: 100}); err != nil {
			return end, err
		}
	}
	for i, nc := range connections {
		done.Go(func() {
			defer nc.Close()
			payload := make([]byte, largeBytes)
			for ctx.Err() == nil && nc.IsConnected() {
				if nc.Publish(largeStream(i), payload) != nil {
					return
				}
			}
		})
	}
	return end, nil
}

// largeStream is the stream that a publisher of large messages fills, and its subject; two share one.
func largeStream(publisher int) string { return fmt.Sprintf("L%d", publisher/2) }
