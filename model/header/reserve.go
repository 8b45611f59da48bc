package header

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Without prepares a client's header for fields that only the server may set. No client library finds a field with one of the names in the
// result, and every library finds the fields that are appended to it.
//
// Delete is not enough for that: libraries ignore the case of names, accept a lone CR or LF as the end of a line, and stop at the first
// blank line. Without returns hdr itself if it is unambiguous. Otherwise it returns a new block with the remaining well-formed fields, or
// nil if there are none.
func Without(hdr []byte, names ...string) []byte {
	if len(hdr) == 0 {
		return hdr
	}
	keeps := func(name, value []byte) bool {
		trimmed := bytes.TrimSpace(name)
		for _, reserved := range names {
			if len(trimmed) == len(reserved) && strings.EqualFold(string(trimmed), reserved) {
				return false
			}
		}
		return len(trimmed) > 0 && !breaksLine(name) && !breaksLine(value)
	}
	first, _, _ := cutLine(hdr)
	clean := Valid(hdr) && !breaksLine(first)
	for name, value := range Fields(hdr) {
		clean = clean && keeps(name, value)
	}
	if clean {
		return hdr
	}
	kept := AppendStart(make([]byte, 0, len(hdr)))
	for name, value := range Fields(hdr) {
		if keeps(name, value) {
			kept = AppendField(kept, string(name), string(value))
		}
	}
	if len(kept) == firstEnd {
		return nil
	}
	return AppendEnd(kept)
}

// Mentions counts the places at which some client library might find a field of the name: the name in any case, before a colon. It is much
// faster than Without. The name must end with a letter.
func Mentions(hdr []byte, name string) (count int) {
	const lowerCase = 0x20
	for from := len(name); from < len(hdr); from++ {
		colon := bytes.IndexByte(hdr[from:], ':')
		if colon < 0 {
			break
		}
		from += colon

		last := hdr[from-1]
		isVisible := last > ' ' && last < utf8.RuneSelf
		if isVisible && last|lowerCase != name[len(name)-1]|lowerCase {
			continue
		}
		before := hdr[:from]
		if !isVisible {
			before = bytes.TrimRightFunc(before, unicode.IsSpace)
		}
		start := len(before) - len(name)
		endsLongerName := start > 0 && before[start-1] == '-'
		if start >= 0 && !endsLongerName && bytes.EqualFold(before[start:], []byte(name)) {
			count++
		}
	}
	return count
}

func breaksLine(text []byte) bool {
	return bytes.IndexByte(text, '\r') >= 0 || bytes.IndexByte(text, '\n') >= 0
}
