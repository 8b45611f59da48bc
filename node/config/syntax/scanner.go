package syntax

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode"
)

// Classes of characters.
const (
	blanks     = " \t"
	lineBreaks = "\r\n"
	// numberEnds may follow a number, and wordEnds end any other value without quotes.
	numberEnds = blanks + lineBreaks + ",;}"
	wordEnds   = numberEnds + "]"
)

// end stands for the character after the text. The text itself has no such byte.
const end = 0

var (
	errOpenQuote = errors.New("this quote is never closed")
	errOpenText  = errors.New("text that begins with ( ends at a line that has only ); put other text in quotes")
	errEscape    = errors.New(`a backslash must begin one of \\, \", \/, \t, \n, \r, \xFF and \uFFFF; ` +
		"put text with other backslashes in single quotes")
)

// scanner reads the characters of a file or of an environment variable. It never moves backwards.
type scanner struct {
	text string
	at   int

	// here is the position of the offset counted, and lastBreak the offset of the line break before it, if any.
	here               Position
	counted, lastBreak int
	// pinned says that the text is an environment variable, all of which has the position of its reference.
	pinned bool
}

func (s *scanner) position() Position {
	if s.pinned {
		return s.here
	}
	passed := s.text[s.counted:s.at]
	if i := strings.LastIndexByte(passed, '\n'); i >= 0 {
		s.here.Line += strings.Count(passed, "\n")
		s.lastBreak = s.counted + i
	}
	s.counted, s.here.Column = s.at, s.at-s.lastBreak
	return s.here
}

func (s *scanner) rest() string { return s.text[s.at:] }

func (s *scanner) peek() byte {
	if s.at == len(s.text) {
		return end
	}
	return s.text[s.at]
}

// accept consumes the next character if it is in the set.
func (s *scanner) accept(set string) bool {
	if strings.IndexByte(set, s.peek()) < 0 {
		return false
	}
	s.at++
	return true
}

func (s *scanner) skip(set string) {
	for s.accept(set) {
	}
}

// until consumes and returns the text before the next character of the set.
func (s *scanner) until(set string) string {
	start := s.at
	for s.at < len(s.text) && strings.IndexByte(set, s.text[s.at]) < 0 {
		s.at++
	}
	return s.text[start:s.at]
}

func (s *scanner) skipFunc(in func(rune) bool) {
	s.at = len(s.text) - len(strings.TrimLeftFunc(s.rest(), in))
}

// skipSpace skips all white space of Unicode, including line breaks.
func (s *scanner) skipSpace() { s.skipFunc(unicode.IsSpace) }

func isComment(text string) bool {
	return strings.HasPrefix(text, "#") || strings.HasPrefix(text, "//")
}

// skipComment skips a comment without its line break, and reports whether there was one.
func (s *scanner) skipComment() bool {
	return isComment(s.rest()) && s.until(lineBreaks) != ""
}

func (s *scanner) skipSpaceAndComments() {
	for s.skipSpace(); s.skipComment(); {
		s.skipSpace()
	}
}

// verbatim reads the text between the quote at the cursor and the next one of its kind.
func (s *scanner) verbatim() (string, error) {
	text, _, closed := strings.Cut(s.text[s.at+1:], s.text[s.at:s.at+1])
	if !closed {
		return "", errOpenQuote
	}
	s.at += len(text) + 2
	return text, nil
}

// parenthesized reads the lines between ( and a line that has only ).
func (s *scanner) parenthesized() (string, error) {
	s.at++
	text, _, closed := strings.Cut(s.rest(), "\n)\n")
	switch {
	case closed:
		s.at += len(text) + len("\n)")
		return text + "\n", nil
	case strings.HasSuffix(text, "\n)"): // nats-server keeps the parenthesis if it ends the file
		s.at = len(s.text)
		return text, nil
	}
	return "", errOpenText
}

// escaped reads up to a character of stops, which must include the backslash, and resolves escape sequences.
func (s *scanner) escaped(stops string) (string, error) {
	part := s.until(stops)
	if s.peek() != '\\' {
		return part, nil
	}
	text := []byte(part)
	for s.accept(`\`) {
		if i := strings.IndexByte(`\"/tnr`, s.peek()); i >= 0 {
			text = append(text, "\\\"/\t\n\r"[i])
			s.at++
		} else if escape := unicodeAtStart.FindString(s.text[s.at-1:]); escape != "" {
			text = append(text, resolveUnicode(escape)...)
			s.at += len(escape) - 1
		} else if s.accept("x") && len(s.rest()) >= 2 {
			var err error
			if text, err = hex.AppendDecode(text, []byte(s.rest()[:2])); err != nil {
				return "", errEscape
			}
			s.at += 2
		} else {
			return "", errEscape
		}
		text = append(text, s.until(stops)...)
	}
	return string(text), nil
}

// unicodeEscape matches an escape of JSON such as \u003e, or the pair of surrogates for one character.
const unicodeEscape = `\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}`

var (
	unicodeAtStart  = regexp.MustCompile(`^(?:` + unicodeEscape + `)`)
	unicodeAnywhere = regexp.MustCompile(unicodeEscape)
)

// resolveUnicode resolves the escapes of the form \u003e, and leaves other backslashes alone. Encoders of JSON write the wildcard > in
// this way, also in keys, which have no other escapes.
func resolveUnicode(text string) string {
	return unicodeAnywhere.ReplaceAllStringFunc(text, func(escape string) (character string) {
		_ = json.Unmarshal([]byte(`"`+escape+`"`), &character) // every match is valid JSON
		return character
	})
}
