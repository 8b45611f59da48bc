//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi/advisory"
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
	// NodeModules is the node_modules directory that holds nats.js. If it is "", Node.js looks in its usual places.
	NodeModules string
	// OtherRounds, unless 0, replaces Rounds for Previous and Reference.
	OtherRounds int
}

const (
	stepDownOutage = "step-down"
	restartOutage  = "restart"
	pauseOutage    = "pause"
	killOutage     = "kill"
	silenceOutage  = "silence"
)

// AppsOutages are the outages that Apps knows.
var AppsOutages = []string{stepDownOutage, restartOutage, pauseOutage, killOutage, silenceOutage}

const (
	// pauseTime is long enough for an election, and shorter than the timeout of nats.go.
	pauseTime = 3 * time.Second
	// silenceTime is longer than that timeout, so that a request which waits for the silent server fails.
	silenceTime = 6 * time.Second
	// calmTime follows each outage.
	calmTime = 2 * time.Second
)

// Apps runs ordinary applications through outages on several kinds of servers, and prints side by side what they have noticed. Each
// outage gets new clusters, of which as many run at the same time as the machine has processors for. The report is about o.Binary alone.
func Apps(ctx context.Context, o AppsOptions) (*Report, error) {
	if o.Rounds < 1 || o.OtherRounds < 0 || len(o.Outages) == 0 {
		return nil, errors.New("the drill needs at least one round and one outage")
	}
	for _, outage := range o.Outages {
		if !slices.Contains(AppsOutages, outage) {
			return nil, fmt.Errorf("there is no outage %q; there are %s", outage, strings.Join(AppsOutages, ", "))
		}
	}

	apps := applications
	if err := checkNatsJS(ctx, o.NodeModules); err != nil {
		_, _ = fmt.Fprintf(o.Out, "the drill goes on without nats.js: %v\n\n", err)
	} else {
		onBucket, err := natsJSBucketApplications(ctx, o.NodeModules)
		if err != nil {
			_, _ = fmt.Fprintf(o.Out, "the drill goes on without the lists and watchers of nats.js: %v\n\n", err)
		}
		apps = slices.Concat(apps, natsJSApplications(o.NodeModules), onBucket)
	}

	return withDir(o.Options, func(dir string, report *Report) error {
		for _, outage := range o.Outages {
			columns, err := o.compare(ctx, filepath.Join(dir, outage), outage, apps)
			if err != nil {
				return fmt.Errorf("%s: %w", outage, err)
			}
			_, _ = fmt.Fprintln(o.Out, formatColumns(outage, columns))
			report.checkApps(outage, columns[0], columns[1:1+len(o.Previous)])
		}
		return nil
	})
}

// processorsPerColumn is what a cluster and its applications need. With fewer, the stalls measure the wait for a processor.
const processorsPerColumn = 2

// compare runs one outage on all kinds of servers, and returns their columns: o.Binary, o.Previous, o.Reference.
func (o *AppsOptions) compare(ctx context.Context, dir, outage string, apps []application) ([]column, error) {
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
	slots := make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/processorsPerColumn))
	for i, binary := range binaries {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			name := filepath.Base(binary)
			bed := testbed.Options{
				Dir: filepath.Join(dir, fmt.Sprint(i+1, "-", name)), Addresses: addresses[i*servers:][:servers],
				Command: []string{binary}, Env: o.Env, Anonymous: true, SyncDelay: o.SyncDelay,
			}
			columns[i] = column{name: name, apps: apps, rounds: o.Rounds}
			if i > 0 && o.OtherRounds > 0 {
				columns[i].rounds = o.OtherRounds
			}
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
	err = runSchedule(ctx, &o.Options, hub, report, func(r *run) error { return r.underApps(ctx, leaf.URL(0), outage, result) })
	if result.observations == nil {
		return err
	}

	result.wrong, result.gaps = append(report.Wrong, leaf.Crashes()...), report.Gaps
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

// gatherLeaders makes one server the leader of all streams, so that its outage concerns every application. It returns that server.
func (r *run) gatherLeaders(ctx context.Context) (*testbed.Server, error) {
	leader, err := r.leaderOf(ctx, streamName)
	if err != nil {
		return nil, err
	}
	client, err := r.connect(leader.URL())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := testbed.Admin{Conn: client.JS.Conn()}
	request := map[string]any{"placement": map[string]string{"preferred": leader.Name}}

	return leader, retry(ctx, func(ctx context.Context) error {
		var names struct{ Streams []string }
		err := admin.Request(ctx, "STREAM.NAMES", nil, &names)
		for _, stream := range names.Streams {
			present, unknown := admin.Leader(stream)
			if unknown == nil && present != leader.Name {
				// The next attempt sees whether the step-down has worked.
				refusal := admin.Request(ctx, "STREAM.LEADER.STEPDOWN."+stream, request, nil)
				err = errors.Join(err, fmt.Errorf("%s leads %s in place of %s", present, stream, leader.Name), refusal)
			}
			err = errors.Join(err, unknown)
		}
		return err
	})
}

// failover is how long the other servers took to replace a leader that was killed or silenced.
type failover struct {
	testbed.Failover
	// election is the time until the last stream had announced its new leader. Only a silence lasts until all have.
	election time.Duration
}

// inflict causes one outage of the leader, and waits until all servers are healthy. It measures the failover of a kill or a silence.
// begins is called just before the outage.
func (r *run) inflict(ctx context.Context, outage string, leader *testbed.Server, round int, begins func()) (took failover, err error) {
	freeze := func() {
		begins()
		leader.Signal(syscall.SIGSTOP)
	}
	kill := func() {
		begins()
		leader.Kill()
	}

	switch outage {
	case stepDownOutage:
		begins()
		err = r.stepDownAll(ctx, round)
	case restartOutage:
		begins()
		err = leader.Stop()
	case pauseOutage:
		freeze()
		testbed.Sleep(ctx, pauseTime)
	case killOutage:
		took, err = r.timeFailover(ctx, leader, kill, 0)
	case silenceOutage:
		// To the other servers this looks like a machine that loses power, and boots again later.
		took, err = r.timeFailover(ctx, leader, freeze, silenceTime)
		leader.Kill()
	}
	return took, errors.Join(err, startAll(ctx, r.cluster))
}

// timeFailover causes a fault of the leader and watches from another server, until a message is delivered there and the fault has lasted
// for the given time.
func (r *run) timeFailover(ctx context.Context, leader *testbed.Server, fault func(), lasts time.Duration) (failover, error) {
	client, err := r.connect(r.cluster.URL((slices.Index(r.cluster.Servers, leader) + 1) % clusterSize))
	if err != nil {
		return failover{}, err
	}
	defer client.Close()
	nc := client.JS.Conn()

	var elected atomic.Int64
	if _, err := nc.Subscribe(advisory.SubjectStreamLeaderElected+">", func(*nats.Msg) { elected.Store(r.log.Now()) }); err != nil {
		return failover{}, err
	}

	var begin int64
	took, err := testbed.TimeFailover(ctx, nc, jobStream, jobPrefix+"probe", func() {
		begin = r.log.Now()
		fault()
	})
	testbed.Sleep(ctx, lasts-time.Duration(r.log.Now()-begin))
	return failover{Failover: took, election: time.Duration(max(0, elected.Load()-begin))}, err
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
