package main

import (
	"cmp"
	"path"
	"slices"
	"time"
)

// After the seeds, two more stages give the survivors to other tests:
//
//  4. Each test runs once without mutants. That shows whether it passes, what it costs, and which mutants would make a difference in it.
//  5. Each survivor runs alone in the cheapest of the tests in which it makes a difference.

// These are processor times.
const (
	testLimit = 10 * time.Second // a test that needs more without a mutant is left out

	// A survivor starts tests of its own package until they have cost ownAllowance. The other packages with mutants share one
	// otherAllowance, and each general suite has one.
	ownAllowance, otherAllowance = 6 * time.Second, 2 * time.Second
)

// test is one test function.
type test struct {
	dir, name string
	run       func(attempt) (testResult, error)
	// baseline is the run without mutants.
	baseline testResult
}

func (t test) String() string { return t.name + " in " + t.dir }

// attempt is one run of a test.
type attempt struct {
	mutant int
	limit  time.Duration // of processor time
	// repeat tells apart the runs that are otherwise equal, so that the journal does not answer for a repetition.
	repeat int
}

const noMutant = -1

// ending says how the process of a test has ended.
type ending string

const (
	passed  ending = "passed"
	failed  ending = "failed"
	stopped ending = "stopped at a limit"
)

type testResult struct {
	Ending ending
	// Detail is the beginning of the output of a test that has failed.
	Detail string
	// Differed lists the mutants that have made a difference, or would have made one.
	Differed []int
	Cost     time.Duration
}

// measureTests runs the tests on the mutants that the seeds have not caught.
func (m *measurement) measureTests(mutants []site, tests []test) error {
	m.tests = tests
	err := m.stage("tests without mutants", len(tests), func(i int) (err error) {
		tests[i].baseline, err = tests[i].run(attempt{mutant: noMutant, limit: testLimit})
		return err
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(tests, func(a, b test) int { return cmp.Compare(a.baseline.Cost, b.baseline.Cost) })

	return m.stage("survivors in tests", len(mutants), func(id int) error {
		if m.fates[id].caught != nil {
			return nil
		}
		for _, t := range testsFor(id, path.Dir(mutants[id].file), tests) {
			if caught, err := m.catches(t, id); caught || err != nil {
				return err
			}
		}
		return nil
	})
}

// testsFor chooses the tests for a mutant in the given directory, and puts those of its own package first. tests are sorted by cost.
func testsFor(id int, dir string, tests []test) []test {
	var own, others []test
	spent := map[string]time.Duration{}
	for _, t := range tests {
		if t.baseline.Ending != passed || !slices.Contains(t.baseline.Differed, id) {
			continue
		}
		chosen, account, allowance := &others, "", otherAllowance
		if t.dir == dir {
			chosen, account, allowance = &own, dir, ownAllowance
		} else if slices.ContainsFunc(generalSuites, func(s suite) bool { return s.dir == t.dir }) {
			account = t.dir
		}
		if spent[account] < allowance {
			spent[account] += t.baseline.Cost
			*chosen = append(*chosen, t)
		}
	}
	return append(own, others...)
}

// catches reports whether a test fails with a mutant, then passes without it, and then fails with it again. A test that uses real time
// can fail by chance on a busy machine.
func (m *measurement) catches(t test, id int) (bool, error) {
	limit := 3*time.Second + 3*t.baseline.Cost
	var last testResult
	for _, step := range []struct {
		attempt
		want ending
	}{
		{attempt{mutant: id, limit: limit}, failed},
		{attempt{mutant: noMutant, limit: limit, repeat: id + 1}, passed},
		{attempt{mutant: id, limit: limit, repeat: 1}, failed},
	} {
		var err error
		if last, err = t.run(step.attempt); err != nil || last.Ending != step.want {
			return false, err
		}
	}

	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.fates[id].failedTest = t.String() + ": " + last.Detail
	return true, nil
}
