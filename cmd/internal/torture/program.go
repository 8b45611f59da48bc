//go:build unix

package torture

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/testbed"
	"weir/cmd/internal/testbed/nemesis"
)

// This file runs a user's program, in any language, against a real cluster under faults. The program judges itself by its exit code.

// ProgramOptions configure a trial.
type ProgramOptions struct {
	// Program is the command to run. It inherits the standard streams and the environment, with NATS_URL added.
	Program []string
	// Cluster configures the servers. If its Dir is empty, a temporary one is used, and removed if the program succeeds.
	Cluster testbed.Options
	// Nemesis configures the faults. If it names none, all but the optional ones are used.
	Nemesis nemesis.Options
	// Duration is how long faults happen at most. The program may run longer.
	Duration time.Duration
	// Out receives a line for each fault.
	Out io.Writer
}

// optional faults would lose a stream that has a single replica, change the configuration that the program chose, or lower max_pending.
var optional = []string{"wipe", "rot", "scale", nemesis.Hostile}

const (
	// programStartMax is how long the cluster may take to serve.
	programStartMax = 2 * time.Minute
	// exitMax is how long the program has to end after SIGTERM.
	exitMax = 10 * time.Second
)

// trial is one run. It implements nemesis.Workload and nemesis.Observer.
type trial struct {
	options ProgramOptions
	started time.Time
	admin   testbed.Admin

	mu      sync.Mutex // guards options.Out and trouble
	trouble error
}

// RunProgram returns the exit code of the program, or 128 plus the signal that ended it. If ctx ends first, the program gets SIGTERM. An error
// means that the program could not be run, or that the cluster misbehaved.
func RunProgram(ctx context.Context, o ProgramOptions) (code int, err error) {
	if _, err := exec.LookPath(o.Program[0]); err != nil {
		return 0, err
	}
	for _, kind := range o.Nemesis.Faults {
		if !slices.Contains(nemesis.Kinds(), kind) {
			return 0, fmt.Errorf("there is no fault %q; there are %s", kind, strings.Join(nemesis.Kinds(), ", "))
		}
	}
	if len(o.Nemesis.Faults) == 0 {
		o.Nemesis.Faults = slices.DeleteFunc(nemesis.Kinds(), func(kind string) bool { return slices.Contains(optional, kind) })
	}
	temporary, err := o.Cluster.PrepareDir("weir-torture-")
	if err != nil {
		return 0, err
	}
	o.Nemesis.Prepare(&o.Cluster)
	t := &trial{options: o, started: time.Now()}
	o.Cluster.Crashed = func(description string) { t.Failed(errors.New(description)) }
	cluster, err := testbed.New(o.Cluster)
	if err != nil {
		return 0, err
	}
	if err = t.start(ctx, cluster); err == nil {
		code, err = t.runProgram(ctx, cluster)
	}
	t.admin.Conn.Close()
	t.Failed(errors.Join(err, cluster.Close()))
	if code == 0 && t.trouble == nil && temporary {
		return 0, os.RemoveAll(o.Cluster.Dir)
	}
	t.Logf("the logs and data of the servers are in %s; --seed %d repeats the schedule of faults", o.Cluster.Dir, o.Nemesis.Seed)
	return code, t.trouble
}

// start starts the servers and waits until a stream can be placed on all of them.
func (t *trial) start(ctx context.Context, cluster *testbed.Cluster) (err error) {
	if err := cluster.StartAll(); err != nil {
		return err
	}
	if t.admin, err = cluster.Admin(testbed.AppUser); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, programStartMax)
	defer cancel()
	const probe, replicasMax = "WEIR_READY", 5
	err = testbed.Retry(ctx, func(ctx context.Context) error {
		config := map[string]any{"name": probe, "num_replicas": min(len(cluster.Servers), replicasMax)}
		if err := t.admin.Request(ctx, "STREAM.CREATE."+probe, config, nil); err != nil {
			return err
		}
		return t.admin.Request(ctx, "STREAM.DELETE."+probe, nil, nil)
	})
	if err != nil {
		return fmt.Errorf("the cluster does not serve: %w\n%s", err, cluster.LogTails())
	}
	return nil
}

func (t *trial) runProgram(ctx context.Context, cluster *testbed.Cluster) (int, error) {
	program := exec.CommandContext(ctx, t.options.Program[0], t.options.Program[1:]...)
	program.Env = append(os.Environ(), "NATS_URL="+cluster.URLs())
	program.Stdin, program.Stdout, program.Stderr = os.Stdin, os.Stdout, os.Stderr
	program.Cancel, program.WaitDelay = func() error { return program.Process.Signal(syscall.SIGTERM) }, exitMax
	t.Logf("NATS_URL=%s, seed %d", cluster.URLs(), t.options.Nemesis.Seed)
	if err := program.Start(); err != nil {
		return 0, err
	}
	faulty, stop := context.WithTimeout(ctx, t.options.Duration)
	defer stop()
	ended := make(chan error)
	go func() {
		err := program.Wait()
		stop()
		ended <- err
	}()
	faults, err := nemesis.New(cluster, t.options.Nemesis, t, t).Run(faulty)
	if waitErr := <-ended; program.ProcessState == nil {
		return 0, waitErr
	}
	t.Logf("%s ended after %d faults: %v", t.options.Program[0], len(faults), program.ProcessState)
	if status := program.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal()), err
	}
	return program.ProcessState.ExitCode(), err
}

// ask makes an API request. It leaves the answer empty if the cluster cannot give one, as happens during faults.
func (t *trial) ask(subject string, answer any) {
	ctx, cancel := context.WithTimeout(context.Background(), testbed.AnswerMax)
	defer cancel()
	_ = t.admin.Request(ctx, subject, nil, answer)
}

func pick(names []string, draw uint64) string {
	if len(names) == 0 {
		return ""
	}
	return names[draw%uint64(len(names))]
}

// Stream implements nemesis.Workload.
func (t *trial) Stream(draw uint64) string {
	var list struct{ Streams []string }
	t.ask("STREAM.NAMES", &list)
	return pick(list.Streams, draw)
}

// Consumer implements nemesis.Workload.
func (t *trial) Consumer(draw uint64) (stream, consumer string) {
	var list struct{ Consumers []string }
	if stream = t.Stream(draw); stream != "" {
		t.ask("CONSUMER.NAMES."+stream, &list)
	}
	if len(list.Consumers) == 0 {
		return "", ""
	}
	return stream, pick(list.Consumers, draw>>32)
}

// Streams implements nemesis.Workload.
func (t *trial) Streams() (streams []testbed.Stream) {
	var list struct{ Streams []jetstream.StreamInfo }
	t.ask("STREAM.LIST", &list)
	for _, s := range list.Streams {
		streams = append(streams, testbed.Stream{Name: s.Config.Name, Replicas: s.Config.Replicas})
	}
	return streams
}

// Burst implements nemesis.Workload. Only the program writes.
func (t *trial) Burst() {}

// Now implements nemesis.Observer.
func (t *trial) Now() int64 { return int64(time.Since(t.started)) }

// Logf implements nemesis.Observer. It prints the time of day, to match the program's own log.
func (t *trial) Logf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(t.options.Out, "%s weir torture: %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// Changed implements nemesis.Observer.
func (t *trial) Changed(bool, string) {}

// Scaling implements nemesis.Observer.
func (t *trial) Scaling(bool) {}

// Overdue implements nemesis.Observer.
func (t *trial) Overdue(err error) { t.Failed(err) }

// Failed implements nemesis.Observer. It ignores nil.
func (t *trial) Failed(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trouble = errors.Join(t.trouble, err)
}
