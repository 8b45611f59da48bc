package config

import (
	"fmt"
	"regexp"
)

// The checks in this file refuse values that a shell would expand or pass on whole, but that the grammar takes literally or cuts. Reading
// them as they were meant would change the key or the directory of a server that has run with them.

// shellVariable matches $NAME or ${NAME} at the start of a text, with the name in capitals.
var shellVariable = regexp.MustCompile(`^\$(?:([A-Z_][A-Z0-9_]*)\b|\{([A-Z_][A-Z0-9_]*)\})`)

// homeDirectory matches a path that begins with a tilde for the home directory.
var homeDirectory = regexp.MustCompile(`^~($|[/\\])`)

// checkWhole refuses a value that is only the beginning of an environment variable.
func (v value) checkWhole() {
	cut := v.node.Cut
	if cut == nil || v.variable { // a variable is reported where it is used
		return
	}
	v.problem(`%q would get only the first %d characters of the environment variable %s, because punctuation or a space ends a value; `+
		`if the rest belongs to the value, put quotes inside the variable, as in %[3]s="'...'", and if it is a comment, remove it. `+
		`If data has been encrypted with the shortened value, set the key to those %[2]d characters instead, or give them as prev_key `+
		`beside a new key`, v.key, cut.Characters, cut.Name)
}

// credential reads a password, a token or a key, which may be empty.
func (v value) credential(dst *string) {
	v.text(dst)
	if !v.node.DoubleQuoted {
		return
	}
	if m := shellVariable.FindStringSubmatch(*dst); m != nil && m[0] == *dst {
		v.problem("%q is the name of a variable in double quotes, so that name itself would be the secret; write $NAME without quotes "+
			"or braces to use the variable. If the text is meant, or data has been encrypted with it, put it in single quotes, "+
			"as the key or as prev_key beside a new key", v.key)
	}
}

// directory reads the path of a directory.
func (v value) directory(dst *string) {
	v.text(dst)
	if shellVariable.MatchString(*dst) || homeDirectory.MatchString(*dst) {
		p := v.report("%q is %q, but neither ~ nor a variable in a path is expanded; write an absolute path", v.key, *dst)
		p.Directory = *dst
		v.d.problems = append(v.d.problems, p)
	}
}

// Locate adds to each problem with a Directory where that directory lies. The function absolute resolves a relative path.
func (p Problems) Locate(absolute func(path string) string) {
	for i := range p {
		if p[i].Directory != "" {
			p[i].Text += fmt.Sprintf(". A server that was started with this line in the current working directory has its data in %s; "+
				"name that path, or move the data first, because the server starts empty in any other directory", absolute(p[i].Directory))
		}
	}
}
