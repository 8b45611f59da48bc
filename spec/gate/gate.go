// Package gate keeps long tests out of `make test` and `go test ./...`, so that these stay quick. `make gate` runs them.
//
// A long test runs whenever the flag -run selects it. So `go test ./sim -run TestEveryScenarioPasses` runs one, and `go test -run . ./sim`
// runs all tests of a package.
package gate

import "flag"

// notice ends the message of a skipped test. .ci/gate runs the tests that have printed it, and needs no list of them.
const notice = "make gate or -run selects it"

// T is the part of testing.TB that Only uses.
type T interface {
	Helper()
	Skipf(format string, args ...any)
}

// Only skips the test unless -run has selected it. The reason completes "the test ...".
func Only(t T, why string) {
	t.Helper()
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skipf("%s; %s", why, notice)
	}
}
