//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/testbed/nemesis"
	"weir/cmd/internal/servertest/testbed/noisy"
	"weir/cmd/internal/servertest/torture"
)

const tortureHelp = `Starts a cluster of real server processes, and injects faults while clients of nats.go publish, read, consume and watch a bucket.
Servers are killed, paused, partitioned and asked to step down, their data is wiped or corrupted, their users and limits are reloaded, and
hostile clients of another account connect. Some clients stay with one server whatever happens to it, which exposes a deposed leader that
still answers. Each server has a network namespace of its own, or else the servers talk through proxies on loopback.

At the end all faults are healed, the streams are read back from every replica, and the history is checked: it is linearizable, nothing
acknowledged is lost, no message ID is stored twice, and nothing is delivered again after a confirmed ack. Faults stop early if a server
exits unexpectedly. The exit code is 1 if a check fails. The directory then keeps history.jsonl, the logs and Porcupine's pictures.
The exit code is 2 if no fault was injected, or if a history was not decided. Beyond ten minutes, the clients slow down to keep it decidable.

The seed determines the schedule of faults. Processes, network and disk are real, so two runs with one seed still differ.

` + programHelp + `"weir help fault-injection" describes each fault:
  `

const hostileHelp = `With --hostile there are no faults except the hostile clients, which try to exhaust the servers. The run measures an ordinary account with
and without them. That account must keep half of its throughput, and its p99 latency may grow at most fivefold. The hostile clients run at
a lower priority, because a real attacker has a machine of its own, and only the work of answering should count against the servers.`

// The range and the unit of --link-mbits.
const (
	linkMbitsMin = 0.001
	linkMbitsMax = 10_000
	bytesPerMbit = 125_000.0
)

// tortureCommand runs a real cluster under faults and checks its history.
func tortureCommand() *cobra.Command {
	o := torture.Options{Out: os.Stdout}
	binary, save, hostile := "", "", false
	var config string
	var linkMbits float64
	c := &cobra.Command{
		Use:   "torture [-- PROGRAM [ARGUMENT...]]",
		Short: "Inject random faults into a real cluster, and check what its clients saw",
		Long:  tortureHelp + strings.Join(nemesis.Kinds(), " "),
		Args:  programArgs,
		RunE: func(c *cobra.Command, program []string) error {
			if valid := linkMbits >= linkMbitsMin && linkMbits <= linkMbitsMax; !valid {
				return fmt.Errorf("--link-mbits takes a bandwidth from %v to %v Mbit/s", linkMbitsMin, linkMbitsMax)
			}
			o.Nemesis.LinkRate = int(linkMbits * bytesPerMbit)

			faults, warnings, err := nemesis.Select(o.Nemesis.Faults)
			if err != nil {
				return fmt.Errorf("--faults: %w", err)
			}
			for _, warning := range warnings {
				fmt.Fprintln(os.Stderr, "warning: --faults:", warning)
			}
			o.Nemesis.Faults = faults

			if c.Flags().Changed("config") {
				if len(program) == 0 {
					return errors.New("--config needs a program, as in: weir torture --config weir.conf -- ./my-program")
				}
				if err := o.Cluster.UseConfig(config); err != nil {
					return fmt.Errorf("--config: %w", err)
				}
			}

			if save != "" && (hostile || len(program) > 0) {
				return errors.New("--save needs torture's own clients, so it does not work with a program or with --hostile")
			}
			if err := judge.CheckWritable(save); err != nil {
				return fmt.Errorf("--save: %w", err)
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
			if save != "" {
				if err := report.Save(save); err != nil {
					return fmt.Errorf("--save: %w", err)
				}
			}
			if len(report.Findings) > 0 {
				return exitCode(1)
			}
			if len(report.Gaps) > 0 {
				return exitCode(2)
			}
			return nil
		},
	}
	c.AddCommand(attackCommand())
	f := c.Flags()
	f.BoolVar(&hostile, "hostile", false, "instead of faults, run hostile clients in another account and measure their effect")
	f.StringVar(&config, "config", "", "with a program, apply the accounts, logins, permissions, mappings and limits of this configuration `file`")
	f.IntVar(&o.Cluster.Nodes, "nodes", 3, "number of servers")
	f.DurationVar(&o.Duration, "duration", 10*time.Minute, "how long faults happen")
	f.Uint64Var(&o.Nemesis.Seed, "seed", 0, "seed for faults and client operations (default: from the clock)")
	f.StringVar(&o.Cluster.Dir, "dir", "", "directory for data, logs and the history, which no earlier run may have used (default: a temporary one, removed if the run passes)")
	f.BoolVar(&o.History, "history", false, "write the history also when nothing is wrong")
	f.StringVar(&save, "save", "", "write the histories to this `file`, for weir check --history (not with a program)")
	f.Bool("fail-undecided", false, "changes nothing, because torture always demands a full verdict and an answer from every replica")
	f.StringVar(&o.Cluster.Network, "netns", "auto", "network namespaces: on (needs root and the command ip), off (loopback with proxies), or auto")
	f.StringVar(&binary, "binary", "", "program to run as the servers (default: this one)")
	f.IntVar(&o.Cluster.Port, "port", 22000, "first port, without network namespaces") // below the ephemeral range
	f.StringSliceVar(&o.Nemesis.Faults, "faults", nil, "kinds of faults to draw from, separated by commas, or all, or none (default: all but thin-link and hung-disk)")
	f.DurationVar(&o.Nemesis.Quiet, "quiet", 1500*time.Millisecond, "mean time between faults")
	f.DurationVar(&o.Nemesis.Hold, "hold", 3*time.Second, "mean time that a fault lasts")
	f.Float64Var(&linkMbits, "link-mbits", nemesis.DefaultLinkRate/bytesPerMbit, "bandwidth between servers during the fault thin-link, in Mbit/s")
	hideMaintainerFlags(c, hostileHelp, "hostile")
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
	if len(report.Gaps) > 0 {
		return exitCode(2)
	}
	return nil
}
