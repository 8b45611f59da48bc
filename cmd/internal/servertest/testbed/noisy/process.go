//go:build unix

package noisy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

// Process is the parent's handle to a process with hostile clients.
type Process struct {
	cmd       *exec.Cmd
	questions io.WriteCloser
	record    io.ReadCloser
}

// Record summarizes the activity of the hostile clients.
type Record struct {
	// Totals are the operations by name.
	Totals map[string]*Total
	// During names the operations that went on when the last question was asked.
	During []string
	// Used is the processor time of the process.
	Used time.Duration
}

// Total is all operations of one kind: how many, and how long the slowest took until the server answered a ping behind it.
type Total struct {
	Count   int
	Slowest time.Duration
}

// lowerBy is how much nicer than the servers the process is. When processors are short it gets a third of what a server gets. With less
// than that it would hardly attack on a busy machine, and the run would show nothing.
const lowerBy = 5

// Attack starts hostile clients of all servers of a cluster that was configured with AddAccount. The command has to call Run; env is added
// to its environment.
func Attack(cluster *testbed.Cluster, command, env []string, seed uint64) (*Process, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = testbed.OwnProcessGroup()
	var servers []string
	for _, s := range cluster.Servers {
		servers = append(servers, s.Client)
	}
	return Start(cmd, seed, servers)
}

// Start starts a process with hostile clients of servers. It runs the command cmd, with its environment and attributes, which has to call Run
// with the arguments that follow those of cmd.
func Start(cmd *exec.Cmd, seed uint64, servers []string) (*Process, error) {
	argv := slices.Concat([]string{"nice", "-n", strconv.Itoa(lowerBy)}, cmd.Args, []string{strconv.FormatUint(seed, 10)}, servers)
	nice, err := exec.LookPath(argv[0])
	if err != nil {
		return nil, fmt.Errorf("start hostile clients: %w", err)
	}
	cmd.Path, cmd.Args, cmd.Stderr = nice, argv, os.Stderr
	a, errOut := &Process{cmd: cmd}, error(nil)
	a.questions, err = a.cmd.StdinPipe()
	a.record, errOut = a.cmd.StdoutPipe()
	if err := errors.Join(err, errOut, a.cmd.Start()); err != nil {
		return nil, fmt.Errorf("start hostile clients: %w", err)
	}
	return a, nil
}

// Ask makes the record name the operations in progress since the given time.
func (a *Process) Ask(since time.Time) {
	_, _ = fmt.Fprintln(a.questions, since.UnixNano()) // if the process has ended, Close says so
}

// Close ends the process and returns its record.
func (a *Process) Close() (*Record, error) {
	record := &Record{}
	err := errors.Join(a.questions.Close(), json.NewDecoder(a.record).Decode(record), a.cmd.Wait())
	if err != nil {
		return nil, fmt.Errorf("hostile clients ended: %w", err)
	}
	record.Used = a.cmd.ProcessState.UserTime() + a.cmd.ProcessState.SystemTime()
	return record, nil
}

// Add adds the operations and the processor time of another record.
func (a *Record) Add(o *Record) {
	if a.Totals == nil {
		a.Totals = map[string]*Total{}
	}
	for name, t := range o.Totals {
		if a.Totals[name] == nil {
			a.Totals[name] = &Total{}
		}
		a.Totals[name].Count += t.Count
		a.Totals[name].Slowest = max(a.Totals[name].Slowest, t.Slowest)
	}
	a.Used += o.Used
}

// Count returns the number of operations.
func (a *Record) Count() (count int) {
	for _, t := range a.Totals {
		count += t.Count
	}
	return count
}

// slowShown is how many kinds of operations the table has.
const slowShown = 12

// String is the table of the operations that took longest.
func (a *Record) String() string {
	names := slices.Collect(maps.Keys(a.Totals))
	slices.SortFunc(names, func(x, y string) int {
		if order := int(a.Totals[y].Slowest - a.Totals[x].Slowest); order != 0 {
			return order
		}
		return strings.Compare(x, y)
	})
	var b strings.Builder
	fmt.Fprintf(&b, "%d hostile operations, for which their clients used %v of processor time; until the server took the next one of the same client:\n", a.Count(), a.Used.Round(time.Second/10))
	for _, name := range names[:min(len(names), slowShown)] {
		t := a.Totals[name]
		fmt.Fprintf(&b, "%10v  %6d x %s\n", t.Slowest.Round(time.Millisecond), t.Count, name)
	}
	return b.String()
}
