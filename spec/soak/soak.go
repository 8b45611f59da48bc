// Package soak keeps tests out of the gate, whose answer may depend on nothing but the commit, and which every change waits for.
//
// `make soak` runs all tests of every package that imports this one. To run one of them, set WEIR_SOAK=1 for `go test`. The short soak sets
// WEIR_SOAK=short, with which no test is skipped either, but each tries only as many cases as in the gate.
package soak

import "os"

// Reason says why a test cannot be part of the gate.
type Reason string

// The reasons complete "the test ...".
const (
	Elections Reason = "depends on elections or failovers in real time"
	Timing    Reason = "can fail if a process is not scheduled in time"
	Ports     Reason = "picks ports in advance, which another process can take"
	Builds    Reason = "compiles a program"
	Machine   Reason = "needs a tool or a feature that not every machine has"
	Cost      Reason = "takes too long to run for every change"
)

// T is the part of testing.TB that Only uses.
type T interface {
	Helper()
	Skipf(format string, args ...any)
}

// Enabled reports whether the tests of the soak are to run. It is for TestMain, which cannot skip.
func Enabled() bool { return Full() || os.Getenv("WEIR_SOAK") == "short" }

// Full reports whether the tests are to try all of their cases.
func Full() bool { return os.Getenv("WEIR_SOAK") == "1" }

// Only skips the test outside the soak. It has to be called from a test file, or the soak does not find the package.
func Only(t T, why Reason) {
	t.Helper()
	if !Enabled() {
		t.Skipf("%s; make soak or WEIR_SOAK=1 runs it", why)
	}
}

// Cases returns how many random cases a test should try: inSoak in the full soak, and otherwise inGate. Like Only, it has to be called
// from a test file.
func Cases(inGate, inSoak uint64) uint64 {
	if Full() {
		return inSoak
	}
	return inGate
}
