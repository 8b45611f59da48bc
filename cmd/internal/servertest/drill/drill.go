//go:build unix

// Package drill stops servers under client load and measures the effect on the clients.
//
// A drill is a schedule of faults under one workload (traffic.go), whose clients are those of package record. Afterwards every acknowledged
// message is read back, and package judge decides (run.go). The outcome of every request is counted too: this package measures the cost of
// one kind of outage, while package torture tests what a cluster survives.
//
// Restart, Kill and Stop end servers. Upgrade changes their binary, Wipe empties their disks, and MQTT adds devices to the workload. Leaf
// has a workload of its own, across the link between a hub and a leaf node. LeafSpeed and Found store no messages.
//
// Machines kills several servers at once, as the loss of a machine that runs them does.
//
// CatchUp has servers miss a part of a large stream, and measures what they fetch.
//
// Apps compares kinds of servers. apps.go has its outages, and applications.go, appsworkers.go and appsnatsjs.go have its clients.
// appsload.go runs those, appsmeter.go counts what they notice, and appstable.go prints and judges the counts.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/check"
)

// Options configures a drill.
type Options struct {
	// Binary is the server to run: it takes the flag -c.
	Binary string
	// Env is added to the environment of the servers.
	Env []string
	// Rounds is how often servers end: each of them once in a round of Restart, one in a round of the others.
	Rounds int
	// Clients is how many clients are at work.
	Clients int
	// Dir holds data and logs; "" is a temporary directory that is removed if nothing is wrong.
	Dir string
	// Out receives a line for each round.
	Out io.Writer

	login []nats.Option // of the clients
}

// Bounds of the times that a drill accepts.
const (
	// EndMax is how long a server may take to end.
	EndMax = 5 * time.Second
	// FirstAckMax is how long it may take after the loss of a leader until a publish is acknowledged, and MostAcksMax how long
	// it may take nine times of ten.
	FirstAckMax = 2 * time.Second
	MostAcksMax = 200 * time.Millisecond
	// requestMax is how long a client waits for an answer, readyMax how long servers may take to be ready.
	requestMax = 5 * time.Second
	readyMax   = time.Minute
	// pollEvery is the time between two looks at whether something is ready.
	pollEvery = 20 * time.Millisecond
)

// Drills are the kinds of drills, by name.
var Drills = map[string]func(context.Context, Options) (*Report, error){"restart": Restart, "kill": Kill, "stop": Stop}

// Report is the outcome of a drill.
type Report struct {
	// Counts is the number of requests by outcome.
	Counts map[string]int
	// Times holds the measurements of the rounds, in order: how long servers took to exit, or leaders to be replaced.
	Times []time.Duration
	// Wrong lists violations that do not depend on the machine: refused requests and lost messages.
	Wrong []string
	// Late lists exceeded time limits. On a busy machine they say nothing about the server.
	Late []string
	// Gaps lists what the checks of the histories have left open, as judge.Verdict.Gaps does.
	Gaps []string
}

// OK reports that nothing was wrong, nor late.
func (r *Report) OK() bool { return len(r.Wrong) == 0 && len(r.Late) == 0 }

// Percentile returns the given percentile of the rounds' durations.
func (r *Report) Percentile(percent int) time.Duration { return percentile(r.Times, percent) }

// String is the report in one paragraph.
func (r *Report) String() string {
	text := ""
	if len(r.Times) > 0 {
		text = fmt.Sprintf("%d times: median %v, nine of ten within %v, slowest %v\n", len(r.Times), r.Percentile(50).Round(time.Millisecond),
			r.Percentile(90).Round(time.Millisecond), r.Percentile(100).Round(time.Millisecond))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Counts)) {
		text += fmt.Sprintf("%8d %s\n", r.Counts[name], name)
	}
	for _, wrong := range r.Wrong {
		text += "wrong: " + wrong + "\n"
	}
	for _, late := range r.Late {
		text += "late: " + late + "\n"
	}
	for _, gap := range r.Gaps {
		text += "not checked: " + gap + "\n"
	}
	return text
}

const checkedHistories = "checks of a history: "

// historyCount returns the name under which a report counts a verdict.
func historyCount(h check.Result) string {
	if h.Verdict == check.Linearizable {
		return checkedHistories + h.String()
	}
	return fmt.Sprintf("%s%s is %v", checkedHistories, h.Stream, h)
}

// check reports every outcome other than the successes of the traffic and the given ones as wrong. A request that went unanswered because
// its client switched servers more slowly than servers wait for counts as late instead.
func (r *Report) check(fine ...string) {
	fine = append(fine, published, got, put, readBack)
	for _, name := range slices.Sorted(maps.Keys(r.Counts)) {
		what := fmt.Sprintf("%d times: %s", r.Counts[name], name)
		switch {
		case slices.Contains(fine, name), strings.HasSuffix(name, allowed):
		case strings.Contains(name, checkedHistories): // The violations of a history are reported by themselves.
		case strings.HasSuffix(name, moving):
			r.Late = append(r.Late, what)
		default:
			r.Wrong = append(r.Wrong, what)
		}
	}
}

// checkEnds reports a server that took too long to end.
func (r *Report) checkEnds() {
	if slowest := r.Percentile(100); slowest > EndMax {
		r.Late = append(r.Late, fmt.Sprintf("a server took %v to end", slowest))
	}
}

// withDir runs f with a directory and an empty report. It removes the directory if that is a temporary one and nothing is wrong.
func withDir(o Options, f func(dir string, report *Report) error) (report *Report, err error) {
	dir := o.Dir
	if dir == "" {
		if dir, err = os.MkdirTemp("", "weir-drill-"); err != nil {
			return nil, err
		}
	}

	report = &Report{Counts: map[string]int{}}
	if err = f(dir, report); errors.Is(err, errViolated) {
		err = nil
	}

	switch {
	case o.Dir != "":
	case err == nil && report.OK():
		err = os.RemoveAll(dir)
	default:
		_, _ = fmt.Fprintln(o.Out, "data and logs are in", dir)
	}
	return report, err
}

// startCluster starts n servers without accounts and waits until they are healthy. The caller kills them.
func startCluster(ctx context.Context, o *Options, dir string, n int) (*testbed.Cluster, error) {
	cluster, err := newCluster(o, dir, n, "")
	if err != nil {
		return nil, err
	}
	if err := startAll(ctx, cluster); err != nil {
		cluster.KillAll()
		return nil, err
	}
	return cluster, nil
}

// newCluster configures n servers. domain, unless empty, is their JetStream domain, and names them and their cluster.
func newCluster(o *Options, dir string, n int, domain string) (*testbed.Cluster, error) {
	addresses, err := testbed.FreeAddresses(n, 0)
	if err != nil {
		return nil, err
	}
	return testbed.New(testbed.Options{
		Nodes: n, Dir: dir, Persistent: true, Addresses: addresses, Command: []string{o.Binary}, Env: o.Env,
		Name: cmp.Or(domain, "C"), Prefix: domain, Anonymous: true, JetStream: fmt.Sprintf("domain: %q", domain),
	})
}

// startAll starts the servers that are down and waits until all are healthy.
func startAll(ctx context.Context, cluster *testbed.Cluster) error {
	if err := cluster.StartAll(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	return cluster.AwaitHealthy(ctx)
}

// stop shuts a server down and returns how long that took.
func stop(s *testbed.Server) (time.Duration, error) {
	begin := time.Now()
	err := s.Stop()
	return time.Since(begin), err
}
