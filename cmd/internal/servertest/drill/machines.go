//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi"
)

const (
	// The cluster begins with serversPerMachine servers on each of clusterSize machines. The first machine later gets as many again, and
	// then has half of all servers.
	serversPerMachine = 3
	firstServers      = clusterSize * serversPerMachine
	allServers        = firstServers + serversPerMachine

	// spreadStreams is the number of streams besides those of the traffic. They give every server several replicas.
	spreadStreams = 10
	// outageMax is how long a stream or the catalog may be silent after the loss of a machine. It allows for several elections on a busy
	// computer, because a group that has lost its majority stays silent for good.
	outageMax = 20 * time.Second
)

// Machines runs nine servers as the manual describes them for three large machines, and kills each machine in turn while clients work. It
// does so again while a rebalance moves replicas to added servers, and after a server has been replaced. Every stream and the catalog must
// answer while a machine is down, and nothing acknowledged may be lost. Report.Times has how long that answer took after each kill.
func Machines(ctx context.Context, o Options) (*Report, error) {
	return withDir(o, func(dir string, report *Report) error {
		cluster, err := newMachines(&o, dir)
		if err != nil {
			return err
		}
		defer cluster.KillAll()

		if err := startServers(ctx, cluster.Servers[:firstServers]); err != nil {
			return err
		}
		return runSchedule(ctx, &o, cluster, report, func(r *run) error {
			m := &machines{run: r, members: cluster.Servers[:firstServers]}
			if err := m.createStreams(ctx); err != nil {
				return err
			}
			defer report.check()
			return r.underLoad(ctx, traffic{clients: o.Clients, pause: lightPause, interruptible: true}, func() error { return m.schedule(ctx) })
		})
	})
}

// machineOf returns the name of the machine that a server stands for.
func machineOf(server int) string { return fmt.Sprint("m", 1+server%firstServers/serversPerMachine) }

// newMachines configures all servers. Each has routes to the first nine.
func newMachines(o *Options, dir string) (*testbed.Cluster, error) {
	addresses, err := stableAddresses(allServers)
	if err != nil {
		return nil, err
	}
	var routes []string
	for _, a := range addresses[:firstServers] {
		routes = append(routes, a.Route)
	}
	cluster, err := testbed.New(testbed.Options{
		Nodes: allServers, Dir: dir, Addresses: addresses, Routes: func(int) []string { return routes },
		Command: []string{o.Binary}, Env: o.Env, JetStream: `unique_tag: "machine:"`,
	})
	if err != nil {
		return nil, err
	}
	for i, s := range cluster.Servers {
		err = errors.Join(err, s.Configure(fmt.Sprintf(`server_tags: ["machine:%s"]`, machineOf(i))))
	}
	return cluster, err
}

// startServers starts servers, and waits until each is healthy.
func startServers(ctx context.Context, servers []*testbed.Server) error {
	for _, s := range servers {
		if err := s.Start(); err != nil {
			return err
		}
	}
	for _, s := range servers {
		if err := await(ctx, s.AwaitHealthy); err != nil {
			return err
		}
	}
	return nil
}

// machines is the run of Machines.
type machines struct {
	*run
	// members are the servers that have joined so far.
	members []*testbed.Server
}

func spreadStream(i int) string { return fmt.Sprint("SPREAD", i) }

