//go:build unix

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"weir/cmd/internal/servertest/testbed"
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
	// newest is the version to which it lets a cluster rise.
	newest rules.Version
}

// upgrade is the releases of one call of Upgrade.
type upgrade struct {
	previous, held, next release
}

// raises reports whether the upgrade activates a new cluster version. If it does not, the way back has to stay open without a pin.
func (u *upgrade) raises() bool { return u.previous.newest < u.next.newest }

// Upgrade does what the manual tells operators, first to a single server and then to three under load: it tries the next release with the
// version held, goes back to the previous one, and upgrades for good. Nothing that was acknowledged may be lost, servers of both releases
// have to be healthy side by side, and afterwards the previous release has to be turned away, unless it knows the same cluster version.
func Upgrade(ctx context.Context, o UpgradeOptions) (*Report, error) {
	previous, err := o.previousRelease(ctx)
	if err != nil {
		return nil, err
	}
	u := &upgrade{
		previous: previous,
		held:     release{binary: o.Binary, settings: fmt.Sprintf("hold_version: %d", previous.newest), newest: previous.newest},
		next:     release{binary: o.Binary, newest: rules.Latest},
	}
	if !u.raises() {
		u.held = u.next
	}

	o.Binary = o.Previous
	return withDir(o.Options, func(dir string, report *Report) error {
		defer report.check(routed)
		stage := func(name string, servers int, schedule func(context.Context, *run) error) error {
			c, err := startCluster(ctx, &o.Options, filepath.Join(dir, name), servers)
			if err != nil {
				return err
			}
			defer c.KillAll()

			if err := awaitVersion(ctx, c, previous); err != nil {
				return err
			}
			return runSchedule(ctx, &o.Options, c, report, func(r *run) error { return schedule(ctx, r) })
		}

		if err := stage("single", 1, u.single); err != nil {
			return fmt.Errorf("single server: %w", err)
		}
		if err := stage("cluster", clusterSize, u.cluster); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
		return nil
	})
}

// previousRelease asks the previous binary which cluster versions it knows.
func (o *UpgradeOptions) previousRelease(ctx context.Context) (release, error) {
	ask := exec.CommandContext(ctx, o.Previous, "-v")
	ask.Env = append(os.Environ(), o.Env...)
	line, err := ask.Output()
	if err != nil {
		return release{}, fmt.Errorf("ask %s for its version: %w", o.Previous, err)
	}

	previous := release{binary: o.Previous}
	_, versions, _ := strings.Cut(string(line), "cluster versions ")
	if _, err := fmt.Sscanf(versions, "%d to %d", new(int), &previous.newest); err != nil {
		return release{}, fmt.Errorf("%s -v prints %q, which names no cluster versions: %w", o.Previous, line, err)
	}
	if previous.newest < rules.Oldest || previous.newest > rules.Latest {
		return release{}, fmt.Errorf("the newest cluster version of %s is %d; --previous needs a release of version %d or %d",
			o.Previous, previous.newest, rules.Oldest, rules.Latest)
	}
	return previous, nil
}

