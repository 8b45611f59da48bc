// Package gate keeps long tests out of `make test` and `go test ./...`, so that these stay quick. `make gate` runs them.
//
// A long test runs whenever the flag -run selects it. So `go test ./sim -run TestEveryScenarioPasses` runs one, and `go test -run . ./sim`
// runs all tests of a package.
package gate

import "flag"

// notice ends the message of a skipped or shortened test. `make test` counts the skipped tests that have printed it.
const notice = "make gate or -run selects it"

// T is the part of testing.TB that this package uses.
type T interface {
	Helper()
	Logf(format string, args ...any)
	Skipf(format string, args ...any)
}

// Only skips the test unless -run has selected it. The reason completes "the test ...".
func Only(t T, why string) {
	t.Helper()
	if !selected() {
		t.Skipf("%s; %s", why, notice)
	}
}

// Sample returns how many of its random cases a test should try: all of them if -run has selected the test, and otherwise a tenth,
// rounded up. The gate selects every test.
func Sample(t T, cases uint64) uint64 {
	t.Helper()
	if selected() {
		return cases
	}

	sample := (cases + 9) / 10
	t.Logf("tries %d cases, and all %d if %s", sample, cases, notice)
	return sample
}

func selected() bool { return flag.Lookup("test.run").Value.String() != "" }
