package mqttwire

import (
	"bytes"
	"unicode/utf8"
)

// ValidString reports whether s can be sent as a string: well-formed UTF-8 without NUL, of at most FieldBytesMax bytes.
func ValidString(s []byte) bool {
	return len(s) <= FieldBytesMax && utf8.Valid(s) && bytes.IndexByte(s, 0) < 0
}

// ValidTopic reports whether s is a topic name: a valid string that is not empty and has no wildcard.
func ValidTopic(s []byte) bool { return len(s) > 0 && ValidString(s) && !hasWildcard(s) }

func hasWildcard(s []byte) bool { return bytes.IndexByte(s, '+') >= 0 || bytes.IndexByte(s, '#') >= 0 }

// ValidFilter reports whether s is a topic filter: a valid string that is not empty, in which + fills a whole level, and # the whole last one.
func ValidFilter(s []byte) bool {
	if len(s) == 0 || !ValidString(s) {
		return false
	}
	for i, c := range s {
		if c != '+' && c != '#' {
			continue
		}
		begins := i == 0 || s[i-1] == '/'
		ends := i == len(s)-1 || c == '+' && s[i+1] == '/'
		if !begins || !ends {
			return false
		}
	}
	return true
}
