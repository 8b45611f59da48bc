// Package mapping translates between MQTT and NATS: topics and subjects, properties and headers.
//
// Every message of an MQTT client is carried and stored as a NATS message, so the translation loses nothing in that direction and back.
// Whatever nats-server can translate gets the same subject and header here.
package mapping

import (
	"bytes"
	"strings"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/transport/mqttwire"
)

// A level becomes a token. No level contains a slash, so in a subject that is the escape character: a token of one slash is an empty level,
// two slashes are a dot, and a slash with two hexadecimal digits is a byte that a subject cannot have.

// SubjectBytesMax bounds the subject of a topic or filter.
const SubjectBytesMax = 16 << 10

const hexDigits = "0123456789ABCDEF"

// blank reports whether a subject cannot contain a byte.
func blank(c byte) bool {
	return c == ' ' || c == '\t' || c == '\n' || c == '\f' || c == '\r' || c == 0x7f
}

func appendEscape(dst []byte, mark, c byte) []byte {
	return append(dst, mark, hexDigits[c>>4], hexDigits[c&15])
}

// unhex decodes the two upper-case hexadecimal digits that text begins with.
func unhex(text []byte) (c byte, ok bool) {
	if len(text) < 2 {
		return 0, false
	}
	high, low := strings.IndexByte(hexDigits, text[0]), strings.IndexByte(hexDigits, text[1])
	return byte(high<<4 | low), high >= 0 && low >= 0
}

// AppendSubject appends the subject of a valid topic name, or the pattern of a valid filter.
func AppendSubject(dst, topic []byte) []byte {
	for {
		level, rest, more := bytes.Cut(topic, []byte{'/'})
		dst = appendToken(dst, level)
		if !more {
			return dst
		}
		dst = append(dst, '.')
		topic = rest
	}
}

func appendToken(dst, level []byte) []byte {
	switch string(level) {
	case "":
		return append(dst, '/')
	case "+":
		return append(dst, '*')
	case "#":
		return append(dst, '>')
	case "*", ">":
		return appendEscape(dst, '/', level[0])
	}
	for _, c := range level {
		switch {
		case c == '.':
			dst = append(dst, '/', '/')
		case blank(c):
			dst = appendEscape(dst, '/', c)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// AppendTopic appends the topic name of a subject. A slash that is no escape separates levels, and the wildcards of MQTT are percent-encoded.
// The result is not valid if the subject is not UTF-8, has a NUL or is too long.
func AppendTopic(dst, to []byte) []byte {
	for {
		token, rest, more := bytes.Cut(to, []byte{'.'})
		dst = appendLevel(dst, token)
		if !more {
			return dst
		}
		dst = append(dst, '/')
		to = rest
	}
}

func appendLevel(dst, token []byte) []byte {
	switch string(token) {
	case "/":
		return dst
	case "/2A":
		return append(dst, '*')
	case "/3E":
		return append(dst, '>')
	}
	for i := 0; i < len(token); i++ {
		switch c := token[i]; {
		case c == '+' || c == '#':
			dst = appendEscape(dst, '%', c)
		case c != '/':
			dst = append(dst, c)
		case i+1 < len(token) && token[i+1] == '/':
			dst = append(dst, '.')
			i++
		default:
			if escaped, ok := unhex(token[i+1:]); ok && blank(escaped) {
				c = escaped
				i += 2
			}
			dst = append(dst, c)
		}
	}
	return dst
}

// Filter translates a topic filter, which may be that of a shared subscription, and reports whether it is valid and within the bounds.
func Filter(text []byte) (f mqtt.Filter, ok bool) {
	if rest, shared := bytes.CutPrefix(text, []byte("$share/")); shared {
		var name []byte
		name, text, _ = bytes.Cut(rest, []byte{'/'})
		if !mqttwire.ValidTopic(name) {
			return f, false
		}
		f.Group = string(appendToken(nil, name))
	}
	if !mqttwire.ValidFilter(text) {
		return f, false
	}
	f.Pattern = string(AppendSubject(nil, text))
	return f, len(f.Pattern)+len(f.Group) <= SubjectBytesMax && subject.TokenCount(f.Pattern) <= subject.TokensMax
}

// FilterText undoes Filter. The zero filter has no text.
func FilterText(f mqtt.Filter) string {
	var levels []string
	if f.Group != "" {
		levels = append(levels, "$share", string(appendLevel(nil, []byte(f.Group))))
	}

	for token := range strings.SplitSeq(f.Pattern, ".") {
		switch token {
		case "*":
			levels = append(levels, "+")
		case ">":
			levels = append(levels, "#")
		default:
			levels = append(levels, string(appendLevel(nil, []byte(token))))
		}
	}
	return strings.Join(levels, "/")
}
