//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"weir/cmd/internal/testbed"
	"weir/model/rules"
)

// UpgradeOptions configures Upgrade.
type UpgradeOptions struct {
	Options
	// Previous is the binary of the release before Binary.
	Previous string
}

// UpgradeSlack is how much longer a publish may wait during an upgrade than during a rolling restart of the previous release.
const UpgradeSlack = time.Second

// release is a binary and the way it is started.
type release struct {
	binary   string
	settings string
	// newest is the version to which it lets a cluster rise, and reports is set if it shows the active one in /varz.
	newest  rules.Version
	reports bool
}

// upgrade is one run of Upgrade.
type upgrade struct {
	options              *Options
	previous, held, next release
	report               Report
}

// Upgrade does what the manual tells operators, first to a single server and then to three under load: it tries the next release with the
// version held, goes back to the previous one, and upgrades for good. Nothing that was acknowledged may be lost, servers of both releases
// have to be healthy side by side, and afterwards the previous release has to be turned away.
func Upgrade(ctx context.Context, o UpgradeOptions) (*Report, error) {
	u := &upgrade{
		options:  &o.Options,
		previous: release{binary: o.Previous, newest: rules.Base},
		held:     release{binary: o.Binary, settings: fmt.Sprintf("hold_version: %d", rules.Base), newest: rules.Base, reports: true},
		next:     release{binary: o.Binary, newest: rules.Latest, reports: true},
		report:   Report{Counts: map[string]int{}},
	}
	return withDir(o.Options, func(dir string) (*Report, error) {
		if err := u.single(ctx, filepath.Join(dir, "single")); err != nil {
			return &u.report, fmt.Errorf("single server: %w", err)
		}
		if err := u.cluster(ctx, filepath.Join(dir, "cluster")); err != nil {
			return &u.report, fmt.Errorf("cluster: %w", err)
		}
		return &u.report, nil
	})
}

// startPrevious starts n servers of the previous release.
func (u *upgrade) startPrevious(ctx context.Context, dir string, n int) (*testbed.Cluster, error) {
	o := *u.options
	o.Binary = u.previous.binary
	return startCluster(ctx, &o, dir, n)
}

// single changes the binary of one server back and forth, after orderly stops and after kills.
func (u *upgrade) single(ctx context.Context, dir string) error {
	c, err := u.startPrevious(ctx, dir, 1)
	if err != nil {
		return err
	}
	defer c.KillAll()
	s, data := c.Servers[0], &samples{replicas: 1}
	for _, step := range []struct {
		end syscall.Signal
		to  release
	}{
		{syscall.SIGTERM, u.held}, {syscall.SIGTERM, u.previous}, {syscall.SIGKILL, u.held}, {syscall.SIGKILL, u.previous}, {syscall.SIGKILL, u.held},
	} {
		if err := data.add(ctx, s.URL()); err != nil {
			return err
		}
		if err := replace(ctx, s, step.end, step.to); err != nil {
			return err
		}
		if err := errors.Join(checkVersion(ctx, s, step.to, rules.Base), data.verify(ctx, s.URL())); err != nil {
			return err
		}
	}
	if err := s.Configure(u.next.settings); err != nil {
		return err
	}
	s.Signal(syscall.SIGHUP)
	if err := awaitVersion(ctx, c, u.next); err != nil {
		return err
	}
	if err := data.add(ctx, s.URL()); err != nil {
		return err
	}
	if err := u.refusesToStart(ctx, s); err != nil {
		return err
	}
	if err := start(ctx, s, u.next); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(u.options.Out, "single server: went forth and back with the version held, and raised it at a reload")
	return data.verify(ctx, s.URL())
}

// cluster replaces the servers of a cluster one at a time.
func (u *upgrade) cluster(ctx context.Context, dir string) error {
	c, err := u.startPrevious(ctx, dir, clusterSize)
	if err != nil {
		return err
	}
	defer c.KillAll()
	if err := prepare(ctx, c, clusterSize); err != nil {
		return err
	}
	data := &samples{replicas: clusterSize}
	usual, err := u.roll(ctx, c, data, "restart without an upgrade", u.previous)
	if err != nil {
		return err
	}
	for _, phase := range []struct {
		name string
		to   release
	}{{"upgrade with the version held", u.held}, {"going back", u.previous}, {"upgrade", u.next}} {
		slowest, err := u.roll(ctx, c, data, phase.name, phase.to)
		if err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		if slowest > usual+UpgradeSlack {
			u.report.Late = append(u.report.Late, fmt.Sprintf("%s: a publish waited %v, in a restart %v", phase.name, slowest, usual))
		}
	}
	u.report.check(published, got, put, routed)
	if err := u.turnsAway(ctx, c, c.Servers[0]); err != nil {
		return err
	}
	return errors.Join(data.verify(ctx, c.URLs()), checkLogs(c))
}

