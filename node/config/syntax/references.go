package syntax

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

var errNoFile = errors.New("include needs the name of a file")

// usualName matches the names of variables that an error may show. Any other may be a password that lacks its quotes.
var usualName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)

// startOfPath matches what follows the $ in a path such as $HOME/weir.
var startOfPath = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*/`)

// QuotingAdvice says how to have an environment variable read whole. It names both quotes, so that it tells nothing about a secret.
func QuotingAdvice(name string) string {
	return fmt.Sprintf(`put single quotes inside the variable, as in %s="'...'", or double quotes if the value has an apostrophe, `+
		`as in %[1]s="\"...\""`, name)
}

func sortedKeys(block map[string]any) []string { return slices.Sorted(maps.Keys(block)) }

// include reads the name of a file, and puts the entries of that file into the block. The file does not see the variables around it.
func (p *parser) include(block map[string]any, at Position) (err error) {
	p.skip(blanks)
	var name string
	if c := p.peek(); c == '"' || c == '\'' {
		name, err = p.verbatim()
	} else {
		name = p.until(blanks + lineBreaks + ";}'")
		p.accept("'")
	}
	switch {
	case err != nil:
		return &Error{at, err}
	case name == "":
		return &Error{at, errNoFile}
	case p.depth >= NestingMax:
		return &Error{at, errNesting}
	}

	from := at.File
	if p.pinned {
		from = ""
	}
	path, text, err := p.read(inclusion{from, name})
	if err != nil && p.pinned { // the name is a part of an environment variable
		return &Error{at, errors.New("a file that it includes cannot be read")}
	}
	if err != nil && strings.HasPrefix(name, "/") {
		err = fmt.Errorf("%w; the path of an include is relative to the including file, even if it begins with a slash", err)
	}
	if err != nil {
		return &Error{at, fmt.Errorf("cannot include %q: %w", name, err)}
	}
	if slices.Contains(p.files, path) {
		return &Error{at, fmt.Errorf("%s includes itself, directly or through other files", path)}
	}
	cost := includeCost + int64(len(text))
	if err := p.spend(at, cost, cost); err != nil {
		return err
	}
	entries, err := p.file(path, text, p.depth+1)
	for _, key := range sortedKeys(entries) {
		set(block, key, entries[key].(*Value))
	}
	return err
}

// inclusion is the name under which a file includes another.
type inclusion struct{ from, name string }

type includedFile struct{ path, text string }

// read returns the path and the text of an included file.
func (j *job) read(i inclusion) (path, text string, err error) {
	if file, known := j.included[i]; known {
		return file.path, file.text, nil
	}
	if j.host.Include == nil {
		return "", "", fs.ErrNotExist
	}
	if path, text, err = j.host.Include(i.from, i.name); err == nil {
		j.included[i] = includedFile{path, text}
	}
	return path, text, err
}

// resolve gives v the value of a variable: the nearest entry of that name so far, or else the environment variable.
func (p *parser) resolve(v *Value, name string) error {
	for _, scope := range slices.Backward(p.scopes) {
		if entry, ok := scope[name].(*Value); ok {
			entry.Variable = true
			v.copy(entry)
			if p.depth+int(v.height) > NestingMax {
				return &Error{v.Position, errNesting}
			}
			return p.spend(v.Position, v.cost, valueCost)
		}
	}

	text, found := "", false
	if p.host.LookupEnv != nil && !slices.Contains(p.variables, name) {
		text, found = p.host.LookupEnv(name)
	}
	var err error
	switch {
	case found:
		if err = p.environment(v, name, text); err == nil || p.pinned || errors.Is(err, errExpanded) {
			return err
		}
		err = fmt.Errorf("the environment variable %s is read like a value in this file, and %w; to have it taken as it is, %s",
			name, errors.Unwrap(err), QuotingAdvice(name))
	case p.pinned:
		return &Error{v.Position, errors.New("it refers with $ to itself, or to a variable that is not set")}
	case usualName.MatchString(name):
		err = fmt.Errorf("the variable %s is set neither earlier in this file nor in the environment", name)
	case startOfPath.MatchString(name), strings.HasPrefix(name, "{") && strings.HasPrefix(p.rest(), "}/"):
		err = errors.New("a variable cannot be a part of a path; write the absolute path, or put the whole path into one variable. " +
			"A secret that begins with $ needs single quotes")
	default:
		err = errors.New("this variable (not shown) is not set; a reference is a whole value of the form $NAME, and other text that " +
			"begins with $ needs single quotes")
	}
	p.unresolved = append(p.unresolved, &Error{v.Position, err})
	return p.spend(v.Position, environmentCost, environmentCost)
}

func (v *Value) copy(from *Value) {
	v.Data, v.Cut, v.DoubleQuoted, v.height, v.cost = from.Data, from.Cut, from.DoubleQuoted, from.height, from.cost
	v.Millions = from.Millions
}

// environment gives v the first value in the text of an environment variable, and notes whether more follows.
func (p *parser) environment(v *Value, name, text string) error {
	if p.depth >= NestingMax {
		return &Error{v.Position, errNesting}
	}
	cost := environmentCost + int64(len(text))
	if err := p.spend(v.Position, cost, cost); err != nil {
		return err
	}
	p.variables = append(p.variables, name)
	defer func() { p.variables = p.variables[:len(p.variables)-1] }()

	text = strings.TrimLeft(text, blanks+lineBreaks)
	inner := &parser{scanner: scanner{text: text, here: v.Position, pinned: true}, job: p.job, depth: p.depth + 1}
	first, err := inner.value(v.Position, false)
	if err != nil {
		return err
	}
	v.copy(first)

	read := text[:inner.at]
	if !strings.HasPrefix(read, "'") && v.Data != any(read) {
		read = strings.TrimSuffix(read, "'") // it has ended a word, and is not a part of the word
	}
	if strings.TrimSpace(text[len(read):]) != "" {
		if data, isText := v.Data.(string); isText {
			read = data
		}
		v.Cut = &Cut{Name: name, Characters: utf8.RuneCountInString(read), Quoted: text[0] == '\'' || text[0] == '"'}
	}
	return nil
}
