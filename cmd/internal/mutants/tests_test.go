package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestOnlyAFailureThatRepeatsAndNeedsTheMutantIsACatch(t *testing.T) {
	// Each test meets one mutant. Its runs end as listed: without the mutant, with it, without it, and with it.
	endings := [][]ending{
		{passed, failed, passed, failed},
		{passed, failed, passed, passed},
		{passed, failed, failed, failed},
		{failed, failed, passed, failed},
		{passed, stopped, passed, stopped},
	}
	var tests []test
	for id := range endings {
		runs := 0
		tests = append(tests, test{dir: "disk/wal", name: "TestAppend", run: func(attempt) (testResult, error) {
			runs++
			return testResult{Ending: endings[id][runs-1], Detail: "lost", Differed: []int{id}}, nil
		}})
	}
	mutants := slices.Repeat([]site{{file: "disk/wal/log.go"}}, len(tests))
	m := &measurement{workers: 1, progress: io.Discard, fates: make([]fate, len(mutants))}
	if err := m.measureTests(mutants, tests); err != nil {
		t.Fatal(err)
	}

	if bySeeds, inAll := m.score(); bySeeds != 0 || inAll != 1 || m.fates[0].heading() != testedHeading {
		t.Errorf("only mutant 0 should be caught, and by a test: %+v", m.fates)
	}
	var report strings.Builder
	m.report(&report, mutants)
	for _, line := range []string{"by TestAppend in disk/wal: lost\n", "do not count (1):\n       TestAppend in disk/wal: failed"} {
		if !strings.Contains(report.String(), line) {
			t.Errorf("the report lacks %q:\n%s", line, &report)
		}
	}
}

func TestEachKindOfTestHasItsOwnAllowance(t *testing.T) {
	var tests []test
	for range 4 {
		for _, dir := range []string{"disk/msgstore", "node/storage", "sim/crash", "disk/wal"} {
			tests = append(tests, test{dir: dir, baseline: testResult{Ending: passed, Differed: []int{7}, Cost: otherAllowance}})
		}
	}
	var dirs []string
	for _, chosen := range testsFor(7, "disk/wal", tests) {
		dirs = append(dirs, chosen.dir)
	}
	if want := []string{"disk/wal", "disk/wal", "disk/wal", "disk/msgstore", "sim/crash"}; !slices.Equal(dirs, want) {
		t.Errorf("chose tests of %v, want %v", dirs, want)
	}
	if chosen := testsFor(8, "disk/wal", tests); len(chosen) > 0 {
		t.Errorf("chose %v for a mutant that makes no difference in them", chosen)
	}
}

func TestAJournalRepeatsOnlyTheRunThatWasCutShort(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	runs := 0
	start := func() (results []int) {
		j, err := openJournal(name)
		if err != nil {
			t.Fatal(err)
		}
		defer j.file.Close()
		for _, run := range []string{"first", "second"} {
			result, err := remembered(j, run, func() (int, error) { runs++; return runs, nil })
			if err != nil {
				t.Fatal(err)
			}
			results = append(results, result)
		}
		return results
	}

	start()
	text, err := os.ReadFile(name)
	if err == nil {
		err = os.WriteFile(name, text[:len(text)-1], 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got, want := start(), []int{1, 3}; !slices.Equal(got, want) {
			t.Errorf("got the results of runs %v, want %v", got, want)
		}
	}
}
