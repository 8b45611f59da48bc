package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"

	"weir/cmd/internal/overlay"
)

// change is what a mutant does to its code. Its value is the wording for the report.
type change string

const (
	negate         change = "negate"
	forceTrue      change = "take as true"
	forceFalse     change = "take as false"
	moveBoundary   change = "move the boundary of"
	skipStatement  change = "skip"
	skipAssignment change = "skip the assignment"
)

// site is a place in the source, with the change that a mutant makes there.
type site struct {
	file, function string
	line           int
	change         change
	code           overlay.Span
	// part is the operator of moveBoundary, or the variable of skipAssignment.
	part overlay.Span
	// excerpt is the beginning of the code, on one line.
	excerpt string
}

func (s site) String() string {
	return fmt.Sprintf("%s:%d in %s: %s `%s`", s.file, s.line, s.function, s.change, s.excerpt)
}

// sample draws n sites of a checkout, each with the same probability. It also returns how many sites there are.
func sample(checkout fs.FS, seed uint64, n int) (chosen []site, total int, err error) {
	names, err := filesInScope(checkout)
	if err != nil {
		return nil, 0, err
	}
	random := rand.New(rand.NewPCG(seed, 0))
	heads := func() bool { return random.IntN(2) == 0 }

	var all []site
	for _, name := range names {
		source, err := fs.ReadFile(checkout, name)
		if err != nil {
			return nil, 0, err
		}
		sites, err := findSites(name, string(source), heads)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, sites...)
	}
	if n > len(all) {
		return nil, 0, fmt.Errorf("the source has only %d places for a mutant; ask for fewer than %d", len(all), n)
	}
	random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	return all[:n], len(all), nil
}

// findSites returns the sites of one file. A condition is one site, which is negated if negates says so, and otherwise made constant.
func findSites(name, source string, negates func() bool) ([]site, error) {
	file, err := overlay.Parse(name, source)
	if err != nil {
		return nil, err
	}
	s := &search{Source: file, negates: negates}
	for _, declaration := range file.Syntax.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil && !isSparedFunction(f.Name.Name) {
			s.function = f.Name.Name
			ast.Inspect(f.Body, s.enter)
		}
	}
	return s.found, nil
}

// search is the state of findSites.
type search struct {
	*overlay.Source
	negates  func() bool
	function string
	found    []site
}

func (s *search) add(n ast.Node, c change, part overlay.Span) {
	s.found = append(s.found, site{
		file: s.Name(), function: s.function, line: s.Line(n.Pos()),
		change: c, code: s.SpanOf(n), part: part, excerpt: oneLine(s.CodeOf(n)),
	})
}

// oneLine returns the beginning of a text without its line breaks.
func oneLine(text string) string {
	return fmt.Sprintf("%.120s", strings.Join(strings.Fields(text), " "))
}

// enter adds the sites that belong to a node, and reports whether there can be more inside it.
func (s *search) enter(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR // a constant or a type cannot call a switch
	case *ast.AssignStmt, *ast.CallExpr:
		return !isBookkeeping(s.CodeOf(n))
	case *ast.BlockStmt:
		s.addStatements(n.List)
	case *ast.CaseClause:
		s.addStatements(n.Body)
	case *ast.IfStmt:
		if n.Else == nil && s.onlyKeepsBooks(n.Body.List) {
			return false
		}
		s.addCondition(n.Cond, forceFalse)
	case *ast.SwitchStmt:
		s.addCases(n)
	case *ast.BinaryExpr:
		s.addOperation(n)
	}
	return true
}

func (s *search) onlyKeepsBooks(body []ast.Stmt) bool {
	matters := func(statement ast.Stmt) bool { return !isBookkeeping(s.CodeOf(statement)) }
	return len(body) > 0 && !slices.ContainsFunc(body, matters)
}

// addCases adds the conditions of a switch that stands for a chain of ifs.
func (s *search) addCases(n *ast.SwitchStmt) {
	if n.Tag != nil {
		return
	}
	for _, statement := range n.Body.List {
		if clause := statement.(*ast.CaseClause); len(clause.List) == 1 && !s.onlyKeepsBooks(clause.Body) {
			s.addCondition(clause.List[0], forceFalse)
		}
	}
}

func (s *search) addOperation(n *ast.BinaryExpr) {
	switch n.Op {
	case token.LAND:
		s.addCondition(n.X, forceTrue)
		s.addCondition(n.Y, forceTrue)
	case token.LOR:
		s.addCondition(n.X, forceFalse)
		s.addCondition(n.Y, forceFalse)
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		operator := s.Offset(n.OpPos)
		s.add(n, moveBoundary, overlay.Span{From: operator, To: operator + len(n.Op.String())})
	}
}

// addCondition adds a condition unless it consists of others. omission is the change that has the effect of forgetting the condition.
func (s *search) addCondition(condition ast.Expr, omission change) {
	if overlay.IsCompound(condition) {
		return
	}
	if s.negates() {
		s.add(condition, negate, overlay.Span{})
	} else {
		s.add(condition, omission, overlay.Span{})
	}
}

// addStatements adds the statements of a block that can be left out without a complaint of the compiler.
func (s *search) addStatements(block []ast.Stmt) {
	for _, statement := range block {
		if isBookkeeping(s.CodeOf(statement)) {
			continue
		}
		switch n := statement.(type) {
		case *ast.ExprStmt, *ast.DeferStmt, *ast.IncDecStmt:
			s.add(n, skipStatement, overlay.Span{})
		case *ast.AssignStmt:
			s.addAssignment(n)
		}
	}
}

func (s *search) addAssignment(n *ast.AssignStmt) {
	switch {
	case n.Tok == token.DEFINE:
	case len(n.Lhs) == 1 && !mayHaveSideEffects(n) && !strings.Contains(s.CodeOf(n.Lhs[0]), "\n"):
		s.add(n, skipAssignment, s.SpanOf(n.Lhs[0]))
	default:
		s.add(n, skipStatement, overlay.Span{})
	}
}

// mayHaveSideEffects reports whether an assignment may do more than set its variable.
func mayHaveSideEffects(n *ast.AssignStmt) bool {
	for inner := range ast.Preorder(n) {
		call, isCall := inner.(*ast.CallExpr)
		if !isCall {
			continue
		}
		if name, ok := call.Fun.(*ast.Ident); !ok || !slices.Contains([]string{"len", "max", "min"}, name.Name) {
			return true
		}
	}
	return false
}
