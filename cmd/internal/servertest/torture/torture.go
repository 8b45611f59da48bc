//go:build unix

// Package torture runs a real cluster under real clients while everything around it breaks, and has package judge decide
// about what the clients saw.
//
// Servers are processes of their own, on a network of their own where the machine allows that (package
// testbed). Clients are those of package record: they publish with ids and expectations, ask again after an unknown outcome and
// long after a known one, use a bucket, watch it, and consume with confirmed acknowledgements. Others stay with one server
// whatever happens to it and read and write there without waiting for answers, so that a deposed leader is asked while
// its successor is written to. A nemesis kills, pauses, cuts off, and asks leaders to step down, by a schedule that a seed
// draws. In the end everything heals, the
// streams are read back from every replica, and the history is judged: linearizable, nothing acknowledged lost, no id
// stored twice, nothing redelivered after a confirmed acknowledgement.
//
// RunProgram puts a program of the user in place of these clients and checkers.
//
// The package promises that equal seeds draw equal schedules of faults. It does not promise equal runs: processes,
// network and disk are real.
package torture

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/nemesis"
)

// Options configures a run.
type Options struct {
	// Cluster configures the servers. Its Dir also receives the history; if it is empty, a temporary directory is used and
	// removed when nothing is wrong.
	Cluster testbed.Options
	// Nemesis configures the faults. Its Seed also determines what clients do.
	Nemesis nemesis.Options
	// Duration is how long faults happen; set-up, healing and judging come on top.
	Duration time.Duration
	// History requests that the history is written even if nothing is wrong.
	History bool
	// Out receives progress lines.
	Out io.Writer
}

// Bounds of a run.
const (
	// startMax is how long a new cluster may take until its streams exist.
	startMax = 2 * time.Minute
	// healMax is how long a healed cluster may take until all replicas are current, drainMax until consumers and
	// watchers have seen everything.
	healMax  = 60 * time.Second
	drainMax = 90 * time.Second
	// lateMax is how long the rest may take when one of these has taken too long.
	lateMax = 5 * time.Second
	// progressEvery is the time between progress lines.
	progressEvery = 10 * time.Second
)

// run is one run.
type run struct {
	options Options
	started time.Time
	cluster *testbed.Cluster
	log     *record.Log
	tally   tally
	outages *outages
	faults  []nemesis.Event
	report  *Report
	leaders leaders
	storm   chan struct{} // asks for a storm of publishes

	// Results collected after the load: read-backs by stream, the consumers that have nothing left, and timeouts.
	finals  map[string]*record.Final
	drained []string
	crashes []string
	mu      sync.Mutex // of late and wrongs
	wrongs  []string
	late    []string
}

// Run starts a cluster, tortures it, and judges it. The error is about the run itself; what is wrong with the servers is
// in the report.
func Run(ctx context.Context, o Options) (*Report, error) {
	temporary, err := o.Cluster.PrepareDir("weir-torture-")
	if err != nil {
		return nil, err
	}
	o.Nemesis.Prepare(&o.Cluster)
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	r := &run{options: o, started: time.Now(), log: record.NewLog(), outages: newOutages(), storm: make(chan struct{}, stormers)}
	r.options.Cluster.Crashed = func(description string) {
		enough()
		r.say("%s", description)
	}
	r.report = &Report{Seed: o.Nemesis.Seed, Nodes: o.Cluster.Nodes, Dir: o.Cluster.Dir}
	err = r.whole(ctx)
	if temporary && err == nil && len(r.report.Files) == 0 {
		return r.report, os.RemoveAll(o.Cluster.Dir)
	}
	return r.report, err
}

// whole is the run from the first server to the verdict.
func (r *run) whole(ctx context.Context) (err error) {
	r.cluster, err = testbed.New(r.options.Cluster)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.cluster.Close()) }()
	r.report.Network = r.cluster.Network()
	r.say("%d servers, %s, seed %d, in %s", r.options.Cluster.Nodes, r.report.Network, r.options.Nemesis.Seed, r.options.Cluster.Dir)
	if err := r.cluster.StartAll(); err != nil {
		return err
	}
	load, err := r.setUp(ctx)
	if err != nil {
		return fmt.Errorf("set up the streams: %w\n%s", err, r.cluster.LogTails())
	}
	r.say("the cluster serves after %v", time.Since(r.started).Round(time.Millisecond))
	load.start()
	stop := r.progress()
	faulty, cancel := context.WithTimeout(ctx, r.options.Duration)
	defer cancel()
	r.faults, err = nemesis.New(r.cluster, r.options.Nemesis, load, observer{r}).Run(faulty)
	if err != nil {
		r.wrong("nemesis: %v", err)
	}
	close(stop)
	r.converge(load)
	r.crashes = r.cluster.Crashes()
	r.report.count(r)
	r.judge()
	return r.report.write(r)
}

// progress prints lines until the channel that it returns is closed.
func (r *run) progress() chan struct{} {
	stop := make(chan struct{})
	go r.pulse(stop)
	go func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				r.say("%s", r.summary())
			case <-stop:
				return
			}
		}
	}()
	return stop
}

// Stall detection: how often the clock is sampled, and the delay that counts as a stall.
const (
	pulseEvery = 50 * time.Millisecond
	pulseMax   = 500 * time.Millisecond
)

// pulse notes when this process did not run for a while, because the machine was overloaded or stood still, until the
// channel is closed. What could not be published meanwhile is not the cluster's fault.
func (r *run) pulse(stop chan struct{}) {
	tick := time.NewTicker(pulseEvery)
	defer tick.Stop()
	last := time.Now()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := time.Now()
		r.outages.alive(r.log.Now(), now.Sub(last))
		last = now
	}
}

// say prints one line with the time since the start.
func (r *run) say(format string, args ...any) {
	if r.options.Out == nil {
		return
	}
	// Ignore write errors: the reader of the output has gone.
	_, _ = fmt.Fprintf(r.options.Out, "%7.1fs %s\n", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}
