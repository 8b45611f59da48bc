//go:build unix

package drill

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// WipeOptions configures Wipe. In each round every server is wiped once.
type WipeOptions struct {
	Options
	// Megabytes is the size of the stream before the first round.
	Megabytes int
	// Operator makes the accounts JWTs in a resolver directory, which is wiped with the data.
	Operator bool
}

// refillPatience is how long a wiped server may take to become healthy, and the stream to be filled.
const refillPatience = 15 * time.Minute

// Wipe rolls a cluster out on empty disks while clients work: it ends a server, deletes its data, starts it, and goes on with the next as
// soon as /healthz says 200. Servers get SIGTERM in odd rounds and SIGKILL in even ones, so requests may fail, but nothing that was
// acknowledged may be lost. Report.Times has how long each server took to become healthy.
func Wipe(ctx context.Context, o WipeOptions) (*Report, error) {
	return withDir(o.Options, func(dir string, report *Report) error {
		cluster, err := o.start(ctx, dir)
		if err != nil {
			return err
		}
		defer cluster.KillAll()

		return runSchedule(ctx, &o.Options, cluster, report, func(r *run) error {
			if err := r.fill(ctx, o.Megabytes); err != nil {
				return fmt.Errorf("fill the stream: %w", err)
			}

			err := r.underLoad(ctx, traffic{clients: o.Clients, interruptible: true}, func() error {
				return r.eachServer("round %d: healthy after %v", func(s *testbed.Server, round int) (time.Duration, error) {
					return wipe(ctx, s, round%2 == 1)
				})
			})
			if report.Counts[published] == 0 {
				report.Wrong = append(report.Wrong, "no publish was acknowledged after the stream had been filled")
			}
			return err
		})
	})
}

// start starts a cluster whose servers keep their configuration outside their data directories. The caller kills it.
func (o *WipeOptions) start(ctx context.Context, dir string) (*testbed.Cluster, error) {
	addresses, err := stableAddresses(clusterSize)
	if err != nil {
		return nil, err
	}
	cluster, err := testbed.New(testbed.Options{
		Nodes: clusterSize, Dir: dir, Addresses: addresses, Command: []string{o.Binary}, Env: o.Env, Anonymous: true,
	})
	if err != nil {
		return nil, err
	}
	if o.Operator {
		err = o.startWithOperator(ctx, cluster)
	} else {
		err = startAll(ctx, cluster)
	}
	if err != nil {
		cluster.KillAll()
		return nil, err
	}
	return cluster, nil
}

func (o *WipeOptions) startWithOperator(ctx context.Context, cluster *testbed.Cluster) error {
	operator, err := newOperator()
	if err != nil {
		return err
	}
	for _, s := range cluster.Servers {
		if err := s.Configure(operator.settings(filepath.Join(s.DataDir(), "jwt"))); err != nil {
			return err
		}
	}
	if err := startAll(ctx, cluster); err != nil {
		return err
	}
	o.login = append(o.login, operator.app.login)
	return operator.push(cluster)
}

func wipe(ctx context.Context, s *testbed.Server, kill bool) (time.Duration, error) {
	if kill {
		s.Kill()
	} else if err := s.Stop(); err != nil {
		return 0, err
	}
	if err := os.RemoveAll(s.DataDir()); err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := s.Start(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, refillPatience)
	defer cancel()
	err := s.AwaitHealthy(ctx)
	return time.Since(begin), err
}

// The stream begins with ballast, which is written in windows of a megabyte.
const (
	ballastBytes  = 64 << 10
	ballastWindow = (1 << 20) / ballastBytes
)

func (r *run) fill(ctx context.Context, megabytes int) error {
	client, err := r.connect(r.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, refillPatience)
	defer cancel()
	ballast := record.Message{Stream: streamName, Subject: subjectPrefix + "ballast", Padding: ballastBytes, Retry: true}
	window := slices.Repeat([]record.Message{ballast}, ballastWindow)
	for range megabytes {
		if err := cmp.Or(client.PublishAll(ctx, window)...); err != nil {
			return err
		}
	}
	return nil
}
