//go:build unix

package torture

import (
	"context"
	"fmt"
	"sync"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// Steady clients are pinned to one server and send at a fixed rate without waiting for answers. A deposed leader therefore always gets
// reads while clients of the other servers write data that it lacks. A client that waits for answers would stall, because its requests to
// the deposed leader are never answered.

// Bounds of clients at a steady pace: the time between two operations, how many are open at most, and how long each
// waits. Both are more than servers are paused for.
const (
	sentryEvery = 12 * time.Millisecond
	probeEvery  = 25 * time.Millisecond
	steadyOpen  = 600
	steadyMax   = 6 * time.Second
)

// Where probes write: keys of the bucket behind those of the clients of the key-value interface, and in streams a subject
// for each chapter of the run, so that each has few enough messages to search all their orders.
const (
	probeKeys  = 6
	chapterFor = 5 * time.Second
)

// chapter is the number of the chapter.
func (r *run) chapter() int { return int(time.Since(r.started) / chapterFor) }

// quiet is one of the streams that detect stale reads. There are as many as servers, so that most servers lead one. A read waits for all
// earlier proposals on its server, so a deposed leader with open proposals never answers. These streams rarely have any: only probes on
// other servers write to them, and they have no consumers.
func quiet(i int) *target {
	return &target{name: fmt.Sprintf("Q%d", i), prefix: fmt.Sprintf("q%d", i)}
}

// readOnlyFor is how long writes to a stream avoid its former leader.
const readOnlyFor = 3 * time.Second

// leaders are the leaders of streams, as the newest answers have them, and their predecessors.
type leaders struct {
	mu sync.Mutex
	of map[string]leadership
}

type leadership struct {
	now, before string
	since       time.Time
}

// note records the leader named in an answer.
func (l *leaders) note(stream, leader string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if was := l.of[stream]; was.now != leader {
		if l.of == nil {
			l.of = map[string]leadership{}
		}
		l.of[stream] = leadership{now: leader, before: was.now, since: time.Now()}
	}
}

// apart reports whether a server is not known as a current or recent leader of the stream.
func (l *leaders) apart(stream, server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	is, known := l.of[stream]
	return known && is.now != server && (is.before != server || time.Since(is.since) > readOnlyFor)
}

// steadily begins one operation after the other on one server; n counts them. They overlap, so they must not draw from c.rng.
// Their outcomes matter only to the judge.
func (c *client) steadily(ctx context.Context, every time.Duration, operation func(limit context.Context, n int)) {
	c.pinned = true
	if c.connect() != nil {
		return
	}
	tick := time.NewTicker(c.run.options.paced(every))
	defer tick.Stop()
	places := make(chan struct{}, steadyOpen)
	var open sync.WaitGroup
	defer open.Wait()
	for n := 0; ctx.Err() == nil; n++ {
		<-tick.C
		select {
		case places <- struct{}{}:
		default:
			continue
		}
		open.Go(func() {
			limit, cancel := context.WithTimeout(context.Background(), steadyMax)
			defer cancel()
			operation(limit, n)
			<-places
		})
	}
}

// prober publishes through one server to the main stream, to the bucket and to the quiet streams. So outages are measured
// closely, and as soon as a new leader can write it does.
func (c *client) prober(ctx context.Context, t *target) {
	c.steadily(ctx, probeEvery, func(limit context.Context, n int) {
		if !c.JS.Conn().IsConnected() {
			return
		}
		to, subject := t, fmt.Sprintf("%s.p%d-%d", t.prefix, c.home, c.run.chapter())
		switch n % 4 {
		case 0:
			to, subject = &bucket, bucket.subject(bucketKeys+n/4%probeKeys)
		case 1, 2:
			to = quiet((n/4*2 + n%4) % c.run.options.Cluster.Nodes)
			subject = to.subject(c.run.chapter())
			if !c.run.leaders.apart(to.name, testbed.ServerName(c.home)) && c.run.options.Cluster.Nodes > 1 {
				return
			}
		}
		_, _ = c.Publish(limit, record.Message{Stream: to.name, Subject: subject})
	})
}

// sentry reads the latest state of each stream in turn from one server, by every read method, so that a stale answer is likely to be
// caught.
func (c *client) sentry(ctx context.Context, t *target) {
	streams := []*target{t, &bucket}
	for i := range c.run.options.Cluster.Nodes {
		streams = append(streams, quiet(i))
	}
	c.steadily(ctx, sentryEvery, func(limit context.Context, n int) {
		of := streams[n%len(streams)]
		all := of.prefix + ".>"
		switch n / len(streams) % 4 {
		case 0:
			_ = c.info(limit, of)
		case 1:
			_ = c.GetLast(limit, of.name, all, true)
		case 2:
			_ = c.GetLast(limit, of.name, all, false)
		default:
			_ = c.GetLast(limit, of.name, c.probed(of, n), true)
		}
	})
}

// probed is a subject of the stream that is being written to.
func (c *client) probed(of *target, n int) string {
	switch of.name {
	case mainStream:
		return of.subject(n % mainKeys)
	case bucket.name:
		return of.subject(bucketKeys + n%probeKeys)
	default:
		return of.subject(c.run.chapter())
	}
}
