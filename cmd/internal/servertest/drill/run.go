//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// run is one cluster under a schedule of faults, with the history of all its clients.
type run struct {
	options *Options
	cluster *testbed.Cluster
	log     *record.Log
	// streams are read back, and subscribers are as in judge.Evidence.
	streams     []string
	subscribers map[string][]string
	// intact is what this run has added to the count readBack.
	intact  int
	braking sync.Once

	report *Report
	mu     sync.Mutex // guards report while clients work
}

// errViolated ends a schedule after the judge has put violations into the report.
var errViolated = errors.New("the servers have broken a promise")

// onNewCluster starts n servers and calls runSchedule.
func onNewCluster(ctx context.Context, o Options, n int, schedule func(*run) error) (*Report, error) {
	return withDir(o, func(dir string, report *Report) error {
		cluster, err := startCluster(ctx, &o, dir, n)
		if err != nil {
			return err
		}
		defer cluster.KillAll()
		return runSchedule(ctx, &o, cluster, report, schedule)
	})
}

// runSchedule creates the stream and the bucket on a new cluster, runs a schedule that leaves all servers running, and judges it.
func runSchedule(ctx context.Context, o *Options, cluster *testbed.Cluster, report *Report, schedule func(*run) error) error {
	r := &run{options: o, cluster: cluster, log: record.NewLog(), report: report, streams: []string{streamName, "KV_" + bucketName}}
	defer func() { report.Wrong = append(report.Wrong, cluster.Crashes()...) }()

	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := schedule(r); err != nil {
		return err
	}
	return r.judge(ctx)
}

func (r *run) prepare(ctx context.Context) error {
	client, err := r.connect(r.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()

	replicas := min(len(r.cluster.Servers), clusterSize)
	return retry(ctx, func(ctx context.Context) error { // a new cluster has no catalog yet
		config := jetstream.StreamConfig{Name: streamName, Subjects: []string{subjectPrefix + ">"}, Replicas: replicas}
		if _, err := client.CreateStream(ctx, config); err != nil {
			return err
		}
		if _, err := client.JS.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucketName, Replicas: replicas}); err != nil {
			return err
		}
		return r.inherit(ctx, client)
	})
}

// inherit notes what an earlier drill has left in the directory. To the judge those messages would be invented.
func (r *run) inherit(ctx context.Context, client *record.Client) error {
	for _, name := range r.streams {
		stream, err := client.JS.Stream(ctx, name)
		if err != nil {
			return err
		}

		r.log.Inherit(stream.CachedInfo())
		if last := stream.CachedInfo().State.LastSeq; last > 0 {
			r.say("stream %s is from an earlier run; it is read back from sequence %d", name, last+1)
		}
	}
	return nil
}

// judge reads everything back and judges the history so far. No client may be at work.
func (r *run) judge(ctx context.Context) error {
	client, err := r.connect(r.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()

	finals, err := client.ReadAll(ctx, r.streams...)
	if err != nil {
		return err
	}
	decided := judge.Decide(judge.Evidence{Log: r.log, Finals: finals, Subscribers: r.subscribers})
	r.report.Counts[readBack] += decided.Intact - r.intact
	r.intact = decided.Intact
	for _, h := range decided.Histories {
		r.report.Counts[historyCount(h)]++
	}
	r.report.Gaps = append(r.report.Gaps, decided.Gaps(sessionStream)...)

	wrong := decided.Paragraphs()
	if ops := r.log.Ops(); len(ops) > 0 && !slices.ContainsFunc(ops, (*record.Op).Stored) {
		wrong = append(wrong, "no publish was acknowledged")
	}
	if len(wrong) > 0 {
		r.report.Wrong = append(r.report.Wrong, wrong...)
		return errViolated
	}
	return nil
}

// connect returns a recording client that reconnects without limit. The caller closes it.
func (r *run) connect(urls string) (*record.Client, error) {
	return r.log.Connect(urls, append([]nats.Option{nats.MaxReconnects(-1), nats.Name("weir drill")}, r.options.login...)...)
}

// leaderOf returns the server that leads a stream.
func (r *run) leaderOf(ctx context.Context, stream string) (leader *testbed.Server, err error) {
	client, err := r.connect(r.cluster.URLs())
	if err != nil {
		return nil, err
	}
	defer client.Close()

	err = retry(ctx, func(context.Context) error {
		name, err := testbed.Admin{Conn: client.JS.Conn()}.Leader(stream)
		for _, s := range r.cluster.Servers {
			if s.Name == name {
				leader = s
				return nil
			}
		}
		return errors.Join(fmt.Errorf("%s has no leader", stream), err)
	})
	return leader, err
}

// count counts the end of a request. Without an error it is a success.
func (r *run) count(what string, err error) {
	if err != nil {
		what += ": " + err.Error()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Counts[what]++
}

// say prints a line of progress.
func (r *run) say(format string, args ...any) {
	_, _ = fmt.Fprintf(r.options.Out, format+"\n", args...)
}

// retry repeats a request for as long as servers may take to be ready.
func retry(ctx context.Context, request func(context.Context) error) error {
	return await(ctx, func(ctx context.Context) error { return testbed.Retry(ctx, request) })
}
