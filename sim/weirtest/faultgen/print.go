package faultgen

import (
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// counterexampleFile is a test that keeps a case. Its blanks are the package, further imports, the original test, and the fields of the case.
const counterexampleFile = `package %s

import (
"testing"
%s
"weir/sim/weirtest"
"weir/sim/weirtest/faultgen"
)

// This test runs one case of %s, in virtual time and with the seed that made it fail.
func %[3]sCounterexample(t *testing.T) {
faultgen.Replay(t, %[3]s, faultgen.Case{
%s})
}
`

// keepingAdvice returns a test file that replays a case of the named test, with a line that introduces it.
func keepingAdvice[V any](testName string, earlierChecks int, input V, faults fmt.GoStringer, seed uint64) string {
	code, ok := plainCode(input)
	if !ok {
		return "faultgen: this input cannot be written as Go code; to keep the counterexample, commit the file that rapid has saved below testdata/rapid"
	}

	test, subtest, _ := strings.Cut(testName, "/")
	fields := ""
	if subtest != "" {
		fields += fmt.Sprintf("Subtest: %q,\n", subtest)
	}
	if earlierChecks > 0 {
		fields += fmt.Sprintf("Skip: %d,\n", earlierChecks)
	}
	fields += fmt.Sprintf("Seed: %d,\nInput: %s,\nFaults: %#v,\n", seed, code, faults)
	imports := ""
	if strings.Contains(faults.GoString(), "* time.") {
		imports = "\"time\"\n"
	}

	file := fmt.Appendf(nil, counterexampleFile, packageOf(test), imports, test, fields)
	if formatted, err := format.Source(file); err == nil {
		file = formatted
	}
	return fmt.Sprintf("faultgen: to keep this counterexample, save the following as %s_counterexample_test.go beside the property:\n\n%s",
		strings.ToLower(strings.TrimLeft(strings.TrimPrefix(test, "Test"), "_")), file)
}

// packageOf returns the package that declares a test. go test runs in its directory, which may hold two packages.
func packageOf(test string) string {
	declaration := regexp.MustCompile(`(?m)^func ` + regexp.QuoteMeta(test) + `\(`)
	files, _ := filepath.Glob("*_test.go") // the pattern is valid
	for _, name := range files {
		source, err := os.ReadFile(name)
		if err != nil || !declaration.Match(source) {
			continue
		}
		if file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.PackageClauseOnly); err == nil {
			return file.Name.Name
		}
	}
	return "PACKAGE // write the package of " + test + " here"
}
