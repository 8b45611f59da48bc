package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/spf13/cobra"

	"weir/cmd/internal/simulate"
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

// seedsOfPlan is the default of --seeds with --plan.
const seedsOfPlan = 100

// insteadOfFlagWithPlan says what replaces a flag that --plan excludes.
var insteadOfFlagWithPlan = map[string]string{
	"nodes":  "set `servers` in the plan instead",
	"replay": "choose a run of the plan with --seed",
}

// suggestSimFlag refuses all arguments, and names the flag that takes a file or a seed.
func suggestSimFlag(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}

	flag := "--plan"
	if _, err := strconv.ParseUint(args[0], 10, 64); err == nil {
		flag = "--seed"
	} else if filepath.Ext(args[0]) == ".json" {
		flag = "--replay"
	}
	return fmt.Errorf("%q needs a flag, as in `weir sim %s %s`", args[0], flag, args[0])
}

func simCommand() *cobra.Command {
	o := &simulate.Options{}
	var swarm string
	var seed uint64
	c := &cobra.Command{
		Use:   "sim",
		Short: "Simulate servers under seeded faults, and check what their clients saw",
		Long: "Runs one server or a cluster with virtual time, network and disks. A seed determines the clients' operations and the\n" +
			"injected faults, so the same seed always gives the same run. Runs are checked for linearizability, lost messages,\n" +
			"unanswered requests and violations of Raft's rules. Some runs leave out some of these checks, for example after a fault\n" +
			"that destroys more than a cluster can bear.\n\n" +
			"The output ends with a summary and the line \"COUNT passed, COUNT failed\". With --details, the summary also counts the\n" +
			"faults, the tolerated anomalies and the checks that were left out. Each failing seed is printed with the command that replays\n" +
			"it, and the exit code is then 1. The default of 500 seeds takes minutes.\n\n" +
			"With --plan FILE, every seed runs the streams, clients and faults that you describe in a YAML file. The output gives each\n" +
			"client's stalls, errors, duplicates and lost messages. See weir help plans.\n\n" +
			"With --plant NAME the server contains a deliberate bug, to show that the simulator finds it. The output ends with\n" +
			"\"caught by seed S\" and exit code 0, or with \"not caught\" and exit code 1. Most planted bugs are patches of the source,\n" +
			"and need Go and a checkout of Weir.\n\n" +
			"See weir help simulation, weir help scenarios and weir help simulator.",
		Example: "  weir sim --nodes 3 --seeds 20                   # simulate 20 clusters of three servers\n" +
			"  weir sim --nodes 3 --seed 17 --html run.html    # run one seed, and write a page that shows it\n" +
			"  weir sim --plan orders.yaml                     # run your own plan with 100 different timings\n" +
			"  weir sim --plant skips-fsync --shrink           # catch a planted bug, and print a small counterexample",
		Args: suggestSimFlag,
		RunE: func(c *cobra.Command, _ []string) error {
			if swarm != "on" && swarm != "off" {
				return fmt.Errorf("--swarm is on or off, not %q", swarm)
			}
			if o.Plan == "" && c.Flags().Changed("plan") {
				return errors.New("--plan needs the name of a file")
			}
			o.Swarm = swarm == "on"
			o.Program, o.Args = os.Args[0], os.Args[1:]
			if c.Flags().Changed("seed") {
				o.Replay = strconv.FormatUint(seed, 10)
			}
			defer runtime.KeepAlive(tuneForSimulation())
			if o.Plan != "" && !c.Flags().Changed("seeds") {
				o.Seeds = seedsOfPlan
			}
			if o.Replay != "" && (c.Flags().Changed("seeds") || c.Flags().Changed("from")) {
				fmt.Fprintln(os.Stderr, "weir sim: warning: --replay makes a single run, so --seeds and --from are ignored")
			}
			if code := simulate.Main(*o, os.Stdout); code != 0 {
				return exitCode(code)
			}
			return nil
		},
	}
	flags := c.Flags()
	flags.IntVar(&o.Nodes, "nodes", 0, "number of servers (default 1, or as many as the planted bug or the scenario needs)")
	flags.Uint64Var(&o.Seeds, "seeds", 500, "number of seeds to run; with --plan, 100 unless given")
	flags.Uint64Var(&seed, "seed", 0, "run only this seed; the same as --replay SEED")
	flags.Uint64Var(&o.From, "from", 0, "first seed to run")
	flags.IntVar(&o.Procs, "procs", runtime.NumCPU(), "number of parallel runs")
	flags.StringVar(&o.Plant, "plant", "", "run a server with this planted bug (see --list-plants); \"known\" tries every bug until it is caught, \"all\" on all seeds")
	flags.StringVar(&o.Profile, "profile", "", "use this mix of operations and faults in every seed; an unknown name prints the list")
	flags.StringVar(&o.Scenario, "scenario", "", "include this scenario in every seed; see --list-scenarios")
	flags.StringVar(&o.Buggify, "buggify", "", "make the servers take the rare paths at these `sites` often: all, none, or a list with commas; an unknown name prints the list")
	flags.BoolVar(&o.ListScenarios, "list-scenarios", false, "list the scenarios, the seeds that include each, and what each checks; runs nothing")
	flags.StringVar(&swarm, "swarm", "on", "on: half of the seeds use a random subset of the kinds of faults; off: all seeds use predefined profiles")
	flags.BoolVar(&o.Details, "details", false, "count the faults, checks and tolerated anomalies of random runs in the summary; with --seed or --replay, also name the buggify sites")
	flags.BoolVar(&o.Twice, "twice", false, "run every seed twice and compare the hashes")
	flags.BoolVar(&o.Hash, "hash", false, "print SEED HASH for each seed")
	flags.BoolVar(&o.ListPlants, "list-plants", false, "list the planted bugs, one per line")
	flags.StringVar(&o.Plan, "plan", "", "run the streams, clients and faults of this YAML `file`; see weir help plans")
	flags.StringVar(&o.Replay, "replay", "", "run only this seed, or the JSON plan in this file")
	flags.StringVar(&o.WritePlan, "write-plan", "", "write the JSON plan of one run to this `file`, for --replay; the run is chosen as for --trace")
	flags.StringVar(&o.Trace, "trace", "", "write all events of one run to this file as JSON lines: of --seed or --replay, else of the first failing seed, else of the first seed")
	flags.StringVar(&o.HTML, "html", "", "write a page that shows one run to this file; the run is chosen as for --trace")
	flags.StringVar(&o.Save, "save", "", "write the histories of one run to this file, for weir check --history; the run is chosen as for --trace")
	flags.StringVar(&o.Serve, "serve", "", "serve the explorer with its lessons at this address; see weir help simulation")
	flags.Lookup("serve").NoOptDefVal = "127.0.0.1:8090"
	flags.StringVar(&o.Site, "site", "", "write the explorer to this directory, for any web server to publish")
	flags.StringVar(&o.Dir, "dir", "", "directory for the shrunk plan of the first failing seed (default: a temporary directory)")
	flags.BoolVar(&o.Panic, "panic", false, "let a panic of the server end the process with its stack")
	addSearchFlags(c, o)
	c.MarkFlagsMutuallyExclusive("seed", "seeds")
	c.MarkFlagsMutuallyExclusive("seed", "from")
	for _, other := range []string{"nodes", "profile", "scenario", "buggify", "swarm", "replay", "exhaust", "list-scenarios"} {
		c.MarkFlagsMutuallyExclusive("plan", other)
	}
	hideMaintainerFlags(c, "", "hash", "only", "panic", "renew", "site", "states", "swarm", "twice")
	return c
}

// addSearchFlags adds the flags of exhaustive search and shrinking.
func addSearchFlags(c *cobra.Command, o *simulate.Options) {
	flags := c.Flags()
	flags.StringVar(&o.Exhaust, "exhaust", "", "model-check replication in every order of the events of a `scope`: all, or a list such as propose=2,crash")
	flags.IntVar(&o.StatesMax, "states", 50_000_000, "with --exhaust: give up after this many states, of about 100 bytes each")
	flags.BoolVar(&o.Shrink, "shrink", false, "with --seed, --replay or --plant: shrink the failing run and print it; with --plant known: print the size of every shrunk run")
	flags.StringSliceVar(&o.Only, "only", nil, "with --plant known or --list-plants: only the planted bugs that match these `patterns`, such as mqtt-*,apply-twice")
	flags.BoolVar(&o.Renew, "renew", false, "with --plant known: record in the file of each planted bug which checker caught it")
	c.MarkFlagsMutuallyExclusive("exhaust", "replay", "seed", "renew")
	c.MarkFlagsMutuallyExclusive("exhaust", "shrink", "renew")
}
