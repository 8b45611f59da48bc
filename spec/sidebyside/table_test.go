package sidebyside

import (
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// featureList has a line for each feature of JetStream: its name and its cases, separated by " | ". A case is the name of a script
// in testdata, or DIRECTORY.TestName.
//
//go:embed testdata/features.list
var featureList string

const tableHead = `# The features of JetStream and their tests

A case in quotes is a script in testdata that nats-server and Weir must answer alike. The tests of spec/conformance and
spec/sidebyside use nats-server too; those of other packages, mostly about clusters, run on Weir alone.

This file is generated from testdata/features.list: FEATURES=write go test -C spec/sidebyside -run Listed

| feature | cases |
|---|---|
`

// TestFeaturesAreListed checks that each feature has cases of its own, that they exist, and that FEATURES.md is up to date.
func TestFeaturesAreListed(t *testing.T) {
	areas, used := map[string]string{}, map[string]bool{}
	for _, f := range readFeatures(t) {
		areas[f.name] = f.area
	}
	table := tableHead
	for line := range strings.Lines(featureList) {
		feature, list, _ := strings.Cut(strings.TrimSpace(line), " | ")
		var cells []string
		for name := range strings.SplitSeq(list, " | ") {
			switch {
			case name == "not supported":
				cells = append(cells, "**not supported**")
			case used[name]:
				t.Errorf("%s: case %q belongs to another feature", feature, name)
			case areas[name] != "":
				cells = append(cells, fmt.Sprintf("[%s](testdata/%[1]s.txt) %q", areas[name], name))
			case testExists(t, name):
				cells = append(cells, "`"+name+"`")
			default:
				t.Errorf("%s: there is no case %q; correct testdata/features.list", feature, name)
			}
			used[name] = true
		}
		table += fmt.Sprintf("| %s | %s |\n", feature, strings.Join(cells, "<br>"))
	}
	if os.Getenv("FEATURES") == "write" {
		if err := os.WriteFile("FEATURES.md", []byte(table), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if has, err := os.ReadFile("FEATURES.md"); err != nil || string(has) != table {
		t.Errorf("FEATURES.md is not up to date (%v): FEATURES=write go test -C spec/sidebyside -run Listed", err)
	}
}

// testExists reports whether the module has the test DIRECTORY.TestName.
func testExists(t *testing.T, name string) bool {
	dir, function, _ := strings.Cut(name, ".")
	files, err := filepath.Glob(filepath.Join("..", "..", dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(source, []byte("\nfunc "+function+"(")) {
			return true
		}
	}
	return false
}
