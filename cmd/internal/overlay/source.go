// Package overlay builds the checkout with rewritten copies of some source files, and changes none of the originals. `make mutants` uses
// it to put switches into the server, and `make unreached` to put counters there.
package overlay

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// Span is a range of the bytes of a file.
type Span struct{ From, To int }

// Source is a parsed file.
type Source struct {
	*token.File
	Syntax *ast.File
	Text   string
}

// Parse parses the text of the named file.
func Parse(name, text string) (*Source, error) {
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return &Source{File: files.File(syntax.Pos()), Syntax: syntax, Text: text}, nil
}

// SpanOf returns the place of a node.
func (s *Source) SpanOf(n ast.Node) Span { return Span{s.Offset(n.Pos()), s.Offset(n.End())} }

// CodeOf returns the text of a node.
func (s *Source) CodeOf(n ast.Node) string {
	at := s.SpanOf(n)
	return s.Text[at.From:at.To]
}

// IsCompound reports whether a condition consists of others, which && or || join.
func IsCompound(condition ast.Expr) bool {
	b, ok := ast.Unparen(condition).(*ast.BinaryExpr)
	return ok && (b.Op == token.LAND || b.Op == token.LOR)
}

// Edit puts text around a piece of code. The pieces of two edits may nest, but must not overlap otherwise.
type Edit struct {
	Code          Span
	Before, After string
	// Operator, unless it is empty, becomes a comma, which turns the operands into arguments. Such an edit goes inside another edit of
	// the same code.
	Operator Span
}

// splice replaces a span, which is usually empty, by a text.
type splice struct {
	Span
	text string
	// rank orders the splices at one offset.
	rank int
}

// Rewrite returns the text with the edits, and with the import of a package that they call by the given name. No line moves, so the stack
// of a panic fits the original.
func (s *Source) Rewrite(name, importPath string, edits []Edit) string {
	clauseEnd := s.Offset(s.Syntax.Name.End())
	splices := []splice{{Span: Span{clauseEnd, clauseEnd}, text: fmt.Sprintf("; import %s %q", name, importPath)}}
	for _, e := range edits {
		// The larger of two nested edits opens first and closes last.
		depth := 2 * (len(s.Text) - (e.Code.To - e.Code.From))
		if e.Operator != (Span{}) {
			depth++
			splices = append(splices, splice{Span: e.Operator, text: ","})
		}
		splices = append(splices, splice{Span{e.Code.From, e.Code.From}, e.Before, depth}, splice{Span{e.Code.To, e.Code.To}, e.After, -depth})
	}
	slices.SortFunc(splices, func(a, b splice) int { return cmp.Or(a.From-b.From, a.To-b.To, a.rank-b.rank) })

	var out strings.Builder
	copied := 0
	for _, next := range splices {
		out.WriteString(s.Text[copied:next.From])
		out.WriteString(next.text)
		copied = next.To
	}
	out.WriteString(s.Text[copied:])
	return out.String()
}
