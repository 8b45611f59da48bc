//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/spec/gate"
	"weir/spec/soak"
)

// variesInReadme finds the numbers, and the random part in the names of the streams of a check.
var variesInReadme = regexp.MustCompile(`CHECK_\w+|\d+`)

// expectShownLines runs a command, and expects the lines in their order. Within a line, "..." stands for any text.
func expectShownLines(t *testing.T, command string, lines []string) {
	output, succeeded := openTerminal(t, t.TempDir()).run(command)
	if !succeeded {
		t.Fatalf("%s has failed:\n%s", command, output)
	}
	expectLines(t, command, output, lines)
}

// expectLines is expectShownLines for the output of a command that has run.
func expectLines(t *testing.T, command, output string, lines []string) {
	shape := func(line string) string {
		return strings.Join(strings.Fields(variesInReadme.ReplaceAllString(line, "_")), " ")
	}
	for printed := range strings.Lines(output) {
		if len(lines) == 0 {
			return
		}
		pattern := strings.ReplaceAll(regexp.QuoteMeta(shape(lines[0])), `\.\.\.`, ".*")
		if regexp.MustCompile("^" + pattern + "$").MatchString(shape(printed)) {
			lines = lines[1:]
		}
	}
	if len(lines) > 0 {
		t.Errorf("the README shows %q, but %s prints:\n%s", lines[0], command, output)
	}
}

// The targets of make would compile Weir again, so the test runs what they run, and with less work.
func TestReadmeShowsWhatItsCommandsPrint(t *testing.T) {
	gate.Only(t, "runs simulations and a check")
	root := must(filepath.Abs("../.."))(t)

	for _, shown := range readCommands(t, "../../README.md") {
		if usesNatsTool(shown.command) || strings.HasPrefix(shown.command, "make bin/tools/nats ") {
			continue // make manual builds the tool, and runs TestManualReadmeStoresAMessage
		}
		t.Run(shown.command, func(t *testing.T) {
			switch shown.command {
			case "weir sim --plant skips-fsync --shrink":
				expectShownLines(t, "weir sim --plant skips-fsync --shrink --dir .", shown.output)
			case "weir test --service 'node worker.ts' -- node test.ts":
				expectTypeScriptExample(t, shown.command, shown.output)
			case "make sim":
				expectShownLines(t, "weir sim --nodes 3 --seeds 3", shown.output)
			case "make properties":
				expectPropertiesAreRun(t, root, shown.output)
			case "weir check --server localhost:4222 --duration 5s":
				soak.Only(t, soak.Timing)
				expectShownLines(t, "weir check --duration 2s --server "+startServer(t, t.TempDir()).url, shown.output)
			case "make power-cut":
				soak.Only(t, soak.Machine)
				peer := filepath.Join(root, "bin/tools/nats-server")
				if _, err := os.Stat(peer); err != nil {
					t.Skip("nats-server is not built; run make bin/tools/nats-server")
				}
				script := filepath.Join(root, "cmd/internal/servertest/power-cut")
				expectShownLines(t, fmt.Sprintf(`%q "$(command -v weir)" %q`, script, peer), shown.output)
			default:
				t.Error("nothing checks the output of this command; add it to this test")
			}
		})
	}
}

func usesNatsTool(command string) bool { return strings.HasPrefix(command, "nats ") }

func TestManualReadmeStoresAMessage(t *testing.T) {
	soak.Only(t, soak.Machine)
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("the nats tool is not installed; run make manual")
	}

	url := startServer(t, t.TempDir()).url
	for _, shown := range readCommands(t, "../../README.md") {
		if usesNatsTool(shown.command) {
			expectShownLines(t, shown.command+" --server "+url, shown.output)
		}
	}
}

// expectPropertiesAreRun expects that `make properties` selects the tests whose names end the lines.
func expectPropertiesAreRun(t *testing.T, root string, lines []string) {
	list := exec.Command(filepath.Join(root, ".ci/properties"))
	list.Env = append(os.Environ(), "LIST=1")
	selected := strings.Fields(string(must(list.Output())(t)))
	for _, line := range lines {
		if name := line[strings.LastIndex(line, " ")+1:]; !slices.Contains(selected, name) {
			t.Errorf("the README shows %s, but make properties runs only %v", name, selected)
		}
	}
}
