//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/testbed/nemesis"
	"weir/cmd/internal/servertest/testbed/noisy"
	"weir/cmd/internal/servertest/torture"
)

const tortureHelp = "Starts servers as processes, each in a network namespace of its own (or on loopback with proxies between them),\n" +
	"lets clients of nats.go publish, read, use a bucket, watch it and consume, while servers are killed, paused, cut\n" +
	"off and asked to step down. Some clients stay with one server whatever happens to it, and go on to read, write and\n" +
	"acknowledge there: this exposes a deposed leader that still answers while its successor accepts writes.\n" +
	"Alongside, users and limits change by reload, and hostile clients of another account come and go.\n" +
	"Then everything heals, the streams are read back from every replica, and the history is judged: linearizable,\n" +
	"nothing acknowledged lost, no message id stored twice, nothing delivered again after a confirmed acknowledgement.\n" +
	"The seed draws the schedule of faults; processes, network and disk are real, so equal seeds do not make equal runs.\n" +
	"Faults stop if a server exits unexpectedly. The exit code is 1 if a check fails; then history.jsonl, the\n" +
	"logs of the servers and Porcupine's pictures are in the directory.\n\n" +
	programHelp + "With --hostile there are no faults other than the hostile clients, which try to exhaust the servers. The run compares\n" +
	"the first account's performance with and without them: it must keep half of its throughput, and its p99 latency\n" +
	"may grow at most fivefold. The hostile clients run at a lower priority, because a real attacker uses a separate\n" +
	"machine: the work of making requests is not charged to the servers, but that of answering them is.\n\nFaults:\n  "

// The range and the unit of --link-mbits.
const (
	linkMbitsMin = 0.001
	linkMbitsMax = 10_000
	bytesPerMbit = 125_000.0
)

// tortureCommand runs a real cluster under faults and judges it.
func tortureCommand() *cobra.Command {
	o := torture.Options{Out: os.Stdout}
	binary, hostile := "", false
	var linkMbits float64
	c := &cobra.Command{
		Use:   "torture [-- PROGRAM [ARGUMENT...]]",
		Short: "Run a real cluster under clients and faults, and judge what the clients saw",
		Long:  tortureHelp + strings.Join(nemesis.Kinds(), " "),
		Args:  programArgs,
		RunE: func(c *cobra.Command, program []string) error {
			if valid := linkMbits >= linkMbitsMin && linkMbits <= linkMbitsMax; !valid {
				return fmt.Errorf("--link-mbits takes a bandwidth from %v to %v Mbit/s", linkMbitsMin, linkMbitsMax)
			}
			o.Nemesis.LinkRate = int(linkMbits * bytesPerMbit)
			if slices.Equal(o.Nemesis.Faults, []string{"all"}) {
				o.Nemesis.Faults = nemesis.Kinds()
			}

			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find the program to start: %w", err)
			}
			if binary == "" {
				binary = self
			}
			if !c.Flags().Changed("seed") {
				o.Nemesis.Seed = uint64(time.Now().UnixNano())
			}
			o.Cluster.Command = []string{binary, "serve"}
			o.Nemesis.Attack = []string{self, c.Name(), attackName}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			// A first signal ends the faults early; a second one ends everything at once.
			context.AfterFunc(ctx, stop)
			if len(program) > 0 {
				return withProgram(ctx, o, program)
			}
			if hostile {
				return withHostileClients(ctx, o)
			}
			report, err := torture.Run(ctx, o)
			if err != nil {
				return err
			}
			fmt.Print(report)
			if len(report.Findings) > 0 {
				return exitCode(1)
			}
			return nil
		},
	}
	c.AddCommand(attackCommand())
	f := c.Flags()
	f.BoolVar(&hostile, "hostile", false, "instead of faults, run hostile clients in another account and measure their effect")
	f.IntVar(&o.Cluster.Nodes, "nodes", 3, "number of servers")
	f.DurationVar(&o.Duration, "duration", 10*time.Minute, "how long faults happen")
	f.Uint64Var(&o.Nemesis.Seed, "seed", 0, "seed for faults and client operations (default: from the clock)")
	f.StringVar(&o.Cluster.Dir, "dir", "", "directory for configurations, data, logs and the history, without those of an earlier run (default: a temporary one, removed when nothing is wrong)")
	f.BoolVar(&o.History, "history", false, "write the history also when nothing is wrong")
	f.StringVar(&o.Cluster.Network, "netns", "auto", "network namespaces: on (needs root and the command ip), off (loopback with proxies), or auto")
	f.StringVar(&binary, "binary", "", "program to run as the servers (default: this one)")
	f.IntVar(&o.Cluster.Port, "port", 22000, "first port, without network namespaces") // below the ephemeral range
	f.StringSliceVar(&o.Nemesis.Faults, "faults", nil, "kinds of faults to draw from, separated by commas, or all (default: all but thin-link and hung-disk)")
	f.DurationVar(&o.Nemesis.Quiet, "quiet", 1500*time.Millisecond, "mean time between faults")
	f.DurationVar(&o.Nemesis.Hold, "hold", 3*time.Second, "mean time that a fault lasts")
	f.Float64Var(&linkMbits, "link-mbits", nemesis.DefaultLinkRate/bytesPerMbit, "bandwidth of a route during the fault thin-link, in Mbit/s")
	return c
}

// attackName is the hidden command that runs the hostile clients.
const attackName = "attack"

func attackCommand() *cobra.Command {
	return &cobra.Command{
		Use:    attackName + " SEED ADDRESS...",
		Short:  "Be hostile clients of servers until the standard input ends",
		Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return noisy.Run(rootContext, args, os.Stdin, os.Stdout)
		},
	}
}

// withHostileClients runs servers under hostile clients, and prints what the clients of another account noticed.
func withHostileClients(ctx context.Context, o torture.Options) error {
	report, err := noisy.Compare(ctx, noisy.Options{Cluster: o.Cluster, Duration: o.Duration, Seed: o.Nemesis.Seed, Out: o.Out, Attack: o.Nemesis.Attack})
	if err != nil {
		return err
	}
	fmt.Print(report)
	if len(report.Wrong) > 0 {
		return exitCode(1)
	}
	return nil
}
