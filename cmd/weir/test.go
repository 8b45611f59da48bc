//go:build unix

package main

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"weir/node/admin/terminal"
	"weir/sim/apptest"
)

const testHelp = `Runs your test, in any language, and looks for a fault that makes it fail. The test's exit code judges each run.

Each run gets three new servers in memory. The test finds them in NATS_URL, NATS_WEBSOCKET_URL, MQTT_URL or MQTT_WEBSOCKET_URL, and creates
its own streams. It first runs without faults, which shows what kinds of messages it sends. Each further run has one fault, which is aimed
at one of those messages, or a second fault that is aimed at the recovery from the first:

  lose    the connection breaks, and the message is lost
  crash   the service is killed, and starts again
  hold    the connection stalls, so that a write arrives late

A --service runs beside the test, and starts again whenever it ends. If there are services, only they get faults. Several runs happen at
once, so use --jobs 1 if they share a database or a port.

A failure prints the fault, the timeline around it, and the end of the programs' output. It also saves the fault in a file for --replay.

The exit code is 0 if the test has survived every fault that was tried, and 1 if a fault makes it fail. It is 2 if there is no verdict, as
when the test fails without faults or never connects, or when a replay never meets its message. "weir help test" has the details.`

const testExamples = `  weir test -- npm test
  weir test --service 'node worker.js' -- npm test
  weir test --service 'node worker.js' --replay weir-failure.json -- npm test`

// testCommand runs a user's test under aimed faults.
func testCommand() *cobra.Command {
	o := apptest.Options{Out: terminal.Stdout}
	c := &cobra.Command{
		Use:         "test [flags] -- PROGRAM [ARGUMENT...]",
		Short:       "Run your own test under aimed faults, and explain what makes it fail",
		Long:        testHelp,
		Example:     testExamples,
		Annotations: map[string]string{oneMeansABug: ""},
		RunE: func(c *cobra.Command, test []string) error {
			if len(test) == 0 || c.ArgsLenAtDash() != 0 {
				return errors.New(`put "--" before the test, and quotes around each service: weir test --service 'node worker.js' -- npm test`)
			}
			o.Test = test

			// The programs have process groups of their own, which no signal of the terminal reaches. So this process must live to end them,
			// also when its output is closed.
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
			defer stop()
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

			code, err := apptest.Run(ctx, o)
			if err == nil && code != apptest.Passed {
				return exitCode(code)
			}
			return err
		},
	}
	f := c.Flags()
	f.StringArrayVar(&o.Services, "service", nil, "a shell `command` that runs beside the test and gets the faults; repeat the flag for several")
	f.StringVar(&o.Config, "config", "", "apply the accounts, logins, permissions, mappings and limits of this configuration `file`")
	f.IntVar(&o.Jobs, "jobs", 8, "number of runs at a time")
	f.IntVar(&o.Runs, "runs", 200, "the most runs with faults, without the repeats of a failure")
	f.StringSliceVar(&o.Faults, "faults", apptest.Faults, "the faults to use, separated by commas")
	f.BoolVar(&o.All, "all", false, "go on after a failure, and list the other faults that make the test fail")
	f.DurationVar(&o.Timeout, "timeout", 0, "how long a run may take before it counts as failed (default: derived from the runs without faults)")
	f.StringVar(&o.Save, "save", "weir-failure.json", "write the faults of a failure to this `file`, and the whole timeline beside it")
	f.StringVar(&o.Replay, "replay", "", "run the faults of this `file` in place of a search")
	f.IntVar(&o.Times, "times", 8, "with --replay, the number of runs, of which none may fail")
	return c
}
