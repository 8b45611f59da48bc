package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"weir/spec/mutant"
)

// To run every mutant on every seed would take days. So the seeds run in three stages:
//
//  1. The survey runs seeds without mutants, and learns in which of them each mutant would make a difference.
//  2. Each mutant runs alone on a few of those seeds, which catches most of the mutants that can be caught.
//  3. The survivors run in groups on new seeds (groups.go).

const (
	surveyLimit = 30 * time.Second // of processor time for one run
	aloneRounds = 2                // each has one seed of a single server and one of a cluster
)

// clusterSizes are the numbers of servers of the seeds. The cheaper size comes first.
var clusterSizes = []int{1, 3}

// trial is one run of a seed, with the mutants that are on and a limit on its processor time.
type trial struct {
	seed  uint64
	nodes int
	on    []int
	limit time.Duration
}

// result is a trial that has been run, with the processor time that it took.
type result struct {
	trial
	mutant.Outcome
	cost time.Duration
}

func (r result) passed() bool { return r.Class == "" }

// failed reports whether the simulator has objected to the run.
func (r result) failed() bool { return !r.passed() && r.Class != mutant.TooSlow }

// fate is what a measurement has learnt about one mutant.
type fate struct {
	// caught is a seed that has failed with this mutant alone, and passes without it. It is nil for a survivor of the seeds.
	caught *result
	// failedTest describes a test that has caught a survivor of the seeds, and is otherwise empty.
	failedTest string
	// slow is set if the mutant alone has made a run use up its time. It then joins no more groups.
	slow bool
	// reached and differed say whether any run has executed the mutant's code, and whether the mutant made a difference there.
	reached, differed bool
}

// measurement finds out which mutants the seeds catch, and which of the others the tests catch (tests.go).
type measurement struct {
	run      func(trial) (result, error)
	workers  int
	progress io.Writer
	tests    []test

	mutex sync.Mutex // guards the following fields, and progress
	fates []fate
	// surveyed are the runs of the survey that have passed, and broken the runs that have failed without any mutant.
	surveyed, broken []result
}

// measure runs the stages on consecutive seeds, beginning with first.
func (m *measurement) measure(first uint64, surveySeeds, groupSeeds int) error {
	err := m.stage("survey without mutants", surveySeeds, func(i int) error { return m.survey(first+uint64(i), i) })
	if err != nil {
		return err
	}
	slices.SortFunc(m.surveyed, func(a, b result) int { return cmp.Compare(a.seed, b.seed) })
	if err := m.stage("each mutant alone", len(m.fates), m.runAlone); err != nil {
		return err
	}

	g := newGroups(m)
	first += uint64(surveySeeds)
	return m.stage("survivors in groups", groupSeeds, func(i int) error { return g.run(first+uint64(i), clusterSizes[i%len(clusterSizes)]) })
}

// stage carries out the jobs 0 to n-1 on all workers, and reports its progress. It ends early if a job fails.
func (m *measurement) stage(name string, n int, job func(i int) error) error {
	const reports = 20
	var started, done int
	var failure error
	work := func() {
		m.mutex.Lock()
		defer m.mutex.Unlock()
		for started < n && failure == nil {
			i := started
			started++
			m.mutex.Unlock()
			err := job(i)
			m.mutex.Lock()

			failure = errors.Join(failure, err)
			done++
			if done*reports/n > (done-1)*reports/n {
				_, caught := m.score()
				fmt.Fprintf(m.progress, "%s: %d of %d; %d mutants caught\n", name, done, n, caught)
			}
		}
	}

	var workers sync.WaitGroup
	for range m.workers {
		workers.Go(work)
	}
	workers.Wait()
	return failure
}

// score returns the number of mutants that the seeds have caught, and the number that seeds and tests have caught together.
func (m *measurement) score() (bySeeds, inAll int) {
	for _, f := range m.fates {
		if f.caught != nil {
			bySeeds++
		}
		if f.caught != nil || f.failedTest != "" {
			inAll++
		}
	}
	return bySeeds, inAll
}

// try runs a trial, and notes which mutants it has met.
func (m *measurement) try(t trial) (result, error) {
	r, err := m.run(t)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	for id, count := range r.Counts {
		f := &m.fates[id]
		f.reached = f.reached || count.Reached > 0
		f.differed = f.differed || count.Differed > 0
	}
	if len(t.on) == 0 && r.failed() {
		m.broken = append(m.broken, r)
	}
	return r, err
}

// survey runs the seed with the given index in the survey. Four seeds in seven have a cluster, because only clusters reach replication.
func (m *measurement) survey(seed uint64, index int) error {
	nodes := 1
	if index%7 < 4 {
		nodes = 3
	}
	r, err := m.try(trial{seed: seed, nodes: nodes, limit: surveyLimit})
	if err == nil && r.passed() {
		m.mutex.Lock()
		defer m.mutex.Unlock()
		m.surveyed = append(m.surveyed, r)
	}
	return err
}

// runAlone runs one mutant on seeds of the survey until one of them fails.
func (m *measurement) runAlone(id int) error {
	for _, base := range m.promisingSeeds(id) {
		r, err := m.try(trial{seed: base.seed, nodes: base.nodes, on: []int{id}, limit: 3*time.Second + 3*base.cost})
		if err != nil {
			return err
		}
		if r.failed() {
			m.mutex.Lock()
			defer m.mutex.Unlock()
			m.fates[id].caught = &r
			return nil
		}
	}
	return nil
}

// promisingSeeds draws the runs of the survey that a mutant repeats alone. A run is the likelier, the more often the mutant makes a
// difference in it, and the less it costs.
func (m *measurement) promisingSeeds(id int) []result {
	type ticket struct {
		result
		place float64
	}
	queues := map[int][]ticket{}
	for _, r := range m.surveyed {
		if differed := r.Counts[id].Differed; differed > 0 {
			weight := math.Sqrt(float64(differed)) / (r.cost.Seconds() + 0.2)
			random := rand.New(rand.NewPCG(r.seed, uint64(id)))
			queues[r.nodes] = append(queues[r.nodes], ticket{r, random.ExpFloat64() / weight})
		}
	}
	for _, queue := range queues {
		slices.SortFunc(queue, func(a, b ticket) int { return cmp.Compare(a.place, b.place) })
	}

	var drawn []result
	for round := range aloneRounds {
		for _, nodes := range clusterSizes {
			if round < len(queues[nodes]) {
				drawn = append(drawn, queues[nodes][round].result)
			}
		}
	}
	return drawn
}
