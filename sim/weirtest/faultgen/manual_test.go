package faultgen_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weir/spec/soak"
)

// The manual shows orders_test.go with a bug: the publish lacks its message ID.
const (
	exampleFile = "orders_test.go"
	messageID   = ", jetstream.WithMsgID(order)"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func exampleWithBug(t *testing.T) string {
	return strings.Replace(read(t, exampleFile), messageID, "", 1)
}

func TestManualShowsTheExampleWithItsBugAndTheFix(t *testing.T) {
	manual := read(t, "../../../docs/testing-applications.md")
	want := strings.Replace(exampleWithBug(t), "package faultgen_test", "package orders", 1)
	if !strings.Contains(manual, "```go\n"+want+"```\n") {
		t.Errorf("the manual does not show %s without its message ID", exampleFile)
	}
	if !strings.Contains(manual, "[]byte(order)"+messageID+")") {
		t.Error("the manual does not show the fix")
	}
}

// shrunkExample matches the report of a counterexample that has one order and one fault.
var shrunkExample = regexp.MustCompile(`(?s)draw input: 1\n.*draw faults: weirtest\.Schedule\{\n\s*\{Kind: weirtest\.\w+,[^\n]*\n\s*\}\n` +
	`.*orders sent: 1, messages stored: 2.*the answer to the publish of "order-0" to ORDERS is lost`)

func TestExampleFindsTheMissingMessageIDAndShrinksTheCase(t *testing.T) {
	soak.Only(t, soak.Builds)

	dir := t.TempDir()
	buggy := filepath.Join(dir, exampleFile)
	overlay := filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{exampleFile: buggy}})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{buggy: exampleWithBug(t), overlay: string(replace)} { // order-free: two files
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	// Shrinking ends when no smaller case fails. Its limit is high so that a busy machine reaches the same case.
	out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "^TestEachOrderIsStoredOnce$",
		"-rapid.seed=5", "-rapid.checks=100", "-rapid.shrinktime=8m").CombinedOutput()
	if err == nil || !shrunkExample.Match(out) {
		t.Errorf("want a failure with one order and one fault, got %v:\n%s", err, out)
	}
}
