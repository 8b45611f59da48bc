package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// The sample is drawn from the code on which the guarantees rest. A change to these lists changes what the score means, so scores from
// before and after such a change cannot be compared.

// mutatedTrees are the state machines, replication, the log, the message store, forwarding and delivery.
var mutatedTrees = []string{
	"disk/msgstore", "disk/wal", "model/consumer", "model/stream",
	"node/jetstream/internal/delivery", "node/jetstream/internal/forward", "node/multiraft", "node/replica",
}

// tourPage has tables that lead a reader through the core files. Those files are mutated too.
const tourPage = "ARCHITECTURE.md"

var tourRow = regexp.MustCompile(`(?m)^\| \[([a-z/]+\.go)\]`)

// The following code is left out, because it only checks, counts, or words a message, or because no running server executes it.
var (
	checkerTrees      = []string{"linearizability/", "sim/"}
	sparedDirectories = []string{"multirafttest", "testdata"}
	sparedFileEndings = []string{
		"_test.go", "32bit.go", "audit.go", "clock/warning.go", "consumer/outcomes.go", "enum_string.go", "salvage.go",
	}

	loggers         = []string{"warn", "logChange", "logClockStep", "logForeign", "logLost", "logSlowness"}
	sparedFunctions = append([]string{"Error", "Stats", "String"}, loggers...)
	sparedPrefixes  = []string{"Audit", "audit", "Describe", "describe", "Warning"}

	bookkeepingStarts = []string{"_ = ", "assert.", "errors.New", "fmt.", "panic(", "s.check()"}
	logCall           = regexp.MustCompile(`^([\w.]+\.)?(Log|` + strings.Join(loggers, "|") + `)\(`)
	counterAccess     = regexp.MustCompile(`^[\w.]*\.(outcomes|stats)\.`)
)

// filesInScope returns the sorted names of the files of a checkout that may get mutants.
func filesInScope(checkout fs.FS) ([]string, error) {
	page, err := fs.ReadFile(checkout, tourPage)
	if err != nil {
		return nil, fmt.Errorf("%w; run this command in the root of a checkout of Weir", err)
	}
	var names []string
	for _, row := range tourRow.FindAllSubmatch(page, -1) {
		if name := string(row[1]); !startsWithAny(name, checkerTrees) {
			names = append(names, name)
		}
	}

	visit := func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains(sparedDirectories, entry.Name()) {
			return fs.SkipDir
		}
		spared := slices.ContainsFunc(sparedFileEndings, func(ending string) bool { return strings.HasSuffix(name, ending) })
		if strings.HasSuffix(name, ".go") && !spared {
			names = append(names, name)
		}
		return nil
	}
	for _, tree := range mutatedTrees {
		if err := fs.WalkDir(checkout, tree, visit); err != nil {
			return nil, err
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func isSparedFunction(name string) bool {
	return slices.Contains(sparedFunctions, name) || startsWithAny(name, sparedPrefixes)
}

// isBookkeeping reports whether a statement or a call only logs, asserts, counts or formats.
func isBookkeeping(code string) bool {
	return startsWithAny(code, bookkeepingStarts) || logCall.MatchString(code) || counterAccess.MatchString(code)
}

func startsWithAny(text string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
