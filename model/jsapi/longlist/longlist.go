// Package longlist speeds up the decoding of JSON that consists mostly of one list of strings, such as the subjects of a stream.
//
// It reads the list itself, several times faster than encoding/json, and leaves the rest of the text to that package. A marker takes the
// place of the list and shows where it belongs, so nothing here needs to know the structure of the text.
package longlist

import (
	"bytes"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"
)

// Holder is a pointer to a value with a list that may be long.
type Holder interface {
	// LongList returns the JSON name of the list and its place in the value, which may be nil.
	LongList() (name string, list *[]string)
}

// textMin is the size of a text below which there is little to gain.
const textMin = 4 << 10

// marker is not a valid subject, so no acceptable text has it in its list.
const marker = "long list"

// Decode reads text into v, which must be zero, with the help of decode. It reports false, and leaves v zero, if the text is short,
// unusual or invalid. The caller must then decode it in the ordinary way.
func Decode(text []byte, v Holder, decode func(text []byte) (ok bool)) bool {
	if len(text) < textMin {
		return false
	}
	name, _ := v.LongList()
	_, value, _ := bytes.Cut(text, []byte(`"`+name+`"`))
	value, named := next(value, ':')
	if !named {
		return false
	}
	list, rest := readList(value)
	if list == nil {
		return false
	}
	if decode(slices.Concat(text[:len(text)-len(value)], []byte(`["`+marker+`"]`), rest)) {
		if _, place := v.LongList(); place != nil && slices.Equal(*place, []string{marker}) {
			*place = list
			return true
		}
	}
	reflect.ValueOf(v).Elem().SetZero()
	return false
}

// next skips white space, and then the byte want if it is there.
func next(text []byte, want byte) (rest []byte, found bool) {
	for len(text) > 0 && (text[0] == ' ' || text[0] == '\n' || text[0] == '\t' || text[0] == '\r') {
		text = text[1:]
	}
	if len(text) == 0 || text[0] != want {
		return text, false
	}
	return text[1:], true
}

// readList reads a list of one or more strings. It returns nil if the text begins with anything else.
func readList(text []byte) (list []string, rest []byte) {
	var element []byte
	rest, more := next(text, '[')
	list = make([]string, 0, bytes.Count(rest, []byte(`"`))/2)
	for more {
		var ok bool
		if rest, ok = next(rest, '"'); !ok {
			return nil, nil
		}
		if element, rest, ok = unquote(element[:0], rest); !ok {
			return nil, nil
		}
		list = append(list, string(element))
		rest, more = next(rest, ',')
	}
	rest, closed := next(rest, ']')
	if !closed || len(list) == 0 {
		return nil, nil
	}
	return slices.Clone(list), rest // without the spare capacity
}

// unquote appends the string that text continues, and returns the text after its closing quote. It gives up on invalid UTF-8 and on
// surrogates, which encoding/json replaces or combines.
func unquote(dst, text []byte) (unquoted, rest []byte, ok bool) {
	for {
		n := 0
		for n < len(text) && text[n] > '"' && text[n] != '\\' {
			n++
		}
		dst, text = append(dst, text[:n]...), text[n:]
		switch {
		case len(text) < 2 || text[0] < ' ' || !utf8.Valid(dst[len(dst)-n:]):
			return nil, nil, false
		case text[0] == '"':
			return dst, text[1:], true
		case text[0] != '\\':
			dst, text = append(dst, text[0]), text[1:]
		case text[1] == 'u' && len(text) >= 6:
			code, err := strconv.ParseUint(string(text[2:6]), 16, 16)
			if err != nil || !utf8.ValidRune(rune(code)) {
				return nil, nil, false
			}
			dst, text = utf8.AppendRune(dst, rune(code)), text[6:]
		default:
			at := bytes.IndexByte([]byte(`"\/bfnrt`), text[1])
			if at < 0 {
				return nil, nil, false
			}
			dst, text = append(dst, "\"\\/\b\f\n\r\t"[at]), text[2:]
		}
	}
}
