//go:build unix

package torture

import (
	"context"
	"fmt"
	"time"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// calmFor is how long the load continues after all faults have ended.
const calmFor = 3 * time.Second

// converge waits for the cluster to recover after healing, ends the load and reads everything back. Timeouts are recorded as violations.
func (r *run) converge(l *load) {
	ctx := context.Background()
	healed := r.log.Now()
	r.expect(ctx, healMax, "after healing, all replicas are current", func(ctx context.Context) error {
		return r.allCurrent(ctx, l)
	})
	r.report.Healed = time.Duration(r.log.Now() - healed)
	time.Sleep(calmFor)
	l.stopWorking()
	l.working.Wait()
	r.say("the load has ended: %s", r.summary())
	r.expect(ctx, healMax, "after the load, all replicas are current", func(ctx context.Context) error {
		return r.allCurrent(ctx, l)
	})
	r.finals = map[string]*record.Final{}
	for _, name := range l.streams() {
		r.expect(ctx, healMax, "the stream "+name+" can be read back", func(context.Context) error {
			final, err := l.admin.ReadBack(ctx, name, 1)
			if err == nil {
				r.finals[name] = final
			}
			return err
		})
	}
	r.drain(ctx, l)
	l.stopLooking()
	l.looking.Wait()
	r.compare(ctx, l)
}

// expect waits for something that has to happen.
func (r *run) expect(ctx context.Context, d time.Duration, what string, try func(context.Context) error) {
	r.mu.Lock()
	if len(r.late) > 0 {
		d = min(d, lateMax)
	}
	r.mu.Unlock()
	limit, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if err := testbed.Retry(limit, try); err != nil {
		r.say("it is not so that %s: %v", what, err)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.late = append(r.late, fmt.Sprintf("not within %v: %s: %v", d, what, err))
	}
}

// streams are the names of all streams.
func (l *load) streams() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.run.options.steadyStreams()
	for i := range l.small {
		all = append(all, l.small[i].name)
	}
	return all
}

// allCurrent returns an error unless every replica of the streams that are always there is current.
func (r *run) allCurrent(ctx context.Context, l *load) error {
	return l.admin.api().CheckCurrent(ctx, r.options.steadyReplicas()...)
}

// drain waits until the consumers have nothing left and the watches have shown the newest update.
func (r *run) drain(ctx context.Context, l *load) {
	for i := range consumers {
		r.expect(ctx, drainMax, "the consumer "+consumers[i].Name+" has delivered everything, all acknowledged", func(ctx context.Context) error {
			err := l.admin.CheckDrained(ctx, mainStream, consumers[i].Name)
			if err == nil {
				r.drained = append(r.drained, consumers[i].Name)
			}
			return err
		})
	}
	r.expect(ctx, drainMax, "watches show the newest message", func(context.Context) error {
		open := 0
		for _, w := range r.log.Watches() {
			if w.Stopped.Load() {
				continue
			}
			open++
			last := uint64(0)
			if f := r.finals[w.Stream]; f != nil && len(f.Messages) > 0 {
				last = f.Messages[len(f.Messages)-1].Seq
			}
			if newest := w.Newest(); newest < last && w.From <= last {
				return fmt.Errorf("%s has seen %d of %d of %s", w.Name, newest, last, w.Stream)
			}
		}
		if open < watchers+followers {
			return fmt.Errorf("only %d watches could be established", open)
		}
		return nil
	})
}

// compare checks that all replicas of the permanent streams are equal, by moving leadership to each server in turn and reading back from
// it.
func (r *run) compare(ctx context.Context, l *load) {
	for _, name := range r.options.steadyStreams() {
		want := r.finals[name]
		if want == nil {
			continue
		}
		for i := range r.options.Cluster.Nodes {
			r.expect(ctx, healMax, fmt.Sprintf("%s can lead %s and be read back", testbed.ServerName(i), name), func(ctx context.Context) error {
				return r.compareOn(ctx, l, replica{name, i, want})
			})
		}
	}
}

// replica is a replica with its expected contents.
type replica struct {
	stream string
	server int
	want   *record.Final
}

func (r *run) compareOn(ctx context.Context, l *load, at replica) error {
	admin := l.admin.api()
	leader, err := admin.Leader(at.stream)
	if err != nil {
		return err
	}
	if leader != testbed.ServerName(at.server) {
		if r.options.Cluster.Nodes > 3 && !l.admin.holds(ctx, at) {
			return nil // it has no replica
		}
		request := map[string]any{"placement": map[string]any{"preferred": testbed.ServerName(at.server)}}
		if err := admin.Request(ctx, "STREAM.LEADER.STEPDOWN."+at.stream, request, nil); err != nil {
			return err
		}
		return fmt.Errorf("%s leads", leader)
	}
	got, err := l.admin.ReadBack(context.WithoutCancel(ctx), at.stream, 1) // A long stream takes more than the time for one answer.
	if err != nil {
		return err
	}
	if after, err := admin.Leader(at.stream); err != nil || after != leader {
		return fmt.Errorf("%s led and %s leads: %w", leader, after, err)
	}
	if err := judge.Same(at.want, got); err != nil {
		r.wrong("%s: the replica on %s differs from what was read before: %v", at.stream, testbed.ServerName(at.server), err)
	}
	return nil
}

// holds says whether the server has a replica of the stream.
func (c *client) holds(ctx context.Context, at replica) bool {
	s, err := c.JS.Stream(ctx, at.stream)
	if err != nil || s.CachedInfo().Cluster == nil {
		return true
	}
	for _, p := range s.CachedInfo().Cluster.Replicas {
		if p.Name == testbed.ServerName(at.server) {
			return true
		}
	}
	return false
}
