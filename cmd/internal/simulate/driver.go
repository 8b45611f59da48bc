// Package simulate is the command "weir sim": it spreads seeds over processors and reports what failed.
//
// The runs themselves are pure functions of their plans (package sim); goroutines and files are here. The package
// promises the output that scripts rely on: the last line of a sweep is "COUNT passed, N failed", that of a sweep with a
// planted bug "caught by seed S" or "not caught".
package simulate

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"weir/sim"
	"weir/sim/plan"
	"weir/sim/plants"
	"weir/sim/question"
	"weir/sim/schema"
)

// Options are the flags of the command.
type Options struct {
	// Nodes is the cluster size. The default, 0, means three for planted cluster faults and one otherwise.
	Nodes int
	// Seeds is how many seeds to run, From the first of them.
	Seeds, From uint64
	// Procs is how many run at a time; 0 means one.
	Procs int
	// Profile makes every seed use one profile; "" is all.
	Profile string
	// Scenario makes every seed draw one scenario. ListScenarios prints which of the seeds draw each, and runs none.
	Scenario      string
	ListScenarios bool
	// Buggify chooses the buggify sites of every seed; see plan.Options.
	Buggify string
	// Plant names a planted bug, "" is none; "all" and "known" survey them.
	Plant string
	// Only limits a survey to the plants whose names match one of these patterns of path.Match.
	Only []string
	// ordinary makes planted runs use the same plans as the same seeds without the plant.
	ordinary bool
	// soundPlans and soundWorkloads have passed a control run without a plant: the hashes of plans, and the numbers of crash workloads.
	soundPlans     [][sha256.Size]byte
	soundWorkloads []uint64
	// Args is the command line, for a build that carries planted bugs to repeat.
	Args []string
	// Swarm says whether half of the seeds draw their kinds of faults and operations.
	Swarm bool
	// Replay is a seed or the file of a plan to run alone, with its trace.
	Replay string
	// Plan is a YAML file that takes the place of the generated plans, and question is its content.
	Plan     string
	question *question.Question
	// WritePlan is a file for the JSON plan of the run that Trace shows.
	WritePlan string
	// Trace and HTML are files for one run: its records as lines of JSON, and its timeline. Of a sweep they show the first seed that
	// failed, or else the first.
	Trace, HTML string
	// Save is a file for the histories of the same run.
	Save string
	// Site is a folder that the explorer is written to, Serve an address at which it is served; "" is none. Both show the replayed run, or the
	// lessons without one.
	Site, Serve string
	// Hash prints the hash of every seed, Twice runs every seed twice and compares.
	Hash, Twice bool
	// Details prints all counts of the summary.
	Details bool
	// Program is the name by which the user has started Weir, such as "bin/weir"; "" means "weir".
	Program string
	// ListPlants prints the planted bugs, a name and what it does a line.
	ListPlants bool
	// Shrink also shrinks the plans that catch planted bugs, and a replay that fails.
	Shrink bool
	// Renew writes the checkers that catch the plants of a survey into their files.
	Renew bool
	// Exhaust is the scope of an exhaustive search, or "all"; "" is no search. StatesMax bounds it.
	Exhaust   string
	StatesMax int
	// Panic lets a panic of the node end the process with its stack.
	Panic bool
	// Dir is where a failing plan and its pictures are written; "" means a directory for temporary files.
	Dir string
}

// shrinkRuns bounds the runs that making a failing plan smaller may take.
const shrinkRuns = 600

// progressEvery is how often a sweep says how far it is.
const progressEvery = 5 * time.Second

// Main runs the command and returns its exit code.
func Main(o Options, stdout io.Writer) int {
	if err := o.checkOnly(); err != nil {
		fmt.Fprintf(stdout, "weir sim: %v\n", err)
		return 2
	}
	if o.ListPlants {
		listPlants(&o, stdout)
		return 0
	}
	if o.writesRun() && (o.Exhaust != "" || o.surveys()) {
		fmt.Fprintln(stdout, "weir sim: --write-plan, --save, --html and --trace show a single run, so they are ignored here; use them with --seed or --replay")
		o.HTML, o.Trace, o.Save, o.WritePlan = "", "", "", ""
	}
	if o.Plan != "" && !o.loadQuestion(stdout) {
		return notRun(o.Plan)
	}
	if o.Plant != "" {
		return planted(&o, stdout)
	}
	return simulate(&o, stdout)
}

