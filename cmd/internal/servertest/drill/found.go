//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi"
)

// The shapes of the route lists from which Found starts clusters.
const (
	// Ring gives each server a route to the next.
	Ring = "ring"
	// Seed gives all a route to one of them, whose own route leads to itself or to another.
	Seed = "seed"
	// SharedName gives all one route, a name that has the addresses of all. It needs CheckSharedName to succeed.
	SharedName = "name"
)

// FoundOptions configures Found. Each round is one founding from each shape.
type FoundOptions struct {
	Options
	// Shapes lists some of Ring, Seed and SharedName.
	Shapes []string
}

// The ranges of the random delays before a server starts or is paused, and of the length of a pause.
const (
	foundingDelay = 300 * time.Millisecond
	foundingPause = 1500 * time.Millisecond
)

// Found starts new clusters from partial route lists, with random delays and pauses. Each time there must be one cluster with all servers.
// It stops at the first round that is wrong, whose logs it keeps.
func Found(ctx context.Context, o FoundOptions) (*Report, error) {
	return withDir(o.Options, func(dir string, r *Report) error {
		for round := range o.Rounds {
			for _, shape := range o.Shapes {
				begin, own := time.Now(), filepath.Join(dir, fmt.Sprintf("%s-%d", shape, round+1))
				cluster, err := o.configure(shape, own)
				if err != nil {
					return err
				}
				err = found(ctx, cluster)
				cluster.KillAll()
				if err != nil {
					r.Wrong = append(r.Wrong, fmt.Sprintf("%s: %v", own, err))
					return ctx.Err()
				}
				r.Times = append(r.Times, time.Since(begin))
				r.Counts["times one cluster from the routes of shape "+shape]++
				if err := os.RemoveAll(own); err != nil {
					return err
				}
			}
			_, _ = fmt.Fprintf(o.Out, "round %d: one cluster each time\n", round+1)
		}
		return nil
	})
}

// stableAddresses returns addresses outside the ephemeral ports, which any connection might take while a server is down.
func stableAddresses(servers int) ([]testbed.Addresses, error) {
	port, err := testbed.FreePorts()
	if err != nil {
		return nil, err
	}
	return testbed.FreeAddresses(servers, port)
}

func (o *FoundOptions) configure(shape, dir string) (*testbed.Cluster, error) {
	addresses, err := stableAddresses(clusterSize)
	if err != nil {
		return nil, err
	}
	bed := testbed.Options{Nodes: clusterSize, Dir: dir, Addresses: addresses, Command: []string{o.Binary}, Env: o.Env, Anonymous: true}
	switch shape {
	case Ring:
		step := 1 + rand.IntN(clusterSize-1)
		bed.Routes = func(i int) []string { return []string{addresses[(i+step)%clusterSize].Route} }
	case Seed:
		seed, back := rand.IntN(clusterSize), rand.IntN(clusterSize)
		bed.Routes = func(i int) []string {
			if i == seed {
				return []string{addresses[back].Route}
			}
			return []string{addresses[seed].Route}
		}
	case SharedName:
		if err := shareName(&bed); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("there is no shape %q; there are %s, %s and %s", shape, Ring, Seed, SharedName)
	}
	return testbed.New(bed)
}

// withHosts returns a command that runs its further arguments with another /etc/hosts, in a mount namespace of their own.
func withHosts(file string) []string {
	return []string{"unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, file}
}

// CheckSharedName returns an error if this machine cannot give the servers a name of their own.
func CheckSharedName() error {
	argv := append(withHosts("/etc/hosts"), "true")
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("the shape %q needs Linux, unshare and the right to create a mount namespace: %w: %s", SharedName, err, out)
	}
	return nil
}

// shareName puts the routes of all servers on one port of different loopback addresses, which have one name.
func shareName(bed *testbed.Options) error {
	const name = "all.weir.test"
	_, port, err := net.SplitHostPort(bed.Addresses[0].Route)
	if err := errors.Join(err, CheckSharedName(), os.MkdirAll(bed.Dir, 0o755)); err != nil {
		return err
	}
	var hosts strings.Builder
	for i := range bed.Addresses {
		host := fmt.Sprintf("127.0.1.%d", i+1)
		bed.Addresses[i].Route = net.JoinHostPort(host, port)
		fmt.Fprintln(&hosts, host, name)
	}
	file := filepath.Join(bed.Dir, "hosts")
	bed.Command = append(withHosts(file), bed.Command...)
	bed.Routes = func(int) []string { return []string{net.JoinHostPort(name, port)} }
	return os.WriteFile(file, []byte(hosts.String()), 0o644)
}

// found starts the servers, and returns an error unless they become one cluster.
func found(ctx context.Context, cluster *testbed.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	var starting sync.WaitGroup
	failures := make([]error, len(cluster.Servers))
	for i, s := range cluster.Servers {
		starting.Go(func() { failures[i] = startHaltingly(ctx, s) })
	}
	starting.Wait()
	for _, s := range cluster.Servers {
		if errors.Join(failures...) == nil {
			failures = append(failures, s.Await(ctx, testbed.RetryEvery, func(ctx context.Context) error { return checkMember(ctx, s) }))
		}
	}
	return errors.Join(failures...)
}

// startHaltingly starts a server after a random delay, and pauses it up to twice.
func startHaltingly(ctx context.Context, s *testbed.Server) error {
	testbed.Sleep(ctx, rand.N(foundingDelay))
	if err := s.Start(); err != nil {
		return err
	}
	for range rand.IntN(3) {
		testbed.Sleep(ctx, rand.N(foundingDelay))
		s.Signal(syscall.SIGSTOP)
		testbed.Sleep(ctx, rand.N(foundingPause))
		s.Signal(syscall.SIGCONT)
	}
	return nil
}

// checkMember returns an error unless a server is healthy and its catalog has all servers. A server is in one catalog only.
func checkMember(ctx context.Context, s *testbed.Server) error {
	var report jsapi.PlacementReport
	if err := errors.Join(s.Get(ctx, "/healthz", &struct{}{}), s.Get(ctx, "/placementz", &report)); err != nil {
		return err
	}
	if len(report.Servers) != clusterSize {
		return fmt.Errorf("its catalog has the servers %+v", report.Servers)
	}
	return nil
}
