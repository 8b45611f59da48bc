//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// AppsOptions configures Apps, which ignores Clients.
type AppsOptions struct {
	Options
	// Previous are binaries of earlier releases, and Reference is that of nats-server or "".
	Previous  []string
	Reference string
	// Outages are some of AppsOutages.
	Outages []string
	// SyncDelay is as in testbed.Options. On a fast disk a change of leader is over before a request meets it.
	SyncDelay time.Duration
}

const (
	stepDownOutage = "step-down"
	restartOutage  = "restart"
	pauseOutage    = "pause"
	killOutage     = "kill"
)

// AppsOutages are the outages that Apps knows.
var AppsOutages = []string{stepDownOutage, restartOutage, pauseOutage, killOutage}

const (
	// pauseTime is long enough for an election, and shorter than the timeout of nats.go.
	pauseTime = 3 * time.Second
	// calmTime follows each outage.
	calmTime = 2 * time.Second
)

// Apps runs ordinary applications through outages on several kinds of servers, and prints side by side what they have noticed. Each
// outage gets new clusters. These run at the same time, so that a busy machine slows all alike. The report is about o.Binary alone.
func Apps(ctx context.Context, o AppsOptions) (*Report, error) {
	if o.Rounds < 1 || len(o.Outages) == 0 {
		return nil, errors.New("the drill needs at least one round and one outage")
	}
	for _, outage := range o.Outages {
		if !slices.Contains(AppsOutages, outage) {
			return nil, fmt.Errorf("there is no outage %q; there are %s", outage, strings.Join(AppsOutages, ", "))
		}
	}

	return withDir(o.Options, func(dir string, report *Report) error {
		for _, outage := range o.Outages {
			columns, err := o.compare(ctx, filepath.Join(dir, outage), outage)
			if err != nil {
				return fmt.Errorf("%s: %w", outage, err)
			}
			_, _ = fmt.Fprintln(o.Out, formatColumns(outage, columns))
			report.checkApps(outage, columns[0], columns[1:1+len(o.Previous)])
		}
		return nil
	})
}

// compare runs one outage on all kinds of servers, and returns their columns: o.Binary, o.Previous, o.Reference.
func (o *AppsOptions) compare(ctx context.Context, dir, outage string) ([]column, error) {
	binaries := append([]string{o.Binary}, o.Previous...)
	if o.Reference != "" {
		binaries = append(binaries, o.Reference)
	}

	const servers = clusterSize + 1 // with the leaf node
	addresses, err := stableAddresses(servers * len(binaries))
	if err != nil {
		return nil, err
	}

	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	columns := make([]column, len(binaries))
	var running sync.WaitGroup
	for i, binary := range binaries {
		running.Go(func() {
			name := filepath.Base(binary)
			bed := testbed.Options{
				Dir: filepath.Join(dir, fmt.Sprint(i+1, "-", name)), Addresses: addresses[i*servers:][:servers],
				Command: []string{binary}, Env: o.Env, Anonymous: true, SyncDelay: o.SyncDelay,
			}
			columns[i].name = name
			if err := o.measure(ctx, bed, outage, &columns[i]); err != nil {
				abort(fmt.Errorf("%s: %w", name, err))
			}
		})
	}
	running.Wait()
	return columns, context.Cause(ctx)
}

// measure starts a cluster and a leaf node, and fills in their column. It fails only if the applications could not begin.
func (o *AppsOptions) measure(ctx context.Context, bed testbed.Options, outage string, result *column) error {
	hub, leaf, err := newHubAndLeaf(bed)
	if err != nil {
		return err
	}
	for _, cluster := range []*testbed.Cluster{hub, leaf} {
		defer cluster.KillAll()
		if err := startAll(ctx, cluster); err != nil {
			return err
		}
	}

	report := &Report{Counts: map[string]int{}}
	err = runSchedule(ctx, &o.Options, hub, report, func(r *run) (err error) {
		result.cells, err = r.underApps(ctx, leaf.URL(0), func(round int) error { return r.inflict(ctx, outage, round) })
		return err
	})
	if result.cells == nil {
		return err
	}

	result.wrong = append(report.Wrong, leaf.Crashes()...)
	if err != nil && !errors.Is(err, errViolated) {
		result.wrong = append(result.wrong, err.Error())
	}
	return nil
}

// newHubAndLeaf configures a cluster that accepts MQTT clients, and on the last address a leaf node of it.
func newHubAndLeaf(bed testbed.Options) (hub, leaf *testbed.Cluster, err error) {
	edge := bed
	bed.Nodes, bed.Addresses = clusterSize, bed.Addresses[:clusterSize]
	if hub, err = testbed.New(bed); err != nil {
		return nil, nil, err
	}

	var urls []string
	for _, s := range hub.Servers {
		urls = append(urls, strconv.Quote("nats-leaf://"+s.Leaf))
		if err := s.Configure(fmt.Sprintf("%s\nleafnodes { listen: %q }", s.MQTTBlock(), s.Leaf)); err != nil {
			return nil, nil, err
		}
	}

	edge.Nodes, edge.Addresses = 1, edge.Addresses[clusterSize:]
	edge.Prefix, edge.JetStream = "leaf", "domain: leaf"
	edge.Settings = fmt.Sprintf("leafnodes { remotes: [{ urls: [%s] }] }", strings.Join(urls, ", "))
	leaf, err = testbed.New(edge)
	return hub, leaf, err
}

// inflict causes one outage of the stream's leader, and waits until all servers are healthy.
func (r *run) inflict(ctx context.Context, outage string, round int) error {
	leader, err := r.leaderOf(ctx, streamName)
	if err != nil {
		return err
	}

	switch outage {
	case stepDownOutage:
		err = r.stepDownAll(ctx, round)
	case restartOutage:
		err = leader.Stop()
	case pauseOutage:
		leader.Signal(syscall.SIGSTOP)
		testbed.Sleep(ctx, pauseTime)
	case killOutage:
		leader.Kill()
	}
	return errors.Join(err, startAll(ctx, r.cluster))
}

// stepDownAll asks the leaders of all streams to step down, and then that of one consumer, because nats-server elects those apart.
func (r *run) stepDownAll(ctx context.Context, round int) error {
	client, err := r.connect(r.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()
	request := func(subject string, answer any) error {
		return retry(ctx, func(ctx context.Context) error { return record.Request(ctx, client.JS.Conn(), subject, nil, answer) })
	}

	var names struct{ Streams []string }
	if err := request("STREAM.NAMES", &names); err != nil {
		return err
	}
	for _, name := range names.Streams {
		if err := request("STREAM.LEADER.STEPDOWN."+name, nil); err != nil {
			return fmt.Errorf("step-down of %s: %w", name, err)
		}
	}

	testbed.Sleep(ctx, calmTime)
	consumers := r.subscribers[streamName]
	return request("CONSUMER.LEADER.STEPDOWN."+streamName+"."+consumers[round%len(consumers)], nil)
}
