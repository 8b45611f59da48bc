//go:build unix

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/bench"
	"weir/cmd/internal/servertest/volume"
	"weir/node/admin/terminal"
)

// benchFlags are the flags of `weir bench`.
type benchFlags struct {
	peer   string
	json   string
	binary string
	quick  bool
	bench.Options
}

// rounds is how often each work is measured by default. Single rounds vary by a fifth with how the machine places the processes.
const rounds = 7

const benchHelp = `Compare Weir with nats-server on your own disk, for example:

  weir bench --defaults-only --only publish-async,consume                        # two workloads on one server
  weir bench --defaults-only --only publish-async --replicas 3 --sync-delay 2ms  # three servers with slow disks
  weir bench --only 'load-*' --processors 3                                      # 100 streams at saturation
  sudo weir bench --defaults-only --only window-500-4k --volume-latency 2ms --volume-bandwidth 125 --volume-iops 3000

The command starts Weir and the reference server (nats-server, built from its Go module) in turn on fresh
directories, drives both with the same client code, and prints a table with ratios. A ratio above 1
means that Weir is better. After a round that is discarded, each round measures all servers in random
order, and yields its own ratios. The table has the medians of the rounds, followed by the lowest and
the highest round. Long workloads get one round unless --rounds is given. If the range of a ratio
includes 1, the rounds disagree about which server is better; to see how noisy your machine is, give
--peer the same binary. In --json, paired_default has the ratios of the table, whereas ratio_default
is the ratio of the two medians. The columns for syncs and for the lock include the warm-up.

The workloads load-* saturate a server with 100 streams and 50 or 100 connections. Their clients use
raw sockets, because nats.go would be the limit. Both servers stay up, and each round is divided into
four short turns, during which the other server is paused unless it is a cluster. A turn lasts until
all of its requests are answered. With --processors, the clients get the processors that the servers
do not have, or share them all if none is left. That flag needs the program taskset.

In a measurement of one second, a server that does not sync may never write to the disk. The
workloads sustained-4k and sustained-64k therefore run longer, but do not wait for unsynced data.

--sync-delay slows only the syncs. To emulate a cloud volume, use any of the flags that begin with
--volume. Each server, including the reference server, then gets a new volume of its own with ext4,
which is removed after the measurement. The limits cover reads and writes together. An operation has
at most 256 KiB, operations overlap, and an idle volume saves up its limits for at most 40 ms. A server
that does not sync can exceed the limits until the page cache is full. The rows written-per-byte count
all that reaches a volume, including the journal of ext4 and the writes that were not synced yet.
Volumes need root, Linux 5.8 with FUSE and loop devices, and mkfs.ext4. Their data is kept in --dir,
which must be faster than the volumes; /dev/shm is best if the data fits into memory. The emulation
takes some processor time, and adds a fraction of a millisecond to the latency.

The column "always" is the reference server with sync_interval: always, and "lazy" is Weir with
unsafe_ack_before_sync: "2m", which is how the reference server syncs by default: both pairs give equal guarantees.
The workloads are listed below the flags.`

// printBenchHelp puts the flags before the long list of workloads.
func printBenchHelp(c *cobra.Command, _ []string) {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "%s\n\n%s", cmp.Or(c.Long, c.Short), c.UsageString())
	if c.Hidden {
		return // a subcommand inherits this function
	}

	single := bench.Works(1)
	fmt.Fprintf(out, "\nWorkloads:\n  %s\n", strings.Join(single, "\n  "))

	var shared []string
	fmt.Fprint(out, "\nWorkloads with --replicas 3, on three servers:\n")
	for _, line := range bench.Works(bench.ReplicasOfClusters) {
		if slices.Contains(single, line) {
			shared = append(shared, strings.Fields(line)[0])
		} else {
			fmt.Fprintf(out, "  %s\n", line)
		}
	}

	const namesPerLine = 5
	fmt.Fprint(out, "\nThese workloads of the first list also run with --replicas 3:\n")
	for names := range slices.Chunk(shared, namesPerLine) {
		fmt.Fprintf(out, "  %s\n", strings.Join(names, "  "))
	}
}

func benchCommand() *cobra.Command { return new(benchFlags).command() }

