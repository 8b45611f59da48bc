package main

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"weir/cmd/internal/simulate"
	"weir/cmd/internal/simulate/campaign"
	"weir/node/host/sysinfo"
)

// Runs keep little and produce much garbage, so the heap may grow far between collections. The ballast counts as live but is never
// touched; it keeps the runtime from returning memory to the system after each run and faulting it in again.
const (
	simGCPercent     = 400
	simBallastBytes  = 24 << 20
	simHugePageBytes = 256 << 20
)

// tuneForSimulation configures the runtime, and returns the ballast for the caller to keep alive.
func tuneForSimulation() []byte {
	debug.SetGCPercent(simGCPercent)
	runtime.MemProfileRate = 0 // the profile is unused, and its stack table would grow with the seeds
	ballast := make([]byte, simBallastBytes)
	sysinfo.UseHugePages(simHugePageBytes)
	return ballast
}

func simCommand() *cobra.Command {
	o := &simulate.Options{}
	var swarm string
	c := &cobra.Command{
		Use:   "sim",
		Short: "Simulate servers under faults, from seeds",
		Long: "Runs one server or a cluster in a simulated world, with virtual time, network and disk, under simulated clients and\n" +
			"faults drawn from a seed, and judges what the clients saw. The last line is \"COUNT passed, 0 failed\" and\n" +
			"the exit code 0; or each failing seed is named with the one command that replays it, and the exit code is 1.\n\n" +
			"With --plant NAME the server carries a deliberate fault: the run ends with \"caught by seed S\" and exit code\n" +
			"0 as soon as a seed fails, or with \"not caught\" and exit code 1. Faults that are patches of the source are built\n" +
			"first, which needs Go and a checkout. Each runs in the scenario that it names. --plant known tries every one until it\n" +
			"is caught, and --plant all on all seeds; both begin at --from and print a table.\n\n" +
			"--campaign searches for hours, guided by coverage; --exhaust tries every order of a few events. See weir help fuzzing.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if swarm != "on" && swarm != "off" {
				return fmt.Errorf("--swarm is on or off, not %q", swarm)
			}
			o.Swarm, o.Args = swarm == "on", os.Args[1:]
			defer runtime.KeepAlive(tuneForSimulation())
			if o.Campaign != "" && !c.Flags().Changed("seeds") {
				o.Seeds = 0
			}
			if code := simulate.Main(*o, os.Stdout); code != 0 {
				return exitCode(code)
			}
			return nil
		},
	}
	flags := c.Flags()
	flags.IntVar(&o.Nodes, "nodes", 0, "servers of the cluster (default: 3 for deliberate faults of clusters, else 1)")
	flags.Uint64Var(&o.Seeds, "seeds", 500, "number of seeds")
	flags.Uint64Var(&o.From, "from", 0, "first seed")
	flags.IntVar(&o.Procs, "procs", runtime.NumCPU(), "number of parallel runs")
	flags.StringVar(&o.Plant, "plant", "", "deliberate fault of the server; see --list-plants")
	flags.StringVar(&o.Profile, "profile", "", "let every seed use this tuned profile of operations and faults; a wrong name lists them")
	flags.StringVar(&o.Scenario, "scenario", "", "let every seed draw this scenario; see --list-scenarios")
	flags.BoolVar(&o.ListScenarios, "list-scenarios", false, "list the scenarios and which of the seeds draw each, without running them")
	flags.StringVar(&swarm, "swarm", "on", "on: half of the seeds draw which kinds of faults they use; off: tuned profiles only")
	flags.BoolVar(&o.Twice, "twice", false, "run every seed twice and compare the hashes")
	flags.BoolVar(&o.Hash, "hash", false, "print SEED HASH for each seed")
	flags.BoolVar(&o.ListPlants, "list-plants", false, "list the planted faults, one per line")
	flags.StringVar(&o.Replay, "replay", "", "run one plan again: a file, or a seed")
	flags.StringVar(&o.Trace, "trace", "", "write all events of one run to this file: the replayed one, the first that fails, or the first")
	flags.StringVar(&o.HTML, "html", "", "write a page that shows that run to this file; see weir help explorer")
	flags.StringVar(&o.Serve, "serve", "", "serve the explorer, in which plans can be changed, at this address; see weir help explorer")
	flags.Lookup("serve").NoOptDefVal = "127.0.0.1:8090"
	flags.StringVar(&o.Site, "site", "", "write the explorer to this folder, for any web server to publish")
	flags.StringVar(&o.Dir, "dir", "", "directory for the shrunk plan of the first failing seed (default: a temporary directory)")
	flags.BoolVar(&o.Panic, "panic", false, "let a panic of the server end the process with its stack")
	addSearchFlags(c, o)
	return c
}

// addSearchFlags adds the flags of campaigns, exhaustive search and shrinking, and the hidden command that campaigns start.
func addSearchFlags(c *cobra.Command, o *simulate.Options) {
	flags := c.Flags()
	flags.StringVar(&o.Campaign, "campaign", "", "run or resume a coverage-guided campaign in this `directory`, which gets a report.html")
	flags.DurationVar(&o.Duration, "duration", 0, "with --campaign: stop after this time (default: at Ctrl-C, or after --seeds runs)")
	flags.StringVar(&o.Exhaust, "exhaust", "", "check replication in every order of the events of a `scope`: all, or a list such as propose=2,crash")
	flags.IntVar(&o.StatesMax, "states", 50_000_000, "with --exhaust: give up after this many states, of about 100 bytes each")
	flags.BoolVar(&o.Shrink, "shrink", false, "with --plant: shrink the plan that catches it; with --plant known, print the sizes for all")
	flags.BoolVar(&o.Renew, "renew", false, "with --plant known: write the checker that catches each plant into its file")
	c.MarkFlagsMutuallyExclusive("campaign", "exhaust", "replay", "shrink", "renew")
	c.AddCommand(&cobra.Command{
		Use:    simulate.WorkerCommand,
		Short:  "Run the plans of a campaign from the standard input",
		Hidden: true,
		RunE: func(*cobra.Command, []string) error {
			defer runtime.KeepAlive(tuneForSimulation())
			return campaign.Serve(os.Stdin, os.Stdout)
		},
	})
}