// simulate runs seeds, or one of them.
func simulate(o *Options, stdout io.Writer) int {
	if o.Nodes == 0 {
		o.Nodes = 1
	}
	if o.explores() && o.Replay == "" {
		if err := publish(o, nil, stdout); err != nil {
			fmt.Fprintf(stdout, "weir sim: %v\n", err)
			return 2
		}
		return 0
	}
	switch {
	case o.Nodes < 0 || o.Nodes > schema.NodesMax:
		fmt.Fprintf(stdout, "weir sim: --nodes must be between 1 and %d, not %d\n", schema.NodesMax, o.Nodes)
		return 2
	case o.Profile != "" && !slices.Contains(schema.Profiles(o.Nodes), o.Profile):
		fmt.Fprintf(stdout, "weir sim: there is no profile %q for --nodes %d; the profiles are %s\n", o.Profile, o.Nodes,
			strings.Join(schema.Profiles(o.Nodes), ", "))
		if slices.Contains(schema.Profiles(3), o.Profile) {
			fmt.Fprintf(stdout, "weir sim: %s is a profile for clusters; use it with --nodes 3\n", o.Profile)
		}
		return 2
	}
	if err := cmp.Or(checkBuggify(o.Buggify), checkScenario(o)); err != nil {
		fmt.Fprintf(stdout, "weir sim: %v\n", err)
		return 2
	}

	switch {
	case o.ListScenarios:
		listScenarios(o, stdout)
		return 0
	case o.Exhaust != "":
		return searchScopes(o, stdout)
	case o.Replay != "":
		return replay(o, stdout)
	default:
		return sweep(o, stdout)
	}
}

// outcome is the result of one seed.
type outcome struct {
	seed   uint64
	result *sim.Result
	// differs says that a second run of the seed had another hash.
	differs bool
	// took is the real time of one run.
	took time.Duration
	// counts is the summary of this run alone.
	counts *summary
	// answer is nil unless the seed has run a question.
	answer *question.Answer
}

func (r *outcome) failed() bool { return r.differs || r.result.Class() != "" }

// generate is how the options make plans of seeds.
func (o *Options) generate() plan.Options {
	return plan.Options{
		Plant: o.Plant, Ordinary: o.ordinary, Swarm: o.Swarm, Nodes: max(o.Nodes, 1), Profile: o.Profile, Scenario: o.Scenario,
		Buggify: o.Buggify,
	}
}

// planOf returns the plan of a seed.
func (o *Options) planOf(seed uint64) *plan.Plan {
	if o.question == nil {
		return plan.Generate(seed, o.generate())
	}
	p := o.question.Plan(seed)
	p.Plant = o.Plant
	return p
}

// runSeed runs one seed.
func runSeed(o *Options, seed uint64) outcome {
	out := outcome{seed: seed}
	p := o.planOf(seed)
	began := time.Now()
	out.result = sim.Run(p, sim.Options{Crash: o.Panic})
	out.took = time.Since(began)
	if o.Twice {
		second := sim.Run(o.planOf(seed), sim.Options{Crash: o.Panic})
		out.differs = second.Hash != out.result.Hash
	}
	out.counts, out.answer = summarize(out.result), answerOf(out.result)
	if out.differs {
		out.counts.failed = 1
	}
	out.result.Seen = nil // A sweep keeps verdicts, not observations.
	return out
}

// spread runs the seeds on several goroutines and gives their outcomes to each in the order of the seeds; each returns
// false to stop.
func spread(o *Options, each func(outcome) bool) {
	var (
		mu      sync.Mutex
		next    uint64
		stopped bool
		done    sync.WaitGroup
	)
	results := make(chan outcome)
	for range max(o.Procs, 1) {
		done.Go(func() {
			for {
				mu.Lock()
				i := next
				next++
				end := stopped || i >= o.Seeds
				mu.Unlock()
				if end {
					return
				}
				results <- runSeed(o, o.From+i)
			}
		})
	}
	go func() {
		done.Wait()
		close(results)
	}()
	waiting := map[uint64]outcome{}
	turn := o.From
	for out := range results {
		waiting[out.seed] = out
		for {
			due, ok := waiting[turn]
			if !ok {
				break
			}
			delete(waiting, turn)
			turn++
			mu.Lock()
			skip := stopped
			mu.Unlock()
			if !skip && !each(due) {
				mu.Lock()
				stopped = true
				mu.Unlock()
			}
		}
	}
}

