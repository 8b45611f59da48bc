//go:build unix

// Package drill stops servers under client load and measures the effect on the clients.
//
// A run starts server processes on free ports, ends them in one of three ways (Restart, Kill, Stop), and counts the outcome of every
// request. No other faults are injected: this package measures the cost of a planned outage, while package torture tests what a cluster
// survives. Leaf and LeafSpeed do the same for the link between a hub and a leaf node. Wipe and Found check a rollout on empty disks and the
// first start of a cluster.
package drill

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/testbed"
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
}

// OK reports that nothing was wrong, nor late.
func (r *Report) OK() bool { return len(r.Wrong) == 0 && len(r.Late) == 0 }

// Percentile returns the given percentile of the rounds' durations.
func (r *Report) Percentile(percent int) time.Duration {
	if len(r.Times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(r.Times))
	return sorted[(len(sorted)*percent+99)/100-1]
}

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
	return text
}

// check reports every outcome other than the given ones as wrong. A request that went unanswered because its client switched servers more
// slowly than servers wait for counts as late instead.
func (r *Report) check(fine ...string) {
	for _, name := range slices.Sorted(maps.Keys(r.Counts)) {
		what := fmt.Sprintf("%d times: %s", r.Counts[name], name)
		switch {
		case slices.Contains(fine, name):
		case strings.HasSuffix(name, moving):
			r.Late = append(r.Late, what)
		default:
			r.Wrong = append(r.Wrong, what)
		}
	}
}

// withDir runs f with a directory, and removes it afterwards if that was a temporary one and nothing is wrong.
func withDir(o Options, f func(dir string) (*Report, error)) (*Report, error) {
	if o.Dir != "" {
		return f(o.Dir)
	}
	dir, err := os.MkdirTemp("", "weir-drill-")
	if err != nil {
		return nil, err
	}
	r, err := f(dir)
	if err != nil || !r.OK() {
		_, _ = fmt.Fprintln(o.Out, "data and logs are in", dir)
		return r, err
	}
	return r, os.RemoveAll(dir)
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
