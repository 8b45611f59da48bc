// Package jssize bounds the JSON of an API request before it is decoded, which happens in one step. nats-server has no bound but
// max_payload.
package jssize

import (
	"bytes"
	"fmt"
	"slices"
)

const (
	// BytesMax leaves room for the longest list of subjects or filters, and the largest metadata, in one configuration.
	BytesMax = 512 << 10
	// ValuesMax bounds the number of values, the names of members included.
	ValuesMax = 16 << 10
)

// Bound returns the text to decode for a request body, or an error if decoding would take too long.
func Bound(body []byte) ([]byte, error) {
	err := check(body)
	if err == nil {
		return body, nil
	}
	// A restore repeats the state of its backup, which may list millions of deleted messages. The server has no use for that list.
	if head, tail, found := cutDeleted(body); found && len(head)+len(tail) <= BytesMax {
		body = slices.Concat(head, tail)
		err = check(body)
	}
	return body, err
}

func check(body []byte) error {
	switch {
	case len(body) > BytesMax:
		return fmt.Errorf("a request can have at most %d bytes", BytesMax)
	case len(body) > ValuesMax && Values(body) > ValuesMax:
		return fmt.Errorf("a request can have at most %d numbers, strings and objects", ValuesMax)
	}
	return nil
}

// Values counts the values of a JSON text, which is far cheaper than decoding. A number counts once for each run of digits.
func Values(text []byte) (n int) {
	isDigit := func(b byte) bool { return '0' <= b && b <= '9' }
	for i := 0; i < len(text); i++ {
		switch b := text[i]; {
		case b == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			n++
		case b == '{', b == '[', b == 'n', b == 't', b == 'f', isDigit(b) && (i == 0 || !isDigit(text[i-1])):
			n++
		}
	}
	return n
}

// cutDeleted returns the text before and after the elements of a list named "deleted". These must not be strings, lists or objects, so that
// the rest means the same without them. Permissions rely on that.
func cutDeleted(text []byte) (head, tail []byte, found bool) {
	start := text[:min(len(text), BytesMax)]
	for rest := start; !found; {
		if _, rest, found = bytes.Cut(rest, []byte(`"deleted"`)); !found {
			return nil, nil, false
		}
		if rest, found = bytes.CutPrefix(bytes.TrimLeft(rest, ": \t\r\n"), []byte("[")); found {
			head = text[:len(start)-len(rest)]
		}
	}
	elements, _, closed := bytes.Cut(text[len(head):], []byte("]"))
	flat := bytes.IndexByte(elements, '"') < 0 && bytes.IndexByte(elements, '[') < 0 && bytes.IndexByte(elements, '{') < 0
	return head, text[len(head)+len(elements):], closed && flat
}
