//go:build unix

package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weir/node/embedded/flags"
	"weir/spec/compat"
)

const releasesDir = "../../spec/compat/testdata"

// commandLine returns the facts about the commands and flags of root, and about the flags of the server.
func commandLine(root *cobra.Command) compat.Facts {
	facts := compat.Facts{}
	describeCommand(facts, root.Name(), root)
	flags.FlagSet().VisitAll(func(f *flag.Flag) {
		kind := "value"
		if b, ok := f.Value.(interface{ IsBoolFlag() bool }); ok && b.IsBoolFlag() {
			kind = "bool"
		}
		facts["weir serve -"+f.Name] = kind
	})
	return facts
}

func describeCommand(facts compat.Facts, path string, c *cobra.Command) {
	facts[path] = "command"
	// Releases have recorded these two as pages with commands below them. TestEveryReleasedTopicLeadsToItsPage checks their pages.
	if c.IsAdditionalHelpTopicCommand() || path == "weir backup" || path == "weir mqtt" {
		facts[path] = "help topic"
	}
	describeFlag := func(f *pflag.Flag) {
		facts[path+" --"+f.Name] = f.Value.Type()
		if f.Shorthand != "" {
			facts[path+" -"+f.Shorthand] = "--" + f.Name
		}
	}
	c.LocalFlags().VisitAll(describeFlag)
	c.InheritedFlags().VisitAll(describeFlag)
	for _, sub := range c.Commands() {
		// Hidden commands are those that weir starts itself, unless they are hidden for being deprecated.
		if sub.Hidden && sub.Deprecated == "" {
			continue
		}
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			describeCommand(facts, path+" "+name, sub)
		}
	}
}

func TestCommandsAndFlagsAreCompatibleWithEveryRelease(t *testing.T) {
	current := commandLine(rootCommand())
	if release := os.Getenv("RECORD_RELEASE"); release != "" {
		dir := filepath.Join(releasesDir, release)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "commands.txt"), []byte(current.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob(releasesDir + "/*/commands.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is recorded in %s: %v", releasesDir, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, broken := range compat.Breaks(compat.Parse(string(text)), current) {
			t.Errorf("%s: %s", file, broken)
		}
	}
}

func TestARenamedCommandIsCompatibleOnlyWithAnAlias(t *testing.T) {
	recorded := commandLine(rootCommand())
	root := rootCommand()
	inspect, _, err := root.Find([]string{"inspect"})
	if err != nil {
		t.Fatal(err)
	}
	inspect.Use = "dump DIR"
	breaks := compat.Breaks(recorded, commandLine(root))
	if !slices.Contains(breaks, "weir inspect is gone") || !slices.Contains(breaks, "weir inspect --log is gone") {
		t.Errorf("without an alias: %q", breaks)
	}
	inspect.Aliases = []string{"inspect"}
	if breaks := compat.Breaks(recorded, commandLine(root)); len(breaks) > 0 {
		t.Errorf("with an alias: %q", breaks)
	}
}