func (m *machines) createStreams(ctx context.Context) error {
	client, err := m.connect(m.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()

	for i := range spreadStreams {
		config := jetstream.StreamConfig{Name: spreadStream(i), Subjects: []string{spreadStream(i)}, Replicas: clusterSize}
		err := retry(ctx, func(ctx context.Context) error {
			_, err := client.CreateStream(ctx, config)
			return err
		})
		if err != nil {
			return err
		}
		m.streams = append(m.streams, config.Name)
	}
	return nil
}

func (m *machines) schedule(ctx context.Context) error {
	operator, err := m.cluster.Admin(testbed.SystemUser)
	if err != nil {
		return err
	}
	defer operator.Conn.Close()

	if err := m.killEach(ctx, "nine servers"); err != nil {
		return err
	}

	m.members = m.cluster.Servers
	if err := startServers(ctx, m.members[firstServers:]); err != nil {
		return err
	}
	// With one move at a time, the rebalance lasts long enough to meet the kills.
	err = retry(ctx, func(ctx context.Context) error {
		return operator.Request(ctx, "META.REBALANCE.START", jsapi.Throttle{MaxMoves: 1}, &jsapi.PlacementReport{})
	})
	if err != nil {
		return fmt.Errorf("start the rebalance: %w", err)
	}
	if err := m.killEach(ctx, "three more on m1, during a rebalance"); err != nil {
		return err
	}
	if err := m.awaitRebalance(ctx, operator); err != nil {
		return err
	}

	replaced := m.members[serversPerMachine]
	if _, err := wipe(ctx, replaced, true); err != nil {
		return err
	}
	return m.killEach(ctx, "after the replacement of "+replaced.Name)
}

func (m *machines) awaitRebalance(ctx context.Context, operator testbed.Admin) error {
	var report jsapi.PlacementReport
	err := retry(ctx, func(ctx context.Context) error {
		report = jsapi.PlacementReport{}
		if err := operator.Request(ctx, "META.PLACEMENT", nil, &report); err != nil {
			return err
		}
		if report.Rebalance == nil || report.Rebalance.State != jsapi.RebalanceFinished {
			return fmt.Errorf("the rebalance has not finished: %s", jsapi.AppendJSON(nil, &report))
		}
		return nil
	})
	for _, s := range report.Servers {
		if err == nil && s.Replicas == 0 {
			return fmt.Errorf("the rebalance has given no replica to %s", s.Name)
		}
	}
	return err
}

// killEach kills the machines one after the other in each round, and starts each again before the next.
func (m *machines) killEach(ctx context.Context, stage string) error {
	first := len(m.report.Times)
	for turn := range m.options.Rounds * clusterSize {
		machine := machineOf(turn % clusterSize * serversPerMachine)
		var killed []*testbed.Server
		var others []string
		for i, s := range m.members {
			if machineOf(i) == machine {
				killed = append(killed, s)
			} else {
				others = append(others, s.URL())
			}
		}

		for _, s := range killed {
			s.Signal(syscall.SIGKILL)
		}
		begin := time.Now()
		for _, s := range killed {
			<-s.Done()
		}
		silent, err := m.askAll(ctx, strings.Join(others, ","))
		if err != nil {
			return err
		}
		if len(silent) > 0 {
			m.report.Wrong = append(m.report.Wrong, fmt.Sprintf("%s: without machine %s, there is no answer from %s",
				stage, machine, strings.Join(silent, ", ")))
			return errViolated
		}
		m.report.Times = append(m.report.Times, time.Since(begin).Round(time.Millisecond))

		if err := startServers(ctx, killed); err != nil {
			return err
		}
	}
	m.say("%s: everything answered after %v", stage, m.report.Times[first:])
	return nil
}

// askAll writes to every stream and to the catalog, and returns the names of those that have not confirmed that within outageMax.
func (m *machines) askAll(ctx context.Context, urls string) (silent []string, err error) {
	client, err := m.connect(urls)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	writes := map[string]func(context.Context) error{
		streamName: func(ctx context.Context) error { return publish(ctx, client, "probe") },
		"KV_" + bucketName: func(ctx context.Context) error {
			bucket, err := client.JS.KeyValue(ctx, bucketName)
			if err != nil {
				return err
			}
			return client.Put(ctx, bucket, "probe", 0)
		},
		"the catalog": func(ctx context.Context) error {
			_, err := client.JS.CreateStream(ctx, jetstream.StreamConfig{Name: fmt.Sprint("NEW", len(m.report.Times)), Replicas: clusterSize})
			return err
		},
	}
	for i := range spreadStreams {
		writes[spreadStream(i)] = func(ctx context.Context) error {
			_, err := client.Publish(ctx, record.Message{Stream: spreadStream(i), Subject: spreadStream(i)})
			return err
		}
	}

	limit, cancel := context.WithTimeout(ctx, outageMax)
	defer cancel()
	var writing sync.WaitGroup
	var mu sync.Mutex // guards silent
	for name, write := range writes {
		writing.Go(func() {
			if testbed.Retry(limit, write) != nil {
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, name)
			}
		})
	}
	writing.Wait()
	slices.Sort(silent)
	return silent, ctx.Err()
}
