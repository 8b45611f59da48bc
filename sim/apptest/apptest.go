//go:build unix

// Package apptest is the command `weir test`. It runs a user's test, in any language, once for each fault that can be aimed at something that
// the test or its services do.
//
// Package testcluster recognizes the messages, injects the faults and writes the timeline. This package starts the processes (run.go),
// groups their messages into kinds (kinds.go), orders the cases (plan.go), and judges the results (search.go and replay.go).
//
// Every fault is one that a real deployment can produce, because a user who has once been sent after an impossible failure ignores the next.
package apptest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Options says what to test.
type Options struct {
	// Test is the program whose exit code judges each run, with its arguments.
	Test []string
	// Services are commands of the shell that run beside the test, and start again whenever they end. If there are any, only they get faults.
	Services []string
	// Config names a server's configuration file, or is "".
	Config string
	// Jobs is the number of runs at a time.
	Jobs int
	// Timeout is how long a run may take. If it is 0, the runs without faults decide that.
	Timeout time.Duration

	// Runs is the most cases that a search tries, and Faults says which of the package's Faults it uses. All makes it go on after a failure.
	Runs   int
	Faults []string
	All    bool

	// Replay, unless it is "", names a file of faults to run in place of a search, at most Times times.
	Replay string
	Times  int

	// Save names the file for the faults of a failure. The whole timeline goes into a file beside it.
	Save string
	// Out receives the progress and the report. An error of Out interrupts the work.
	Out io.Writer
}

// The exit codes.
const (
	// Passed says that the test has met faults, and has survived all of them.
	Passed = 0
	// Failed says that a fault makes the test fail.
	Failed = 1
	// NoVerdict says that neither was shown.
	NoVerdict = 2
)

// Run searches for a fault that makes the test fail, or replays one, and returns the exit code. With an error, the code is NoVerdict. If ctx
// ends, Run reports what it has found so far. It leaves no process behind.
func Run(ctx context.Context, o Options) (code int, err error) {
	if err := o.check(); err != nil {
		return NoVerdict, err
	}
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	r, err := newRunner(o, interrupt)
	if err != nil {
		return NoVerdict, err
	}
	defer r.close()

	if o.Replay != "" {
		code, err = r.replay(ctx)
	} else {
		code, err = r.search(ctx)
	}
	why, isNoVerdict := errors.AsType[noVerdict](err)
	switch {
	case err == nil:
		return code, nil
	case ctx.Err() != nil:
		why = "weir test was interrupted."
	case !isNoVerdict:
		return NoVerdict, err
	}
	r.say("\nNO VERDICT: %s", why)
	return NoVerdict, nil
}

// noVerdict says, in whole sentences, why the test has neither passed nor failed.
type noVerdict string

// Error implements error.
func (why noVerdict) Error() string { return string(why) }

func (o *Options) check() error {
	if _, err := exec.LookPath(o.Test[0]); err != nil {
		return fmt.Errorf(`%w; after "--" come a program and its arguments, without quotes around the whole command`, err)
	}
	for _, name := range o.Faults {
		if !slices.Contains(Faults, name) {
			return fmt.Errorf("--faults: there is no fault %q; there are %s", name, strings.Join(Faults, ", "))
		}
	}
	switch {
	case o.Jobs < 1 || o.Runs < 1 || o.Times < 1:
		return errors.New("--jobs, --runs and --times must be at least 1")
	case o.Timeout < 0:
		return errors.New("--timeout cannot be negative")
	case o.Save == "":
		return errors.New("--save needs the name of a file")
	case slices.ContainsFunc(o.Services, func(command string) bool { return strings.TrimSpace(command) == "" }):
		return errors.New("--service needs a command, as in --service 'node worker.js'")
	}
	return nil
}