func (f *benchFlags) command() *cobra.Command {
	c := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark Weir against nats-server",
		Long:  benchHelp,
		Args:  cobra.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return f.run() },
	}
	c.Flags().IntVar(&f.Replicas, "replicas", 1, "servers, and replicas of each stream: 1 or 3")
	c.Flags().IntVar(&f.Processors, "processors", 0, "run the servers on so many processors, and the clients on the others (Linux only; default: all share all)")
	c.Flags().IntVar(&f.Port, "port", 0, "first port to use (default: any free ones)")
	c.Flags().IntVar(&f.Streams, "streams", 2_000, "streams of the row about many streams")
	c.Flags().IntVar(&f.Missed, "missed", 1_000_000, "messages that the follower of the catch-up row misses")
	c.Flags().StringVar(&f.peer, "peer", "reference", "server to compare with: reference, none, or the path of a nats-server or of another Weir")
	c.Flags().StringVar(&f.json, "json", "", "also write the rows to this file as a JSON array")
	c.Flags().StringVar(&f.binary, "weir", "", "measure this binary of Weir (default: the one that runs)")
	c.Flags().StringSliceVar(&f.Only, "only", nil, "workloads to run, separated by commas; * stands for any text (default: all)")
	c.Flags().StringVar(&f.Dir, "dir", "", "directory on the disk to measure (default: the system's temporary directory)")
	c.Flags().DurationVar(&f.SyncDelay, "sync-delay", 0, "add this to each fsync of all servers: 2ms, for example (Linux only)")
	c.Flags().DurationVar(&f.Volume.Latency, "volume-latency", 0, "emulate volumes on which each read and write takes this long: 2ms, for example")
	c.Flags().IntVar(&f.Volume.Bandwidth, "volume-bandwidth", 0, "emulate volumes that allow so many MB a second: 125, for example")
	c.Flags().IntVar(&f.Volume.IOPS, "volume-iops", 0, "emulate volumes that allow so many operations a second: 3000, for example")
	c.Flags().BoolVar(&f.TLS, "tls", false, "use TLS for clients and routes; leaves out memory-limit, load-* and the workloads of MQTT")
	c.Flags().IntVar(&f.Rounds, "rounds", 0, fmt.Sprintf("rounds for each workload and server (default: %d)", rounds))
	c.Flags().BoolVar(&f.DefaultsOnly, "defaults-only", false, "leave out the columns \"always\" and \"lazy\", which take most of the time")
	c.Flags().DurationVar(&f.Span, "span", time.Second, "length of one measurement")
	c.Flags().IntVar(&f.Stored, "stored", 1_000_000, "messages of the restart row; the sizes of the rows about memory, disk, replay and workers follow it")
	c.Flags().BoolVar(&f.quick, "quick", false, "one short round and a tenth of the stored messages: shows that all workloads run, not how fast")
	c.Flags().StringVar(&f.Profile, "profile", "", "write profiles of Weir to profiles/WORK: cpu, mem, heap, allocs, block, mutex, goroutine, trace")
	c.SetHelpFunc(printBenchHelp)
	c.AddCommand(fleetCommand(), floorCommand(), volumeCommand())
	return c
}

// fleetName is the hidden command that runs the clients of a fleet.
const fleetName = "fleet"

func fleetCommand() *cobra.Command {
	return &cobra.Command{
		Use:    fleetName + " PLAN",
		Short:  "Run many clients at once, and print how long they took",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return bench.RunFleet(rootContext, args[0], os.Stdout)
		},
	}
}

// floorName is the hidden command that runs the bare server of the latency rows.
const floorName = "floor"

func floorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    floorName + " DIR",
		Short:  "Write, sync and send back what one client sends",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return bench.RunFloor(args[0], os.Stdout) },
	}
}

// volumeName is the hidden command that serves an emulated volume.
const volumeName = "volume"

func volumeCommand() *cobra.Command {
	return &cobra.Command{
		Use:    volumeName + " DIR",
		Short:  "Serve the emulated volume that the parent process mounts",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return volume.Serve(args[0]) },
	}
}

func (f *benchFlags) run() error {
	if f.Replicas != 1 && f.Replicas != bench.ReplicasOfClusters {
		return fmt.Errorf("--replicas %d is not supported: it is 1 or %d", f.Replicas, bench.ReplicasOfClusters)
	}
	f.RepeatLong = f.Rounds != 0
	f.Rounds = cmp.Or(f.Rounds, rounds)
	if f.quick {
		f.Rounds, f.Span, f.Stored, f.Streams, f.Missed = 1, f.Span/4, f.Stored/10, f.Streams/10, f.Missed/10
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	f.Binary = cmp.Or(f.binary, self)
	f.Fleet = []string{self, "bench", fleetName} // the binary of --weir may be too old to have this command
	f.Floor = []string{self, "bench", floorName}
	f.VolumeCommand = []string{self, "bench", volumeName}
	f.Peer = f.peer != "none"
	if f.Peer && f.peer != "reference" {
		f.PeerBinary = f.peer
	}
	f.Progress = terminal.Stderr
	ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
	defer stop()
	rows, err := bench.Run(ctx, f.Options)
	if len(rows) == 0 {
		return err
	}
	err = errors.Join(err, bench.WriteTable(terminal.Stdout, rows))
	if f.json == "" {
		return err
	}
	text, encodeErr := json.MarshalIndent(rows, "", "  ")
	if encodeErr != nil {
		return errors.Join(err, encodeErr)
	}
	return errors.Join(err, os.WriteFile(f.json, slices.Concat(text, []byte("\n")), 0o644))
}
