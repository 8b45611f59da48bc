//go:build unix

package typecheck_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	phonyTargets = regexp.MustCompile(`(?m)^\.PHONY: (.*)`)
	shellScript  = regexp.MustCompile(`^#!.*\b(ba)?sh\n`)
	// packagePath matches the beginning of an argument such as ./node/host/..., and calledTarget the target of a step of the soak.
	packagePath  = regexp.MustCompile(`[\s"(]\./((cmd|disk|docs|examples|linearizability|model|node|sim|spec|transport)[\w/]*)`)
	calledTarget = regexp.MustCompile(`\bstep make (\w+)`)
)

// expectValidScript checks the syntax of a script, and that the packages exist that it names.
func expectValidScript(t *testing.T, name, text string) {
	t.Helper()
	bash := exec.Command("bash", "-n")
	bash.Stdin = strings.NewReader(text)
	if output, err := bash.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", name, err, output)
	}
	for _, match := range packagePath.FindAllStringSubmatch(text, -1) {
		if _, err := os.Stat(filepath.Join(checkout(t), match[1])); err != nil {
			t.Errorf("%s names ./%s, which does not exist", name, match[1])
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestScriptsAreValid(t *testing.T) {
	for _, pattern := range []string{".ci/*", "cmd/internal/servertest/*", "cmd/internal/servertest/guest/scripts/*", "deploy/*", "deploy/package/*"} {
		names, _ := filepath.Glob(filepath.Join(checkout(t), pattern)) // only a malformed pattern is an error
		scripts := 0
		for _, name := range names {
			// A directory has no text.
			if text, _ := os.ReadFile(name); shellScript.Match(text) {
				scripts++
				expectValidScript(t, name, string(text))
			}
		}
		if scripts == 0 {
			t.Errorf("%s matches no script", pattern)
		}
	}
}

func TestTheCommandsOfEveryTargetAreValid(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("make is not installed")
	}
	root := checkout(t)
	var targets []string
	for name, mention := range map[string]*regexp.Regexp{"Makefile": phonyTargets, "maintainers.mk": phonyTargets, ".ci/soak": calledTarget} {
		matches := mention.FindAllStringSubmatch(readFile(t, filepath.Join(root, name)), -1)
		if len(matches) == 0 {
			t.Errorf("%s names no target", name)
		}
		for _, match := range matches {
			targets = append(targets, strings.Fields(match[1])...)
		}
	}

	// With -n, make only prints the commands. MAKEFLAGS would bring the variables of `make gate`.
	dryRun := exec.Command("make", append([]string{"-n", "-s", "-B"}, targets...)...)
	dryRun.Dir, dryRun.Env, dryRun.Stderr = root, append(os.Environ(), "MAKEFLAGS="), t.Output()
	commands, err := dryRun.Output()
	if err != nil {
		t.Fatalf("%s: %v", dryRun, err)
	}
	expectValidScript(t, "the output of make -n", string(commands))
}