// roll restarts each server as another release while clients work, and returns the longest time that a publish took.
func (u *upgrade) roll(ctx context.Context, c *testbed.Cluster, data *samples, name string, to release) (time.Duration, error) {
	crew, err := startLoad(ctx, u.options, c)
	defer crew.finish()
	if err != nil {
		return 0, err
	}
	for i, s := range c.Servers {
		others := slices.Concat(c.Servers[:i], c.Servers[i+1:])
		err := withCoreTraffic(ctx, others, &crew.counter, func() error { return replace(ctx, s, syscall.SIGTERM, to) })
		if err != nil {
			return 0, err
		}
		err = withCoreTraffic(ctx, c.Servers, &crew.counter, func() error {
			if err := errors.Join(await(ctx, c.AwaitHealthy), data.add(ctx, s.URL())); err != nil {
				return err
			}
			if last := i == len(c.Servers)-1; last {
				return awaitVersion(ctx, c, to)
			}
			return checkVersion(ctx, s, to, rules.Base)
		})
		if err != nil {
			return 0, err
		}
	}
	for outcome, n := range crew.finish() {
		u.report.Counts[outcome] += n
	}
	slowest := crew.slowest.Round(time.Millisecond)
	_, _ = fmt.Fprintf(u.options.Out, "%s: version %d is active, the slowest publish took %v\n", name, to.newest, slowest)
	return slowest, errors.Join(u.report.ends(ctx, crew, c), data.verify(ctx, c.URLs()))
}

// refusesToStart stops a server whose version has been raised, and checks that the previous release does not start on its directory.
func (u *upgrade) refusesToStart(ctx context.Context, s *testbed.Server) error {
	if err := s.Stop(); err != nil {
		return err
	}
	if start(ctx, s, u.previous) == nil {
		return fmt.Errorf("the previous release has started on the raised directory of %s", s.Name)
	}
	return checkLogged(s, "unknown version of the data directory")
}

// turnsAway checks that the previous release can take the place of a server neither with its directory nor with an empty one.
func (u *upgrade) turnsAway(ctx context.Context, c *testbed.Cluster, s *testbed.Server) error {
	if err := u.refusesToStart(ctx, s); err != nil {
		return err
	}
	aside := storeOf(s) + ".raised"
	if err := errors.Join(os.Rename(storeOf(s), aside), s.Start()); err != nil {
		return err
	}
	err := eventually(ctx, s, func(context.Context) error { return checkLogged(s, "no common cluster version") })
	if err != nil {
		return err
	}
	if s.Get(ctx, "/healthz", new(struct{})) == nil {
		return errors.New("a server of the previous release is healthy beside a raised cluster")
	}
	if err := errors.Join(s.Stop(), os.RemoveAll(storeOf(s)), os.Rename(aside, storeOf(s))); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(u.options.Out, "the previous release is turned away, with the raised directory and with an empty one")
	return errors.Join(start(ctx, s, u.next), await(ctx, c.AwaitHealthy))
}

// replace ends a server with a signal and starts it as a release.
func replace(ctx context.Context, s *testbed.Server, end syscall.Signal, to release) error {
	if err := s.End(end); err != nil {
		return err
	}
	return start(ctx, s, to)
}

// start starts a server as a release and waits until it is healthy.
func start(ctx context.Context, s *testbed.Server, as release) error {
	s.Command = []string{as.binary}
	if err := s.Configure(as.settings); err != nil {
		return err
	}
	if err := s.Start(); err != nil {
		return err
	}
	return await(ctx, s.AwaitHealthy)
}

// await calls wait with the deadline for servers to be ready.
func await(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	return wait(ctx)
}

// eventually waits until check succeeds for a server.
func eventually(ctx context.Context, s *testbed.Server, check func(context.Context) error) error {
	return await(ctx, func(ctx context.Context) error { return s.Await(ctx, pollEvery, check) })
}

// awaitVersion waits until all servers, which are of one release, are at its newest version.
func awaitVersion(ctx context.Context, c *testbed.Cluster, all release) error {
	for _, s := range c.Servers {
		if err := eventually(ctx, s, func(ctx context.Context) error { return checkVersion(ctx, s, all, all.newest) }); err != nil {
			return err
		}
	}
	return nil
}

// checkVersion checks the format of a server's directory, and the active version if its release reports one.
func checkVersion(ctx context.Context, s *testbed.Server, is release, want rules.Version) error {
	format, err := os.ReadFile(filepath.Join(storeOf(s), "format"))
	if err != nil {
		return err
	}
	if string(format) != fmt.Sprintf("weir data %d\n", want) {
		return fmt.Errorf("the directory of %s has the format %q, want %d", s.Name, format, want)
	}
	if !is.reports {
		return nil
	}
	var varz struct {
		Weir struct {
			Active rules.Version `json:"cluster_version"`
		}
	}
	if err := s.Get(ctx, "/varz", &varz); err != nil {
		return err
	}
	if varz.Weir.Active != want {
		return fmt.Errorf("%s is at cluster version %d, want %d", s.Name, varz.Weir.Active, want)
	}
	return nil
}

// storeOf returns the data directory of a server.
func storeOf(s *testbed.Server) string { return filepath.Join(s.DataDir(), "jetstream") }

// checkLogged returns an error unless the server's log contains the text.
func checkLogged(s *testbed.Server, text string) error {
	log, err := os.ReadFile(s.LogFile())
	if err == nil && !strings.Contains(string(log), text) {
		return fmt.Errorf("%s has not logged %q; see %s", s.Name, text, s.LogFile())
	}
	return err
}

// checkLogs looks for misunderstandings between the releases that a cluster repairs before its clients notice.
func checkLogs(c *testbed.Cluster) error {
	for _, s := range c.Servers {
		log, err := os.ReadFile(s.LogFile())
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(log)) {
			for _, sign := range []string{"differs from", "malformed", "panic", "damaged", "snapshot of"} {
				if strings.Contains(line, sign) {
					return fmt.Errorf("%s logged: %s", s.Name, strings.TrimSpace(line))
				}
			}
		}
	}
	return nil
}