// sweep runs many seeds.
func sweep(o *Options, stdout io.Writer) int {
	var passed, failed, events uint64
	var busy time.Duration
	total := newSummary()
	var measured answers
	var first *outcome
	caught := false
	began, said := time.Now(), time.Now()
	spread(o, func(out outcome) bool {
		events += out.result.Events
		busy += out.took
		total.add(out.counts)
		if o.question != nil {
			measured.add(out.seed, out.answer)
		}
		if o.Hash {
			fmt.Fprintf(stdout, "%d %016x\n", out.seed, out.result.Hash)
		}
		if !out.failed() {
			passed++
		} else {
			failed++
			// A violation matters more than a missed expectation.
			if first == nil || first.missed() && !out.missed() {
				first = &out
			}
			if o.Plant != "" {
				caught = true
				if p, found := plants.Find(o.Plant); found {
					fmt.Fprintf(stdout, "planted bug: a server that %s\n", p.What)
				}
				fmt.Fprintf(stdout, "seed %d: %s\nreplay: %s\n", out.seed, describe(&out), command(o, out.seed))
				return false
			}
			// The seeds of a question mostly fail alike, and its table has the worst.
			repeats := o.question != nil && first != &out && (out.missed() || out.result.Class() == first.result.Class())
			if !repeats {
				fmt.Fprintf(stdout, "seed %d failed: %s; replay: %s\n", out.seed, describe(&out), command(o, out.seed))
				printBuggify(stdout, out.result.Plan)
			}
		}
		if done := passed + failed; done < o.Seeds && time.Since(said) >= progressEvery {
			said = time.Now()
			fmt.Fprintln(stdout, progressLine(done, failed, o.Seeds, time.Since(began)))
		}
		return true
	})
	if err := writeShown(o, first, stdout); err != nil {
		fmt.Fprintf(stdout, "weir sim: %v\n", err)
		return 2
	}
	if o.Plant != "" {
		if caught && o.Shrink {
			keep(o, first, stdout)
		}
		if caught {
			fmt.Fprintf(stdout, "caught by seed %d\n", first.seed)
			return 0
		}
		fmt.Fprintln(stdout, "not caught")
		return 1
	}
	if first != nil && first.missed() {
		printMiss(stdout, first)
	} else if first != nil && first.result.Class() != "" {
		keep(o, first, stdout)
	}
	if o.question != nil {
		measured.print(stdout, o.question, total)
		return conclude(int(passed), int(failed), stdout)
	}
	total.print(stdout, o, o.Nodes)
	if o.Details {
		fmt.Fprintf(stdout, "%d events in %s, %.0f virtual seconds per second of one core\n",
			events, time.Since(began).Round(time.Millisecond), total.virtual.Seconds()/max(busy, 1).Seconds())
	}
	printWayToBrowser(stdout, o, shownSeed(o, first))
	fmt.Fprintf(stdout, "%d passed, %d failed\n", passed, failed)
	if failed > 0 {
		return 1
	}
	return 0
}

func describe(out *outcome) string {
	if out.result.Class() == "" {
		return "nondeterminism: two runs have different hashes"
	}
	f := &out.result.Findings[0]
	if out.answer != nil {
		return f.Class + ": " + f.Detail + promiseNote(out.result.Plan, f.Class) // the time is not that of the question's clock
	}
	at := foundAt(out.result, 0)
	return fmt.Sprintf("%s at %d.%03ds: %s", f.Class, at/1_000_000_000, at/1_000_000%1000, f.Detail+promiseNote(out.result.Plan, f.Class))
}

// foundAt returns the virtual time of a run's finding in nanoseconds. A finding without a time is about the final state.
func foundAt(r *sim.Result, finding int) int64 { return cmp.Or(r.Findings[finding].At, r.VirtualNanos) }

// command is the one command that replays a seed.
func command(o *Options, seed uint64) string {
	text := fmt.Sprintf("weir sim --replay %d", seed)
	if o.Plan != "" {
		text = fmt.Sprintf("weir sim --plan %s --seed %d", shellWord(o.Plan), seed)
	}
	if o.Plant != "" {
		text += " --plant " + o.Plant
	}
	if o.Nodes > 1 {
		text += fmt.Sprintf(" --nodes %d", o.Nodes)
	}
	if o.Profile != "" {
		text += " --profile " + o.Profile
	}
	if o.Scenario != "" {
		text += " --scenario " + o.Scenario
	}
	if o.Buggify != "" {
		text += " --buggify " + o.Buggify
	}
	if !o.Swarm {
		text += " --swarm off"
	}
	return text
}
