package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// suite is a package whose tests run on the survivors of the seeds.
type suite struct {
	dir string
	// pattern selects the tests, and args and env shorten them.
	pattern   string
	args, env []string
}

// generalSuites are the oracle, the crash tests and the stories. They check the code of other packages than their own.
var generalSuites = []suite{
	{dir: "spec/oracle", pattern: "^Test"},
	{dir: "sim/crash", pattern: "^Test(CrashesAndDamage|DamageAlone|DataOfVersion1)", env: []string{"CRASH_WORKLOADS=1"}},
	// With -save, a story that fails is not shrunk.
	{dir: "sim/deployments", pattern: "^TestDeployments$", args: []string{"-rapid.checks=8", "-save=$TMPDIR"}},
}

// suitesFor returns the packages that have mutants, and then the general suites.
func suitesFor(mutants []site) []suite {
	var dirs []string
	for _, m := range mutants {
		dirs = append(dirs, path.Dir(m.file))
	}
	slices.Sort(dirs)
	var suites []suite
	for _, dir := range slices.Compact(dirs) {
		suites = append(suites, suite{dir: dir, pattern: "^Test"})
	}
	return append(suites, generalSuites...)
}

// switchFile returns the name and the text of a test file that lets the environment switch mutants on.
func (s suite) switchFile() (name, text string) {
	return path.Join(s.dir, "mutants_test.go"), fmt.Sprintf("package %s_test\n\nimport _ \"weir/spec/mutant/fromenv\"\n", path.Base(s.dir))
}

// testBinary is a build of a suite with the mutants.
type testBinary struct {
	suite
	program
}

// buildTests compiles a suite with the mutants of p, and lists its tests.
func (p program) buildTests(s suite) ([]test, error) {
	b := testBinary{suite: s, program: p}
	var err error
	if b.path, err = filepath.Abs(filepath.Join(string(mutatedBuild), s.dir+".test")); err != nil {
		return nil, err
	}
	compile := exec.Command("go", "test", "-c", "-vet=off", "-overlay", mutatedBuild.List(), "-o", b.path, "./"+s.dir)
	if output, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", compile, err, output)
	}
	if b.fingerprint, err = fingerprint(b.path); err != nil {
		return nil, err
	}

	list := exec.Command(b.path, "-test.list", s.pattern)
	list.Dir = s.dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", list, err)
	}
	var tests []test
	for name := range strings.FieldsSeq(string(names)) {
		tests = append(tests, test{dir: s.dir, name: name, run: func(a attempt) (testResult, error) {
			key := fmt.Sprint(b.fingerprint, s.args, s.env, name, a)
			return remembered(p.journal, key, func() (testResult, error) { return b.runTest(name, a) })
		}})
	}
	return tests, nil
}

const (
	// standstillAfter ends a test that waits for ever without using the processor. That depends on the machine's load, so it is no failure.
	standstillAfter = 2 * time.Minute
	testMemoryKiB   = 4 << 20
)

var differenceLine = regexp.MustCompile(`mutant (\d+) differs\n`)

// runTest runs one test in a process of its own, whose processor time and memory the shell limits.
func (b testBinary) runTest(name string, a attempt) (testResult, error) {
	scratch, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return testResult{}, err
	}
	defer os.RemoveAll(scratch) // a test that is killed leaves its files behind

	ctx, cancel := context.WithTimeout(context.Background(), standstillAfter)
	defer cancel()
	script := fmt.Sprintf(`ulimit -t %.0f; ulimit -d %d; exec "$0" -test.failfast -test.run '^%s$' %s`,
		a.limit.Seconds(), testMemoryKiB, name, strings.Join(b.args, " "))
	process := exec.CommandContext(ctx, "sh", "-c", script, b.path)
	process.Dir, process.WaitDelay = b.dir, time.Second
	// rapid would save a failing case in the checkout, and replay it in the runs of other mutants.
	process.Env = append(os.Environ(), "GOMAXPROCS=1", "TMPDIR="+scratch, "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	process.Env = append(append(process.Env, b.env...), fmt.Sprint("WEIR_MUTANTS=", b.mutants))
	if a.mutant != noMutant {
		process.Env = append(process.Env, fmt.Sprint("WEIR_MUTANT=", a.mutant))
	}
	output, err := process.CombinedOutput()
	if _, ran := errors.AsType[*exec.ExitError](err); err != nil && !ran {
		return testResult{}, fmt.Errorf("%s: %w", process, err)
	}

	r := testResult{Ending: passed, Cost: processorTime(process)}
	for _, line := range differenceLine.FindAllSubmatch(output, -1) {
		id, _ := strconv.Atoi(string(line[1])) // the pattern admits only digits
		r.Differed = append(r.Differed, id)
	}
	switch {
	case !process.ProcessState.Exited():
		r.Ending = stopped
	case err != nil:
		r.Ending, r.Detail = failed, oneLine(string(bytes.TrimSpace(differenceLine.ReplaceAll(output, nil))))
	}
	return r, nil
}
