//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/bench"
	"weir/cmd/internal/servertest/drill"
)

func drillCommand() *cobra.Command {
	o := drill.Options{Out: os.Stderr}
	c := &cobra.Command{
		Use:   "drill restart|kill|stop",
		Short: "Repeat one kind of outage under load, and measure the effect on clients",
		Long: "Starts servers on free ports, repeats one kind of outage under client load, and reports the outcome of every request.\n" +
			"Then it reads every acknowledged message back, and checks the history as weir check does.\n\n" +
			"  restart  rolling restart of three servers with SIGTERM: no request fails or goes unanswered\n" +
			"  kill     the leader of a stream is killed: publishes wait for the next one, and none is refused\n" +
			"  stop     SIGTERM to a server with an overloaded disk: it exits in time and keeps all acknowledged messages\n\n" +
			"The exit code is 1 if anything is wrong, or took longer than promised, and 2 if a history was not decided.\n" +
			"See \"weir help fault-injection\".",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) (err error) {
			run := drill.Drills[args[0]]
			if run == nil {
				return fmt.Errorf("there is no drill %q; there are %s", args[0], strings.Join(slices.Sorted(maps.Keys(drill.Drills)), ", "))
			}
			if o.Binary == "" {
				if o.Binary, err = os.Executable(); err != nil {
					return err
				}
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return printDrill(run(ctx, o))
		},
	}
	c.Flags().StringVar(&o.Binary, "server", "", "server binary, Weir or nats-server (default: this one)")
	c.Flags().IntVar(&o.Rounds, "rounds", 10, "number of rounds")
	c.Flags().IntVar(&o.Clients, "clients", 32, "number of clients")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	c.AddCommand(leafDrillCommand(), upgradeDrillCommand(), wipeDrillCommand(), foundDrillCommand(), mqttDrillCommand(), appsDrillCommand())
	c.AddCommand(catchUpDrillCommand(), machinesDrillCommand())
	return c
}

func upgradeDrillCommand() *cobra.Command {
	o := drill.UpgradeOptions{Options: drill.Options{Out: os.Stdout}}
	c := &cobra.Command{
		Use:   "upgrade --previous BINARY",
		Short: "Upgrade servers of the previous release under load, and roll back",
		Long: "Starts one server of the previous release, and later a cluster of three. It replaces each server three times: by this binary\n" +
			"pinned to the old cluster version, by the previous release again, and by this binary without the pin. The exit code is 1 if a\n" +
			"request fails, a message is lost, or a publish waits a second longer than in a rolling restart without an upgrade.\n" +
			"If both releases have the same cluster version, no pin is used.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Previous == "" {
				return errors.New("--previous has to name a binary of the previous release; \"make upgrade\" builds one")
			}
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return printDrill(drill.Upgrade(ctx, o))
		},
	}
	c.Flags().StringVar(&o.Previous, "previous", "", "binary of the previous release")
	c.Flags().IntVar(&o.Clients, "clients", 8, "number of clients")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

func wipeDrillCommand() *cobra.Command {
	o := drill.WipeOptions{Options: drill.Options{Out: os.Stdout}}
	var operators []bool
	c := &cobra.Command{
		Use:   "wipe",
		Short: "Wipe three servers in turn under load, trusting only /healthz",
		Long: "Fills a stream on three servers. In each round it stops each server in turn, deletes its data, starts it, and continues as soon as\n" +
			"its /healthz is ok. The drill runs twice: without an operator JWT, and with one, where it deletes the resolver's directory too.\n" +
			"The exit code is 1 if an acknowledged message is lost. The disk needs about five times the size of the stream.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			dir := o.Dir
			for _, o.Operator = range operators {
				fmt.Println("with an operator:", o.Operator)
				if dir != "" {
					o.Dir = filepath.Join(dir, fmt.Sprint("operator-", o.Operator))
				}
				if err := printDrill(drill.Wipe(ctx, o)); err != nil {
					return err
				}
			}
			return nil
		},
	}
	c.Flags().IntVar(&o.Megabytes, "megabytes", 1024, "size of the stream before the first round")
	c.Flags().IntVar(&o.Rounds, "rounds", 5, "how often each server is wiped")
	c.Flags().IntVar(&o.Clients, "clients", 8, "number of clients")
	c.Flags().BoolSliceVar(&operators, "operator", []bool{false, true}, "for each run, whether it has an operator")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

func machinesDrillCommand() *cobra.Command {
	o := drill.Options{Out: os.Stdout}
	c := &cobra.Command{
		Use:   "machines",
		Short: "Kill whole machines of nine servers on three under load",
		Long: "Starts nine servers whose tags assign them to three machines, and kills all servers of each machine in turn. It does so again\n" +
			"during a rebalance onto three added servers, and after replacing a server. The exit code is 1 if a stream or the catalog does not\n" +
			"answer while a machine is down, or if an acknowledged message is lost. See \"weir help clusters\".",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return printDrill(drill.Machines(ctx, o))
		},
	}
	c.Flags().IntVar(&o.Rounds, "rounds", 2, "how often each machine is killed in each of the three stages")
	c.Flags().IntVar(&o.Clients, "clients", 8, "number of clients")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

