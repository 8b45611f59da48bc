package main

import (
	"fmt"

	"weir/cmd/internal/overlay"
)

// comparisons names the function of package mutant that stands in for each operator.
var comparisons = map[string]string{"<": "Less", "<=": "AtMost", ">": "Greater", ">=": "AtLeast"}

// rewrite returns the source of a file with a switch around each of its mutants. A mutant's number is its index in mutants, which may
// also hold those of other files.
func rewrite(name, text string, mutants []site) (string, error) {
	source, err := overlay.Parse(name, text)
	if err != nil {
		return "", err
	}
	var edits []overlay.Edit
	for id, m := range mutants {
		if m.file == name {
			edits = append(edits, m.edit(id, text))
		}
	}
	return source.Rewrite("mutant", "weir/spec/mutant", edits), nil
}

// edit returns what puts the site behind the switch with the given number.
func (s site) edit(id int, source string) overlay.Edit {
	part := source[s.part.From:s.part.To]
	e := overlay.Edit{Code: s.code}
	switch s.change {
	case negate:
		e.Before, e.After = fmt.Sprintf("mutant.Negate(%d, ", id), ")"
	case forceTrue:
		e.Before, e.After = fmt.Sprintf("(mutant.On(%d) || mutant.Evaluated(%[1]d, true, ", id), "))"
	case forceFalse:
		e.Before, e.After = fmt.Sprintf("(!mutant.On(%d) && mutant.Evaluated(%[1]d, false, ", id), "))"
	case moveBoundary:
		e.Before, e.After = fmt.Sprintf("mutant.%s(%d, ", comparisons[part], id), ")"
		e.Operator = s.part
	case skipStatement:
		e.Before, e.After = fmt.Sprintf("if !mutant.Skips(%d) { ", id), " }"
	case skipAssignment:
		e.Before = fmt.Sprintf("if !mutant.On(%d) { mutantBefore := %s; ", id, part)
		e.After = fmt.Sprintf("; mutant.Assigned(%d, mutantBefore, %s) }", id, part)
	}
	return e
}
