//go:build unix

package main

import (
	"flag"
	"os"
	"slices"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weir/node/embedded/flags"
	"weir/spec/compat"
)

// commandList has the commands and flags that releases have offered.
const commandList = "../../spec/compat/testdata/commands.txt"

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
	describeFlag := func(f *pflag.Flag) {
		facts[path+" --"+f.Name] = f.Value.Type()
		if f.Shorthand != "" {
			facts[path+" -"+f.Shorthand] = "--" + f.Name
		}
	}
	c.LocalFlags().VisitAll(describeFlag)
	c.InheritedFlags().VisitAll(describeFlag)
	for _, sub := range c.Commands() {
		// Hidden commands are those that weir starts itself. The pages of the manual are for people, and may be renamed.
		if sub.Hidden || sub.IsAdditionalHelpTopicCommand() {
			continue
		}
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			describeCommand(facts, path+" "+name, sub)
		}
	}
}

func TestCommandsAndFlagsAreCompatibleWithTheLastRelease(t *testing.T) {
	current := commandLine(rootCommand())
	text, err := os.ReadFile(commandList)
	if err != nil || len(text) == 0 {
		t.Fatalf("no release is recorded in %s: %v", commandList, err)
	}
	recorded := compat.Parse(string(text))
	for _, broken := range compat.Breaks(recorded, current) {
		t.Error(broken)
	}
	if t.Failed() {
		t.Log(compat.Remedy)
	}

	if os.Getenv("RECORD_RELEASE") == "" || t.Failed() {
		return
	}
	list := must(compat.Record(recorded, current, current))(t)
	if err := os.WriteFile(commandList, []byte(list.String()), 0o644); err != nil {
		t.Fatal(err)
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
