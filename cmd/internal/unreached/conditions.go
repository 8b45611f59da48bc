package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"hash/fnv"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"weir/cmd/internal/overlay"
)

// identity names a condition in a way that survives edits elsewhere in its file.
type identity struct {
	file, function string
	// text is the code, on one line.
	text string
	// firesWhen is false for an operand of &&, and true for any other condition.
	firesWhen bool
	// ordinal counts the conditions that agree in the other fields, from 1.
	ordinal int
}

// id is the number by which a counting build knows the condition.
func (i identity) id() uint64 {
	return hashOf(fmt.Sprintln(i.file, i.function, i.text, i.firesWhen, i.ordinal))
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// condition is the test of an if or of a case in a switch without a tag, or an operand of && or ||. It does not consist of others.
type condition struct {
	identity
	line int
	// wholeLine is the text of that line.
	wholeLine string
	class     class
	// seeds is the number of seeds in which the condition has fired.
	seeds int
}

// survey returns the conditions of a checkout, and by name the text of each of their files for a counting build.
func survey(checkout fs.FS) (all []condition, rewritten map[string]string, err error) {
	names := map[string]bool{}
	for _, tree := range countedTrees {
		err := fs.WalkDir(checkout, tree, func(name string, _ fs.DirEntry, err error) error {
			if isCounted(name) {
				names[name] = true
			}
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}

	rewritten = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		s, err := searchFile(checkout, name)
		if err != nil {
			return nil, nil, err
		}
		if len(s.found) > 0 {
			all = append(all, s.found...)
			rewritten[name] = s.rewrite()
		}
	}
	return all, rewritten, nil
}

// search holds the conditions of one file.
type search struct {
	*overlay.Source
	found  []condition
	places []overlay.Span // of the elements of found

	// function is being searched, and seen counts the conditions so far by their identity without its ordinal.
	function *ast.FuncDecl
	seen     map[identity]int
}

func searchFile(checkout fs.FS, name string) (*search, error) {
	text, err := fs.ReadFile(checkout, name)
	if err != nil {
		return nil, err
	}
	source, err := overlay.Parse(name, string(text))
	if err != nil {
		return nil, err
	}
	s := &search{Source: source, seen: map[identity]int{}}
	for _, declaration := range source.Syntax.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil && !sparedFunction.MatchString(f.Name.Name) {
			s.function = f
			ast.PreorderStack(f.Body, nil, s.enter)
		}
	}
	return s, nil
}

// enter adds a node if it is a condition, and reports whether there can be conditions inside it. The last ancestor is its parent.
func (s *search) enter(node ast.Node, ancestors []ast.Node) bool {
	if e, ok := node.(ast.Expr); ok && !overlay.IsCompound(e) {
		if firesWhen, decides := roleOf(e, ancestors); decides && !sparedCondition.MatchString(s.CodeOf(e)) {
			s.add(e, firesWhen, ancestors)
		}
	}

	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR // a constant or a type cannot call a counter
	case *ast.CallExpr:
		return !bookkeeping.MatchString(s.CodeOf(n))
	case *ast.IfStmt:
		onlyKeepsBooks := n.Else == nil && len(n.Body.List) == 1 && bookkeeping.MatchString(s.CodeOf(n.Body.List[0]))
		return !onlyKeepsBooks
	}
	return true
}

// roleOf reports whether an expression stands in the place of a condition, and with which value it fires there.
func roleOf(e ast.Expr, ancestors []ast.Node) (firesWhen, decides bool) {
	switch parent := ancestors[len(ancestors)-1].(type) {
	case *ast.IfStmt:
		return true, parent.Cond == e
	case *ast.CaseClause:
		owner, ok := ancestors[len(ancestors)-3].(*ast.SwitchStmt) // the block of the cases lies in between
		return true, ok && owner.Tag == nil && len(parent.List) == 1
	case *ast.BinaryExpr:
		return parent.Op == token.LOR, overlay.IsCompound(parent)
	}
	return false, false
}

func (s *search) add(e ast.Expr, firesWhen bool, ancestors []ast.Node) {
	i := identity{file: s.Name(), function: s.function.Name.Name, text: oneLine(s.CodeOf(e)), firesWhen: firesWhen}
	if receiver := s.function.Recv; receiver != nil {
		i.function = strings.TrimPrefix(s.CodeOf(receiver.List[0].Type), "*") + "." + i.function
	}
	s.seen[i]++
	i.ordinal = s.seen[i]

	line := s.Line(e.Pos())
	wholeLine, _, _ := strings.Cut(s.Text[s.Offset(s.LineStart(line)):], "\n")
	s.found = append(s.found, condition{identity: i, line: line, wholeLine: oneLine(wholeLine), class: s.classify(i, ancestors)})
	s.places = append(s.places, s.SpanOf(e))
}

func oneLine(code string) string { return strings.Join(strings.Fields(code), " ") }

// rewrite returns the file with a counter around each condition. The file declares its own counters, so its text depends on no other
// file, and Go's build cache keeps the packages that an edit has not touched. The import's underscore avoids the names that packages declare.
func (s *search) rewrite() string {
	table := fmt.Sprintf("census%x", hashOf(s.Name()))
	var edits []overlay.Edit
	var elements strings.Builder
	for i, c := range s.found {
		wrapper := "And"
		if c.firesWhen {
			wrapper = "Or"
		}
		edits = append(edits, overlay.Edit{Code: s.places[i], Before: fmt.Sprintf("_census.%s(&%s[%d], ", wrapper, table, i), After: ")"})
		fmt.Fprintf(&elements, "\t{ID: %#x},\n", c.id())
	}
	return fmt.Sprintf("%s\nvar %s = [...]_census.Condition{\n%s}\n", s.Rewrite("_census", "weir/spec/census", edits), table, &elements)
}
