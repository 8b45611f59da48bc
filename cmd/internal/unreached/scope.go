package main

import (
	"regexp"
	"slices"
	"strings"
)

// A change to these lists changes what the shares mean, so shares from before and after such a change cannot be compared.

// coreTrees are storage, replication and delivery. A tree is a directory with its subdirectories, and has one row in the table.
var coreTrees = []string{
	"disk/checkpoint", "disk/msgstore", "disk/wal", "node/storage", "node/replica", "node/multiraft",
	"model/consumer", "node/jetstream/internal/delivery", "node/jetstream/internal/forward",
}

// countedTrees are all trees whose conditions are counted. A file belongs to the first tree that contains it.
var countedTrees = slices.Concat(coreTrees, []string{
	"model/meta", "model/mqtt", "model/stream", "node/broker/exports", "node/broker/session", "node/jetstream", "node/mqtt",
})

// The following code is left out, because it only checks or words a message, or because no running server executes it.
var (
	sparedFile     = regexp.MustCompile(`_test\.go|test/|testdata|32bit|audit\.go|enum_string|salvage|natsmqtt|describe|advisories|monitoring`)
	sparedFunction = regexp.MustCompile(`^([Aa]udit|[Dd]escribe|Warning|warn|log[A-Z]|Error$|Stats$|String$|check$)`)
	bookkeeping    = regexp.MustCompile(`^(assert\.|fmt\.|panic\(|([\w.]+\.)?Log\()`)
)

// sparedCondition matches the plain test for an error, whose cause is counted where it arises, and a buggify site.
var sparedCondition = regexp.MustCompile(`^\w*[eE]rr (!=|==) nil$|Failed\(\)|[bB]uggify(\(\))?\.`)

// treeOf returns the first of the trees that contains a file, or "".
func treeOf(file string, trees []string) string {
	for _, tree := range trees {
		if strings.HasPrefix(file, tree+"/") {
			return tree
		}
	}
	return ""
}

func isCounted(file string) bool {
	return strings.HasSuffix(file, ".go") && treeOf(file, countedTrees) != "" && !sparedFile.MatchString(file)
}
