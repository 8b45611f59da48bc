package main

import (
	"go/ast"
	"regexp"
	"slices"

	"weir/cmd/internal/overlay"
)

// class says whether a condition is counted apart, because ordinary seeds are not meant to fire it. It follows from the syntax alone.
type class string

const (
	ordinary class = "ordinary"
	// olderVersion is a condition that only asks whether a version has a change of package rules, and fires if it has not.
	olderVersion class = "older-version"
	// malformed is a condition that fires by being true, in the test of a branch that begins with a rejection. A branch that reports
	// ErrCorrupt is no such branch, because the simulator corrupts disks.
	malformed class = "malformed"
)

var (
	versionTest = regexp.MustCompile(`^(!?)[\w.()]+\.(Has|has|speaks)\(([\w.]+, )?rules\.\w+\)$`)
	// rejection matches a statement that fails a fields.Reader, or returns the error of a decoder.
	rejection = regexp.MustCompile(`(?s)^(\w+\.Fail\(\)$|return .*\b(ErrMalformed\b|Malformed\())`)
)

// classify returns the class of a condition. The last ancestor is its parent.
func (s *search) classify(i identity, ancestors []ast.Node) class {
	if match := versionTest.FindStringSubmatch(i.text); match != nil && i.firesWhen == (match[1] == "!") {
		return olderVersion
	}
	if branch := branchOf(ancestors); i.firesWhen && len(branch) > 0 && rejection.MatchString(s.CodeOf(branch[0])) {
		return malformed
	}
	return ordinary
}

// branchOf returns the body of the if or case whose test a condition is, alone or joined with others by && and ||.
func branchOf(ancestors []ast.Node) []ast.Stmt {
	for _, ancestor := range slices.Backward(ancestors) {
		switch n := ancestor.(type) {
		case *ast.IfStmt:
			return n.Body.List
		case *ast.CaseClause:
			return n.Body
		}
		if e, ok := ancestor.(ast.Expr); !ok || !overlay.IsCompound(e) {
			break
		}
	}
	return nil
}
