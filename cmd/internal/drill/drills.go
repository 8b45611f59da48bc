//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/testbed"
)

const clusterSize = 3

// Restart ends the servers of a cluster one after the other, by SIGTERM, while clients work, and starts each again. No
// request may fail or stay without an answer.
func Restart(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string) (*Report, error) {
		cluster, err := startCluster(ctx, &o, dir, clusterSize)
		if err != nil {
			return nil, err
		}
		defer cluster.KillAll()
		if err := prepare(ctx, cluster, clusterSize); err != nil {
			return nil, err
		}
		crew, err := startLoad(ctx, &o, cluster)
		defer crew.finish()
		if err != nil {
			return nil, err
		}
		r := &Report{}
		for round := range o.Rounds {
			for _, s := range cluster.Servers {
				took, err := stop(s)
				if err != nil {
					return r, err
				}
				r.Times = append(r.Times, took)
				if err := startAll(ctx, cluster); err != nil {
					return r, err
				}
			}
			_, _ = fmt.Fprintf(o.Out, "round %d: %v\n", round+1, r.Times[len(r.Times)-clusterSize:])
		}
		r.Counts = crew.finish()
		r.check(published, got, put)
		return r, r.ends(ctx, crew, cluster)
	})
}

// ends checks that servers ended in time and only when asked, and that nothing acknowledged is lost.
func (r *Report) ends(ctx context.Context, c *load, cluster *testbed.Cluster) error {
	r.Wrong = append(r.Wrong, cluster.Crashes()...)
	if slowest := r.Percentile(100); slowest > EndMax {
		r.Late = append(r.Late, fmt.Sprintf("a server took %v to end", slowest))
	}
	lost, err := c.lost(ctx, cluster)
	if lost > 0 {
		r.Wrong = append(r.Wrong, fmt.Sprintf("%d acknowledged messages are lost", lost))
	}
	return err
}

// Kill kills the leader of a stream again and again while a client of another server publishes, and measures how long it
// takes from then on until a publish is acknowledged. No publish may be refused.
func Kill(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string) (*Report, error) {
		cluster, err := startCluster(ctx, &o, dir, clusterSize)
		if err != nil {
			return nil, err
		}
		defer cluster.KillAll()
		if err := prepare(ctx, cluster, clusterSize); err != nil {
			return nil, err
		}
		r := &Report{}
		count := counter{counts: map[string]int{}}
		for round := range o.Rounds {
			took, err := killLeader(ctx, cluster, &count)
			if err != nil {
				return r, err
			}
			r.Times = append(r.Times, took)
			_, _ = fmt.Fprintf(o.Out, "round %d: the next acknowledgement came after %v\n", round+1, took.Round(time.Millisecond))
		}
		r.Counts = count.counts
		r.check(published)
		if slowest := r.Percentile(100); slowest > FirstAckMax {
			r.Late = append(r.Late, fmt.Sprintf("the next acknowledgement took %v", slowest))
		}
		if most := r.Percentile(90); most > MostAcksMax {
			r.Late = append(r.Late, fmt.Sprintf("one acknowledgement of ten took %v or more", most))
		}
		return r, nil
	})
}

// killLeader kills the stream's leader, publishes through another server until that is acknowledged, and restores the cluster.
func killLeader(ctx context.Context, cluster *testbed.Cluster, count *counter) (took time.Duration, err error) {
	leader, err := leaderOf(ctx, cluster)
	if err != nil {
		return 0, err
	}
	var others []*testbed.Server
	for _, s := range cluster.Servers {
		if s != leader {
			others = append(others, s)
		}
	}
	nc, err := nats.Connect(others[0].URL())
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return 0, err
	}
	if _, err := js.Publish(ctx, "s.before", nil); err != nil {
		return 0, err
	}
	leader.Kill()
	begin := time.Now()
	var first sync.Once
	var publishing sync.WaitGroup
	const publishers = 8
	for range publishers { // concurrent, so that several requests wait for the new leader
		publishing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, requestMax)
			defer cancel()
			_, err := js.Publish(ctx, "s.after", nil, jetstream.WithRetryAttempts(0))
			count.note(published, err)
			if err == nil {
				first.Do(func() { took = time.Since(begin) })
			}
		})
	}
	publishing.Wait()
	if took == 0 {
		took = time.Since(begin)
	}
	return took, startAll(ctx, cluster)
}

// leaderOf is the server that leads the stream S.
func leaderOf(ctx context.Context, cluster *testbed.Cluster) (*testbed.Server, error) {
	nc, err := nats.Connect(cluster.URLs())
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	stream, err := js.Stream(ctx, "S")
	if err != nil {
		return nil, err
	}
	for _, s := range cluster.Servers {
		if s.Name == stream.CachedInfo().Cluster.Leader {
			return s, nil
		}
	}
	return nil, errors.New("the stream has no leader")
}

// stopAfter is how long a server is under full load before it is stopped, largeBytes the size of a message that makes it so.
const (
	stopAfter  = time.Second
	largeBytes = 1<<20 - 1000
)

// Stop ends a single server by SIGTERM under more load than its disk takes, and starts it again. It has to end in time, with
// everything that it acknowledged.
func Stop(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string) (*Report, error) {
		cluster, err := startCluster(ctx, &o, dir, 1)
		if err != nil {
			return nil, err
		}
		defer cluster.KillAll()
		if err := prepare(ctx, cluster, 1); err != nil {
			return nil, err
		}
		r := &Report{Counts: map[string]int{}}
		for round := range o.Rounds {
			crew, err := startLoad(ctx, &o, cluster)
			if err != nil {
				crew.finish()
				return r, err
			}
			flood, err := newFlood(ctx, cluster)
			if err != nil {
				crew.finish()
				return r, err
			}
			time.Sleep(stopAfter)
			took, err := stop(cluster.Servers[0])
			flood()
			if err != nil {
				r.Wrong = append(r.Wrong, err.Error())
			}
			r.Times = append(r.Times, took)
			if err := startAll(ctx, cluster); err != nil {
				return r, err
			}
			r.Counts[published] += crew.finish()[published]
			if err := r.ends(ctx, crew, cluster); err != nil {
				return r, err
			}
			_, _ = fmt.Fprintf(o.Out, "round %d: ended after %v\n", round+1, took.Round(time.Millisecond))
		}
		return r, nil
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
