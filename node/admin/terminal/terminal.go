// Package terminal escapes the text that commands and the log show to an operator.
//
// Clients choose the names of streams and consumers, and the subjects of messages. A control character in such a name could clear the screen,
// or overwrite a line of a report. So every control or formatting character is shown as in a Go string, such as \x1b.
package terminal

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// The outputs of a command. Stdout and Stderr are for text, as with Writer. Exact is the standard output without escaping, for JSON and for
// text that has been through Line.
var (
	Stdout = Writer(os.Stdout)
	Stderr = Writer(os.Stderr)
	Exact  = os.Stdout
)

// AppendLine appends a text that cannot pass for more than one line. Of the control characters, only tabs stay. It adds no line feed.
func AppendLine(dst []byte, text string) []byte { return appendEscaped(dst, text, false) }

// Line is AppendLine for strings.
func Line(text string) string { return string(AppendLine(nil, text)) }

// Writer returns a writer that escapes like Line, but keeps line feeds. Each write must hold whole characters, so a buffer belongs below it.
// It is safe for concurrent use if w is.
func Writer(w io.Writer) io.Writer { return writer{w} }

// WriteJSON writes a value as one line of JSON. It also escapes the control characters that JSON allows in a string, in JSON's own way.
func WriteJSON(w io.Writer, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}

	line := make([]byte, 0, len(encoded)+1)
	for _, r := range string(encoded) {
		if isText(r) {
			line = utf8.AppendRune(line, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			line = fmt.Appendf(line, `\u%04x`, unit)
		}
	}
	_, err = w.Write(append(line, '\n'))
	return err
}

type writer struct{ to io.Writer }

// Write implements io.Writer.
func (w writer) Write(p []byte) (int, error) {
	if _, err := w.to.Write(appendEscaped(make([]byte, 0, len(p)), string(p), true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

func appendEscaped(dst []byte, text string, keepsLines bool) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1: // some terminals take a single byte such as 0x9b for the start of a command
			dst = fmt.Appendf(dst, `\x%02x`, text[0])
		case isText(r), r == '\t', r == '\n' && keepsLines:
			dst = append(dst, text[:size]...)
		default:
			quoted := strconv.QuoteRune(r)
			dst = append(dst, quoted[1:len(quoted)-1]...)
		}
		text = text[size:]
	}
	return dst
}

// isText reports whether a character may be shown as it is. unicode.IsPrint would also reject parts of ordinary names, which operators copy
// into their next command: the wide space of Japanese, the joiners of Persian and of emoji, and whatever is newer than Go's tables.
func isText(r rune) bool {
	if r < utf8.RuneSelf {
		return unicode.IsPrint(r)
	}
	return unicode.Is(unicode.Join_Control, r) || !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