// single changes the binary of one server back and forth, after orderly stops and after kills.
func (u *upgrade) single(ctx context.Context, r *run) error {
	c := r.cluster
	s, data := c.Servers[0], &samples{run: r}
	load := traffic{clients: r.options.Clients, interruptible: true}
	for _, step := range []struct {
		end syscall.Signal
		to  release
	}{
		{syscall.SIGTERM, u.held}, {syscall.SIGTERM, u.previous}, {syscall.SIGKILL, u.held}, {syscall.SIGKILL, u.previous}, {syscall.SIGKILL, u.held},
	} {
		if err := data.add(ctx, s.URL()); err != nil {
			return err
		}
		if err := r.underLoad(ctx, load, func() error { return replace(ctx, s, step.end, step.to) }); err != nil {
			return err
		}
		if err := checkVersion(ctx, s, u.previous.newest); err != nil {
			return err
		}
		if err := data.verify(ctx); err != nil {
			return err
		}
	}
	if !u.raises() {
		r.say("single server: went forth and back without a pin, because both releases have version %d", u.next.newest)
		return nil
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
	r.say("single server: went forth and back with the version held, and raised it at a reload")
	return data.verify(ctx)
}

// cluster replaces the servers of a cluster one at a time.
func (u *upgrade) cluster(ctx context.Context, r *run) error {
	data := &samples{run: r}
	usual, err := u.roll(ctx, r, data, "restart without an upgrade", u.previous)
	if err != nil {
		return err
	}
	trial := "upgrade with the version held"
	if !u.raises() {
		trial = "trial upgrade"
	}
	for _, phase := range []struct {
		name string
		to   release
	}{{trial, u.held}, {"going back", u.previous}, {"upgrade", u.next}} {
		slowest, err := u.roll(ctx, r, data, phase.name, phase.to)
		if err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		if slowest > usual+UpgradeSlack {
			r.report.Late = append(r.report.Late, fmt.Sprintf("%s: a publish waited %v, in a restart %v", phase.name, slowest, usual))
		}
	}
	if u.raises() {
		if err := u.turnsAway(ctx, r, r.cluster.Servers[0]); err != nil {
			return err
		}
	}
	return cmp.Or(checkLogs(r.cluster), data.verify(ctx))
}

// roll restarts each server as another release while clients work, and returns the longest time that a publish took.
func (u *upgrade) roll(ctx context.Context, r *run, data *samples, name string, to release) (slowest time.Duration, err error) {
	earlier := len(r.log.Ops())
	err = r.underLoad(ctx, traffic{clients: r.options.Clients}, func() error {
		for i := range r.cluster.Servers {
			if err := u.replaceMember(ctx, r, data, i, to); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}

	for _, op := range r.log.Ops()[earlier:] {
		if op.Stream == streamName && op.Stored() {
			slowest = max(slowest, time.Duration(op.Return-op.Call).Round(time.Millisecond))
		}
	}
	r.say("%s: version %d is active, the slowest publish took %v", name, to.newest, slowest)
	return slowest, data.verify(ctx)
}

// replaceMember restarts server i as a release, while core messages flow between all servers that are up.
func (u *upgrade) replaceMember(ctx context.Context, r *run, data *samples, i int, to release) error {
	c := r.cluster
	s, others := c.Servers[i], slices.Concat(c.Servers[:i], c.Servers[i+1:])
	err := r.withCoreTraffic(ctx, others, func() error {
		if err := s.End(syscall.SIGTERM); err != nil {
			return err
		}
		return start(ctx, s, to)
	})
	if err != nil {
		return err
	}

	return r.withCoreTraffic(ctx, c.Servers, func() error {
		if err := errors.Join(await(ctx, c.AwaitHealthy), data.add(ctx, s.URL())); err != nil {
			return err
		}
		if last := i == len(c.Servers)-1; last {
			return awaitVersion(ctx, c, to)
		}
		return checkVersion(ctx, s, u.previous.newest)
	})
}

// refusesToStart stops a server whose version has been raised, and checks that the previous release does not start on its directory.
func (u *upgrade) refusesToStart(ctx context.Context, s *testbed.Server) error {
	if err := s.Stop(); err != nil {
		return err
	}

	s.MayExit = true
	defer func() { s.MayExit = false }()
	if start(ctx, s, u.previous) == nil {
		return fmt.Errorf("the previous release has started on the raised directory of %s", s.Name)
	}
	return checkLogged(s, "unknown version of the data directory")
}

// turnsAway checks that the previous release can take the place of a server neither with its directory nor with an empty one.
func (u *upgrade) turnsAway(ctx context.Context, r *run, s *testbed.Server) error {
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
	r.say("the previous release is turned away, with the raised directory and with an empty one")
	return errors.Join(start(ctx, s, u.next), await(ctx, r.cluster.AwaitHealthy))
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
		if err := eventually(ctx, s, func(ctx context.Context) error { return checkVersion(ctx, s, all.newest) }); err != nil {
			return err
		}
	}
	return nil
}

// checkVersion checks the format of a server's directory, and the active version that it reports.
func checkVersion(ctx context.Context, s *testbed.Server, want rules.Version) error {
	format, err := os.ReadFile(filepath.Join(storeOf(s), "format"))
	if err != nil {
		return err
	}
	if string(format) != fmt.Sprintf("weir data %d\n", want) {
		return fmt.Errorf("the directory of %s has the format %q, want %d", s.Name, format, want)
	}
	active, err := activeVersion(ctx, s)
	if err == nil && active != want {
		return fmt.Errorf("%s is at cluster version %d, want %d", s.Name, active, want)
	}
	return err
}

// activeVersion returns the cluster version that a server reports.
func activeVersion(ctx context.Context, s *testbed.Server) (rules.Version, error) {
	var varz struct {
		Weir struct {
			Active rules.Version `json:"cluster_version"`
		}
	}
	err := s.Get(ctx, "/varz", &varz)
	return varz.Weir.Active, err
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
