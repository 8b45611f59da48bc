package header

import "bytes"

// ParseSequence parses a decimal sequence. Invalid input yields math.MaxUint64, which no message has.
func ParseSequence(text []byte) uint64 {
	const none = ^uint64(0)
	var n uint64
	for _, digit := range text {
		if digit < '0' || digit > '9' || n > (none-9)/10 {
			return none
		}
		n = n*10 + uint64(digit-'0')
	}
	if len(text) == 0 {
		return none
	}
	return n
}

// IsInteger reports whether the text is a decimal integer of any length with an optional sign.
func IsInteger(text []byte) bool {
	if len(text) > 0 && (text[0] == '+' || text[0] == '-') {
		text = text[1:]
	}
	for _, digit := range text {
		if digit < '0' || digit > '9' {
			return false
		}
	}
	return len(text) > 0
}

// EqualFold compares text with a lower-case ASCII word, ignoring the case of ASCII letters.
func EqualFold(text []byte, lower string) bool {
	if len(text) != len(lower) {
		return false
	}
	for i, b := range text {
		if b >= 'A' && b <= 'Z' {
			b += 'a' - 'A'
		}
		if b != lower[i] {
			return false
		}
	}
	return true
}

// SourceSpace stands for a space in the transform of a Nats-Stream-Source field, as in "{{partition(3, 1)}}".
const SourceSpace = "\v"

// ParseSource parses a Nats-Stream-Source field, "<stream> <sequence> <filter> <transform> <original subject>". It returns the source's
// index name and the sequence.
func ParseSource(field []byte) (name []byte, seq uint64, ok bool) {
	parts := bytes.Split(field, []byte(" "))
	if len(parts) < 5 {
		return nil, 0, false
	}
	seq = ParseSequence(parts[1])
	transform := bytes.ReplaceAll(parts[3], []byte(SourceSpace), []byte(" "))
	return bytes.Join([][]byte{parts[0], parts[2], transform}, []byte(" ")), seq, true
}