func catchUpDrillCommand() *cobra.Command {
	o := drill.CatchUpOptions{Options: drill.Options{Out: os.Stdout}}
	var kinds []string
	c := &cobra.Command{
		Use:   "catchup",
		Short: "Restart three servers in turn under load, and measure what each fetches",
		Long: "Fills a stream on three servers until their files differ. In each round, each server in turn misses 20 MiB of messages, and has to\n" +
			"become healthy while the writes continue. Even rounds use SIGKILL. The exit code is 1 if a server receives 40 MiB or more besides\n" +
			"the stream's state and the new messages, if replicas differ, or if an acknowledged message is lost.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Megabytes < 1 {
				return errors.New("--megabytes has to be at least 1")
			}
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()

			dir := o.Dir
			for _, o.Kind = range kinds {
				fmt.Println("stream:", o.Kind)
				if dir != "" {
					o.Dir = filepath.Join(dir, o.Kind)
				}
				if err := printDrill(drill.CatchUp(ctx, o)); err != nil {
					return err
				}
			}
			return nil
		},
	}
	c.Flags().StringSliceVar(&kinds, "streams", drill.StreamKinds, "for each run, the kind of its stream")
	c.Flags().IntVar(&o.Megabytes, "megabytes", 1024, "size of the stream on the disk")
	c.Flags().Float64Var(&o.Volumes, "volumes", 0, "as root on Linux: give each server a tmpfs of so many times that size")
	c.Flags().StringVar(&o.Previous, "previous", "", "binary of the previous release, to begin with an upgrade")
	c.Flags().IntVar(&o.Rounds, "rounds", 2, "how often each server is restarted")
	c.Flags().IntVar(&o.Clients, "clients", 2, "number of clients of other streams")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

func foundDrillCommand() *cobra.Command {
	o := drill.FoundOptions{Options: drill.Options{Out: os.Stdout}}
	c := &cobra.Command{
		Use:   "found",
		Short: "Bootstrap new clusters from partial route lists, with random pauses",
		Long: "Bootstraps a cluster of three new servers again and again. Each server has one route: to the next server in a ring, to a single\n" +
			"seed server, or to a DNS name that has the addresses of all three, which needs Linux and unshare. The exit code is 1 unless the\n" +
			"servers form one cluster every time.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return printDrill(drill.Found(ctx, o))
		},
	}
	c.Flags().StringSliceVar(&o.Shapes, "routes", []string{drill.Ring, drill.Seed, drill.SharedName}, "shapes of the route lists")
	c.Flags().IntVar(&o.Rounds, "rounds", 100, "clusters to bootstrap from each shape")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

func leafDrillCommand() *cobra.Command {
	o, speed := drill.LeafOptions{Options: drill.Options{Out: os.Stdout}}, false
	c := &cobra.Command{
		Use:   "leaf",
		Short: "Cut the link between a hub and a leaf node under load",
		Long: "Runs a hub and a spoke in all four pairs of Weir and nats-server, with publishers, services, buckets, mirrors and sources\n" +
			"across the link, and cuts the link repeatedly. The exit code is 1 if anything acknowledged is lost or anything arrives twice.\n\n" +
			"With --speed it measures core traffic across the link instead. The exit code is 1 if the nats-server pair is faster.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			if o.Reference, err = peerBinary(ctx, o.Reference); err != nil {
				return err
			}
			if speed {
				return printDrill(drill.LeafSpeed(ctx, o))
			}
			return printDrill(drill.Leaf(ctx, o))
		},
	}
	c.Flags().StringVar(&o.Reference, "peer", "reference", "the other server: reference, none, or the path of a nats-server")
	c.Flags().DurationVar(&o.Duration, "duration", 10*time.Minute, "how long the load runs")
	c.Flags().IntVar(&o.Cuts, "cuts", 50, "how often the link is cut")
	c.Flags().IntVar(&o.Nodes, "nodes", 1, "servers on each side of the link")
	c.Flags().BoolVar(&speed, "speed", false, "measure throughput instead of cutting the link")
	c.Flags().IntVar(&o.Rounds, "rounds", 5, "rounds of --speed")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}

// peerBinary returns the binary that a value of --peer stands for, or "" for none.
func peerBinary(ctx context.Context, peer string) (string, error) {
	switch peer {
	case "none":
		return "", nil
	case "reference":
		binary, err := bench.BuildPeer(ctx, os.Stderr)
		if err != nil {
			return "", fmt.Errorf("build the reference server: %w", err)
		}
		return binary, nil
	}
	return peer, nil
}

// printDrill prints the outcome of a drill and returns the error of its command.
func printDrill(report *drill.Report, err error) error {
	if report != nil {
		fmt.Print(report)
	}
	switch {
	case err != nil:
		return err
	case !report.OK():
		return exitCode(1)
	case len(report.Gaps) > 0:
		return exitCode(2)
	}
	return nil
}
