package jsapi

import (
	"bytes"
	"fmt"
	"slices"
)

// The JSON of an API request is bounded before it is decoded, which happens in one step. nats-server has no bound but
// max_payload.

const (
	// RequestBytesMax leaves room for the longest list of subjects or filters, and the largest metadata, in one configuration.
	RequestBytesMax = 512 << 10
	// RequestValuesMax bounds the number of values, the names of members included.
	RequestValuesMax = 16 << 10
)

// CheckRequestSize returns the text to decode for a request body, or an error if decoding would take too long.
func CheckRequestSize(body []byte) ([]byte, error) {
	err := check(body)
	if err == nil {
		return body, nil
	}
	// A restore repeats the state of its backup, which may list millions of deleted messages. The server has no use for that list.
	if head, tail, found := cutDeleted(body); found && len(head)+len(tail) <= RequestBytesMax {
		body = slices.Concat(head, tail)
		err = check(body)
	}
	return body, err
}

func check(body []byte) error {
	switch {
	case len(body) > RequestBytesMax:
		return fmt.Errorf("a request can have at most %d bytes", RequestBytesMax)
	case len(body) > RequestValuesMax && CountValues(body) > RequestValuesMax:
		return fmt.Errorf("a request can have at most %d numbers, strings and objects", RequestValuesMax)
	}
	return nil
}

// CountValues counts the values of a JSON text, which is far cheaper than decoding. A number counts once for each run of digits.
func CountValues(text []byte) (n int) {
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
	start := text[:min(len(text), RequestBytesMax)]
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
