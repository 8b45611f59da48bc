package syntax

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// NestingMax bounds how deeply blocks, lists, included files and environment variables lie within each other.
	NestingMax = 100
	// ExpandedBytesMax bounds a configuration in which every variable and include is written out. A few lines that each refer twice to the
	// one before would otherwise take for ever.
	ExpandedBytesMax int64 = 2 << 30

	// ParsedBytesMax bounds the part of that which takes the parser's own time and memory: the values that it creates, and the text of
	// includes and environment variables, which it reads anew for each reference. It allows 4 million values, or 60,000 includes.
	ParsedBytesMax int64 = 256 << 20

	// Besides their text, a value, an environment variable and an included file count this much towards both bounds.
	valueCost       = 64
	environmentCost = 512
	includeCost     = 4 << 10
)

var (
	errNesting  = fmt.Errorf("blocks, lists, includes and variables may be nested at most %d deep", NestingMax)
	errExpanded = fmt.Errorf("this configuration is too large: with its variables and includes written out, it may need %d GiB, of which "+
		"%d MiB may be new values and included text; look for variables or includes that each refer to another more than once",
		ExpandedBytesMax>>30, ParsedBytesMax>>20)
	errZeroByte = errors.New("this is not text, because it has a zero byte; save the file as UTF-8, or as UTF-16 with a byte order mark")
	errNoKey    = errors.New("a key is missing here; a key that begins with punctuation needs quotes")
	errNoValue  = errors.New("this key has no value; text with a comma, a semicolon or a space needs quotes")
	errNoItem   = errors.New("an item of the list is missing before this comma")
	errUnclosed = errors.New("this block or list is never closed")
	errOddSpace = errors.New("a non-breaking or other unusual space would become a part of this value; replace it with an ordinary " +
		"space, or put the value in quotes if the space is meant")
	errGoesOn = errors.New("the line goes on after a value; separate values with a comma or a line break, put a space between a key " +
		"and its {, and put text with spaces or punctuation in quotes")
)

// Host supplies what a configuration refers to. A nil function finds nothing.
type Host struct {
	// Include returns the path and the decoded text of the file that the file from includes under the given name.
	Include func(from, name string) (path, text string, err error)
	// LookupEnv returns an environment variable, and whether it is set.
	LookupEnv func(name string) (string, bool)
}

// Parse returns the entries of a configuration, which are of type *Value. The error joins an *Error for each variable that cannot be
// resolved, and one for the first mistake in the grammar.
func Parse(file, text string, host Host) (map[string]any, error) {
	job := &job{host: host, included: map[inclusion]includedFile{}}
	tree, err := job.file(file, text, 0)
	if err = errors.Join(append(job.unresolved, err)...); err != nil {
		return nil, err
	}
	return tree, nil
}

// job is what the parsers of one configuration share.
type job struct {
	host Host
	// files and variables are being read, the outermost first.
	files, variables []string
	// spent counts towards ExpandedBytesMax, and parsed towards ParsedBytesMax.
	spent, parsed int64
	// included has the files that have been read, so that a repeated include costs no disk access.
	included   map[inclusion]includedFile
	unresolved []error
}

// parser reads one file or environment variable.
type parser struct {
	scanner
	*job
	// scopes are the open blocks of this text, the outermost first.
	scopes []map[string]any
	depth  int
}

func (p *parser) fail(err error) error { return &Error{p.position(), err} }

// spend accounts for something that the configuration gains. parsed is the part of its cost that counts towards ParsedBytesMax too.
func (j *job) spend(at Position, cost, parsed int64) error {
	j.spent += cost
	j.parsed += parsed
	if j.spent > ExpandedBytesMax || j.parsed > ParsedBytesMax {
		return &Error{at, errExpanded}
	}
	return nil
}

