package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"weir/node/config/syntax"
)

// The checks in this file refuse values that a shell would expand or pass on whole, but that the grammar takes literally or cuts. Reading
// them as they were meant would change the key or the directory of a server that has run with them.

// shellVariable matches $NAME, ${NAME} or ${NAME:-default} at the start of a text, with the name in capitals.
var shellVariable = regexp.MustCompile(`^\$(?:([A-Z_][A-Z0-9_]*)\b|\{([A-Z_][A-Z0-9_]*)(?::?[-=?+][^}]*)?\})`)

// homeDirectory matches a path that begins with a tilde for the home directory.
var homeDirectory = regexp.MustCompile(`^~($|[/\\])`)

// checkWhole refuses a value that is only the beginning of an environment variable.
func (v value) checkWhole() {
	cut := v.node.Cut
	if cut == nil || v.variable { // a variable is reported where it is used
		return
	}
	part := fmt.Sprintf("the first %d characters", cut.Characters)
	if cut.Characters == 1 {
		part = "the first character"
	}
	cause := ", because punctuation or a space ends a value; if the rest is a comment, remove it"
	if cut.Quoted {
		cause = ", not counting its quotes, because text follows the closing quote; if that text is not meant, remove it"
	}
	stored := v.secretAdvice("the shortened value")
	if isOneOf(v.key, storeDirNames+" dir") {
		stored = fmt.Sprintf(". A server that has run with the shortened value has its data in %q; name that path, or move the data first",
			fmt.Sprint(v.raw))
	}
	v.problem("%q would get only %s of the environment variable %s%s. If the rest belongs to the value, %s%s",
		v.key, part, cut.Name, cause, syntax.QuotingAdvice(cut.Name), stored)
}

// secretAdvice returns a sentence on what still depends on a misread secret, or "" if v is no encryption key, password or token.
func (v value) secretAdvice(misread string) string {
	switch {
	case isOneOf(v.key, keyNames):
		return ". If data has been encrypted with " + misread + ", set the key to exactly that, or give it as prev_key beside a new key"
	case isOneOf(v.key, previousKeyNames):
		return ". If data has been encrypted with " + misread + ", set prev_key to exactly that"
	case isOneOf(v.key, "password pass token"):
		return ". If clients or the other servers of a cluster log in with " + misread + ", keep exactly that until they change too"
	}
	return ""
}

// credential reads a password, a token or a key, which may be empty.
func (v value) credential(dst *string) {
	v.text(dst)
	if !v.node.DoubleQuoted {
		return
	}
	if m := shellVariable.FindStringSubmatch(*dst); m != nil && m[0] == *dst {
		v.problem("%q is the name of a variable in double quotes, so that text itself would be the secret; write $NAME without quotes, "+
			"braces or a default to use the variable. If the text is meant, put it in single quotes%s",
			v.key, v.secretAdvice("the quoted text"))
	}
}

// filePath reads the path of a file.
func (v value) filePath(dst *string) {
	v.text(dst)
	if text := controlCharacterIn(v.key, *dst); text != "" {
		v.problem("%s", text)
	}
}

// directory reads the path of a directory.
func (v value) directory(dst *string) {
	v.text(dst)
	for _, p := range CheckDirectory(v.key, *dst) {
		p.File, p.Line, p.Column = v.file, v.line, v.column
		v.d.problems = append(v.d.problems, p)
	}
}

// CheckDirectory returns a problem if the path that an option or a flag gives has a control character, or begins with something that only
// a shell expands.
func CheckDirectory(option, path string) Problems {
	text := controlCharacterIn(option, path)
	if shellVariable.MatchString(path) || homeDirectory.MatchString(path) {
		text = fmt.Sprintf("%q is %q, but neither ~ nor a variable in a path is expanded; write an absolute path", option, path)
	}
	if text == "" {
		return nil
	}
	return Problems{{Text: text, Directory: path}}
}

// controlCharacterIn returns the text of a problem if a path has a control character, and otherwise "". The text does not show the path,
// because a key or a credential may stand in its place.
func controlCharacterIn(option, path string) string {
	i := strings.IndexFunc(path, unicode.IsControl)
	if i < 0 {
		return ""
	}
	character, _ := utf8.DecodeRuneInString(path[i:])
	return fmt.Sprintf("%q must be a path, but has the control character %q; in double quotes a backslash begins an escape, "+
		"so put a path with backslashes in single quotes", option, character)
}

// Locate adds to each problem with a Directory where that directory lies. The function absolute resolves a relative path.
func (p Problems) Locate(absolute func(path string) string) {
	for i := range p {
		if p[i].Directory == "" {
			continue
		}
		path, remedy := absolute(p[i].Directory), "name that path, or move the data first"
		if strings.ContainsFunc(path, unicode.IsControl) {
			path, remedy = strconv.Quote(path), "move the data first"
		}
		p[i].Text += fmt.Sprintf(". A server that was started with this value in the current working directory has its data in %s; "+
			"%s, because the server starts empty in any other directory", path, remedy)
	}
}
