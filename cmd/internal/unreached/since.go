package main

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"weir/spec/census"
)

// testedPackages have the tests that may stand in for seeds: those of the core trees, and those that run whole servers without a network.
func testedPackages() string {
	return "./" + strings.Join(coreTrees, "/... ./") + "/... ./model/stream ./node/engine ./node/integration"
}

// conditionsAt returns the conditions of a commit.
func conditionsAt(commit string) ([]condition, error) {
	git := exec.Command("git", "archive", "--format=zip", "-0", "--end-of-options", commit, "*.go")
	git.Stderr = os.Stderr
	archive, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", git, err)
	}
	checkout, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, err
	}
	conditions, _, err := survey(checkout)
	if err != nil {
		return nil, fmt.Errorf("in the commit %s: %w", commit, err)
	}
	return conditions, nil
}

var qualifiers = regexp.MustCompile(`\b([A-Za-z_]\w*\.)+`)

// unqualified returns code without what changes when it moves to another type or package: s.log.Len() and l.len() both become len().
func unqualified(code string) string { return strings.ToLower(qualifiers.ReplaceAllString(code, "")) }

// likenesses say what a condition of two commits must have in common to be the same, from the surest evidence to the weakest.
var likenesses = []func(condition) string{
	func(c condition) string { return fmt.Sprintln(c.file, c.function, c.text, c.wholeLine) },
	func(c condition) string { return fmt.Sprintln(c.file, c.function, c.text) },
	func(c condition) string { return unqualified(fmt.Sprintln(c.function, c.text)) },
	func(c condition) string {
		// A mere name, such as ok, says too little to be recognized in another function.
		if token.IsIdentifier(strings.TrimPrefix(c.text, "!")) {
			return unqualified(fmt.Sprintln(treeOf(c.file, countedTrees), c.text, c.wholeLine))
		}
		return unqualified(fmt.Sprintln(treeOf(c.file, countedTrees), c.text))
	},
}

// added returns the current conditions that have no counterpart among the earlier ones. An earlier condition is the counterpart of at
// most one, so a condition that was moved is not new, but a copy is.
func added(earlier, current []condition) []condition {
	for _, likeness := range likenesses {
		earlier, current = unmatched(earlier, current, likeness), unmatched(current, earlier, likeness)
	}
	return current
}

// unmatched returns the conditions that are left after each of the others has taken one that is like it.
func unmatched(conditions, others []condition, likeness func(condition) string) (left []condition) {
	key := func(c condition) string { return fmt.Sprint(likeness(c), c.firesWhen) }
	takers := map[string]int{}
	for _, other := range others {
		takers[key(other)]++
	}
	for _, c := range conditions {
		if k := key(c); takers[k] > 0 {
			takers[k]--
		} else {
			left = append(left, c)
		}
	}
	return left
}

// runTests runs `go test` with the counters, which append to the log. A test that fails is only reported, because counters keep some
// functions from being inlined, and so can fail a test that counts allocations.
func runTests(args []string, log string) error {
	log, err := filepath.Abs(log)
	if err != nil {
		return err
	}
	tests := exec.Command("go", slices.Concat([]string{"test", "-overlay", countingBuild.List(), "-vet=off", "-count=1", "-timeout=1h", "-run=."}, args)...)
	tests.Env = append(os.Environ(), census.LogVariable+"="+log)
	tests.Stdout, tests.Stderr = os.Stderr, os.Stderr
	err = tests.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); failed {
		fmt.Println("Some tests have failed in the counting build. What they fired until then is counted.")
		return nil
	}
	return err
}

// withoutLogged returns the conditions that are not in a log of package census. A missing log has no conditions.
func withoutLogged(conditions []condition, log string) ([]condition, error) {
	records, err := os.ReadFile(log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	logged := map[uint64]bool{}
	for ; len(records) >= 8; records = records[8:] {
		logged[binary.LittleEndian.Uint64(records)] = true
	}
	return slices.DeleteFunc(slices.Clone(conditions), func(c condition) bool { return logged[c.id()] }), nil
}

// reportAdded runs the tests, and lists the added conditions of the core trees that neither they nor the seeds fire. It fails if there
// are any.
func (o *options) reportAdded(fresh []condition) error {
	log := o.testLog
	if log == "" {
		log = filepath.Join(o.out, testLogFile)
		if err := os.WriteFile(log, nil, 0o644); err != nil {
			return err
		}
	}
	fresh = within(fresh, coreTrees...)
	missedBySeeds := unfired(fresh)
	if o.tests != "" && len(missedBySeeds) > 0 {
		fmt.Fprintln(os.Stderr, "running the tests with counters")
		if err := runTests(strings.Fields(o.tests), log); err != nil {
			return err
		}
	}
	missed, err := withoutLogged(missedBySeeds, log)
	if err != nil {
		return err
	}

	list := filepath.Join(o.out, newUnfiredFile)
	if err := writeList(list, missed); err != nil {
		return err
	}
	fmt.Printf("Since %s, storage, replication and delivery have %d new conditions. Seeds fire %d of them, and tests %d more.\n",
		o.since, len(fresh), len(fresh)-len(missedBySeeds), len(missedBySeeds)-len(missed))
	if len(missed) > 0 {
		return fmt.Errorf("%d new conditions fire neither in a seed nor in a test; %s lists them", len(missed), list)
	}
	return nil
}