// file reads the entries of a file, which may stand in braces, as in JSON.
func (j *job) file(name, text string, depth int) (map[string]any, error) {
	j.files = append(j.files, name)
	defer func() { j.files = j.files[:len(j.files)-1] }()
	top := map[string]any{}
	p := &parser{scanner: scanner{text: text, here: Position{File: name, Line: 1}}, job: j, scopes: []map[string]any{top}, depth: depth}
	if i := strings.IndexByte(text, end); i >= 0 {
		p.at = i
		return nil, p.fail(errZeroByte)
	}

	for braces := 0; ; {
		p.skipSpaceAndComments()
		switch c := p.peek(); {
		case c == end, c == '}' && strings.TrimLeftFunc(p.rest()[1:], unicode.IsSpace) == "": // nats-server tolerates a last brace
			return top, nil
		case p.accept("{"):
			if braces++; braces > NestingMax {
				return nil, p.fail(errNesting)
			}
			continue
		case braces > 0 && p.accept("}"):
			if braces--; braces > 0 {
				p.skip(blanks + lineBreaks)
				p.accept(",;")
			}
			continue
		}
		if err := p.entry(top, true); err != nil {
			return nil, err
		}
		if braces == 0 {
			if p.skip(blanks); p.accept("}") { // outside braces, it ends a value as a semicolon does
				continue
			}
		}
		if err := p.separator(",;", '}'); err != nil {
			return nil, err
		}
	}
}

// separator reads what follows a value. It leaves the closing bracket.
func (p *parser) separator(separators string, closing byte) error {
	p.skip(blanks)
	p.skipComment()
	if p.accept(separators) || p.accept(lineBreaks) || p.peek() == closing || p.peek() == end {
		return nil
	}
	return p.fail(errGoesOn)
}

// entry reads a key with its value, or an include, into a block.
func (p *parser) entry(block map[string]any, top bool) error {
	at := p.position()
	var key string
	switch c := p.peek(); {
	case c == ':', c == '=', c == '/', c == ']' && !top:
		return p.fail(errNoKey)
	case c == '"', c == '\'':
		var err error
		if key, err = p.verbatim(); err != nil {
			return p.fail(err)
		}
		if c == '"' {
			key = resolveUnicode(key)
		}
		at.Column++
	default:
		key = p.rest()
		if i := strings.IndexFunc(key, func(r rune) bool { return r == ':' || r == '=' || unicode.IsSpace(r) }); i >= 0 {
			key = key[:i]
		}
		p.at += len(key)
		if next := p.peek(); next != ':' && next != '=' && strings.ToLower(key) == "include" {
			return p.include(block, at)
		}
	}

	p.skipSpace()
	assigned := p.accept(":=")
	if top {
		p.skip(blanks)
	} else {
		p.skipSpace()
	}
	if c := p.peek(); c == '\n' || c == '\r' || c == end && !assigned || !top && (c == ',' || c == '}') {
		return &Error{at, errNoValue}
	}
	if c, _ := utf8.DecodeRuneInString(p.rest()); unicode.IsSpace(c) { // outside blocks, nats-server keeps it in the value
		return p.fail(errOddSpace)
	}
	v, err := p.value(at, false)
	if err != nil {
		return err
	}
	v.cost += int64(len(key))
	set(block, key, v)
	return nil
}

// set puts a value into a block, and keeps the history of its key.
func set(block map[string]any, key string, v *Value) {
	if earlier, ok := block[key].(*Value); ok {
		v.Replaced = append(append(earlier.Replaced, earlier), v.Replaced...)
		earlier.Replaced = nil
	}
	block[key] = v
}

