package main

import (
	"cmp"
	"fmt"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// comparisons names the function of package mutant that stands in for each operator.
var comparisons = map[string]string{"<": "Less", "<=": "AtMost", ">": "Greater", ">=": "AtLeast"}

// splice replaces a span, which is usually empty, by a text.
type splice struct {
	span
	text string
	// rank orders the splices at one offset.
	rank int
}

// rewrite returns the source of a file with a switch around each of its mutants. A mutant's number is its index in mutants, which may
// also hold those of other files. No line moves, so the stack of a panic fits the original source.
func rewrite(name, source string, mutants []site) (string, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.PackageClauseOnly)
	if err != nil {
		return "", err
	}
	clauseEnd := files.Position(file.Name.End()).Offset
	splices := []splice{{span: span{clauseEnd, clauseEnd}, text: `; import "weir/spec/mutant"`}}
	for id, m := range mutants {
		if m.file == name {
			splices = append(splices, m.splices(id, source)...)
		}
	}
	slices.SortFunc(splices, func(a, b splice) int { return cmp.Or(a.from-b.from, a.to-b.to, a.rank-b.rank) })

	var out strings.Builder
	copied := 0
	for _, s := range splices {
		out.WriteString(source[copied:s.from])
		out.WriteString(s.text)
		copied = s.to
	}
	out.WriteString(source[copied:])
	return out.String(), nil
}

// splices returns what puts the site behind the switch with the given number.
func (s site) splices(id int, source string) []splice {
	part := source[s.part.from:s.part.to]
	var before, after string
	switch s.change {
	case negate:
		before, after = fmt.Sprintf("mutant.Negate(%d, ", id), ")"
	case forceTrue:
		before, after = fmt.Sprintf("(mutant.On(%d) || mutant.Evaluated(%[1]d, true, ", id), "))"
	case forceFalse:
		before, after = fmt.Sprintf("(!mutant.On(%d) && mutant.Evaluated(%[1]d, false, ", id), "))"
	case moveBoundary:
		before, after = fmt.Sprintf("mutant.%s(%d, ", comparisons[part], id), ")"
	case skipStatement:
		before, after = fmt.Sprintf("if !mutant.Skips(%d) { ", id), " }"
	case skipAssignment:
		before = fmt.Sprintf("if !mutant.On(%d) { mutantBefore := %s; ", id, part)
		after = fmt.Sprintf("; mutant.Assigned(%d, mutantBefore, %s) }", id, part)
	}

	// Sites nest, so the larger one opens first and closes last. A comparison that is also a condition goes inside the condition's switch.
	size := 2 * (s.code.to - s.code.from)
	var splices []splice
	if s.change == moveBoundary {
		size--
		splices = append(splices, splice{span: s.part, text: ","})
	}
	return append(splices,
		splice{span{s.code.from, s.code.from}, before, 2*len(source) - size},
		splice{span{s.code.to, s.code.to}, after, size - 2*len(source)})
}