// value reads the value at the cursor, and gives it the position at.
func (p *parser) value(at Position, inList bool) (v *Value, err error) {
	v = &Value{Position: at, cost: valueCost}
	start := p.at
	switch p.peek() {
	case '{', '[':
		return v, p.container(v)
	case '\'':
		v.Data, err = p.verbatim()
	case '(':
		v.Data, err = p.parenthesized()
	case '"':
		p.at++
		v.DoubleQuoted = true
		if v.Data, err = p.escaped(`"\`); err == nil && !p.accept(`"`) {
			err = errOpenQuote
		}
	default:
		var name *string
		if v.Data, name, err = p.unquoted(inList); name != nil {
			return v, p.resolve(v, *name)
		}
		_, isNumber := v.Data.(int64)
		v.Millions = isNumber && strings.ContainsAny(p.text[p.at-1:p.at], "mM")
	}
	if err != nil {
		return nil, &Error{at, err}
	}
	v.cost += int64(p.at - start)
	return v, p.spend(at, v.cost, valueCost)
}

// unquoted reads a value without quotes. It returns either its data, or the name of the variable that it refers to.
func (p *parser) unquoted(inList bool) (data any, variable *string, err error) {
	start := p.at
	if c, _ := utf8.DecodeRuneInString(p.rest()); c == '-' || unicode.IsDigit(c) {
		if data, err = p.number(inList); data != nil || err != nil {
			return data, nil, err
		}
		// For nats-server, the character after leading digits is plain text, even a quote or a backslash.
		p.skipFunc(unicode.IsDigit)
		if next := p.peek(); p.at > start && next != end && strings.IndexByte(numberEnds, next) < 0 {
			p.at++
		}
	}
	prefix := p.text[start:p.at]
	word, err := p.escaped(wordEnds + `'\`)
	if err != nil {
		return nil, nil, err
	}
	word = prefix + word
	if hasEscapes := len(word) != p.at-start; p.accept("'") || hasEscapes {
		return word, nil, nil
	}
	switch strings.ToLower(word) {
	case "true", "yes", "on":
		return true, nil, nil
	case "false", "no", "off":
		return false, nil, nil
	}
	const bcrypt = "$2a$"
	if strings.HasPrefix(word, "$") && !strings.HasPrefix(word, bcrypt) {
		return nil, new(word[1:]), nil
	}
	return word, nil, nil
}

// container reads a block or a list into v.
func (p *parser) container(v *Value) (err error) {
	opened := p.position()
	if p.depth++; p.depth > NestingMax {
		return p.fail(errNesting)
	}
	if p.accept("[") {
		v.Data, err = p.list(v, opened)
	} else {
		p.at++
		v.Data, err = p.block(v, opened)
	}
	if err != nil {
		return err
	}
	p.depth--
	v.height++
	return p.spend(opened, valueCost, valueCost)
}

// contain accounts for an element of v.
func (v *Value) contain(element *Value) {
	v.cost += element.cost
	v.height = max(v.height, element.height)
}

func (p *parser) list(v *Value, opened Position) ([]any, error) {
	list := []any{}
	for p.skipSpaceAndComments(); !p.accept("]"); p.skipSpaceAndComments() {
		switch p.peek() {
		case end:
			return nil, &Error{opened, errUnclosed}
		case ',':
			return nil, p.fail(errNoItem)
		}
		at := p.position()
		if c := p.peek(); c == '"' || c == '\'' {
			at.Column++
		}
		item, err := p.value(at, true)
		if err == nil {
			err = p.separator(",", ']')
		}
		if err != nil {
			return nil, err
		}
		v.contain(item)
		list = append(list, item)
	}
	return list, nil
}

func (p *parser) block(v *Value, opened Position) (map[string]any, error) {
	block := map[string]any{}
	p.scopes = append(p.scopes, block)
	for p.skipSpaceAndComments(); !p.accept("}"); p.skipSpaceAndComments() {
		if p.peek() == end {
			return nil, &Error{opened, errUnclosed}
		}
		if err := p.entry(block, false); err != nil {
			return nil, err
		}
		if err := p.separator(",;", '}'); err != nil {
			return nil, err
		}
	}
	p.scopes = p.scopes[:len(p.scopes)-1]
	for _, key := range sortedKeys(block) {
		v.contain(block[key].(*Value))
	}
	return block, nil
}
