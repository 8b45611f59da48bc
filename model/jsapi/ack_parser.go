package jsapi

import "bytes"

// AckParser parses reply subjects like ParseAckReply. It remembers the names in the last one, so a run of acks for one consumer does not
// allocate. The zero value is ready to use.
type AckParser struct {
	prefix []byte   // the subject up to the end of the consumer's name
	names  AckReply // the names in prefix
}

// Parse returns the same as ParseAckReply. The result does not alias subject.
func (p *AckParser) Parse(subject []byte) (r AckReply, ok bool) {
	var n [5]uint64
	if rest, found := bytes.CutPrefix(subject, p.prefix); found && len(p.prefix) > 0 && parseNumbers(rest, n[:]) {
		return AckReply{
			Stream: p.names.Stream, Consumer: p.names.Consumer, Domain: p.names.Domain, AccountHash: p.names.AccountHash,
			Delivered: n[0], StreamSeq: n[1], ConsumerSeq: n[2], TimeNanos: int64(n[3]), Pending: n[4],
		}, true
	}
	if r, ok = ParseAckReply(string(subject)); ok {
		end := len(ackPrefix) + len(r.Stream) + 1 + len(r.Consumer)
		if r.Domain != "" {
			end += len(r.Domain) + 1 + len(r.AccountHash) + 1
		}
		p.prefix, p.names = append(p.prefix[:0], subject[:end]...), r
	}
	return r, ok
}

// ParseDelivery returns the stream sequence, the consumer sequence and the time in a reply subject that AppendAckReply has made for the named
// consumer. It returns false for another consumer, and for a number that is negative or has more than 19 digits. It keeps no state, so it
// is faster than an AckParser for each of many consumers, whose memory would not stay in the processor's cache.
func ParseDelivery(subject []byte, consumer string) (streamSeq, consumerSeq uint64, timeNanos int64, ok bool) {
	var n [5]uint64
	rest := subject
	for i := len(n) - 1; i >= 0; i-- {
		dot, value, scale := len(rest)-1, uint64(0), uint64(1)
		for ; dot >= 0 && rest[dot]-'0' <= 9; dot-- {
			value += scale * uint64(rest[dot]-'0')
			scale *= 10
		}
		digits := len(rest) - 1 - dot
		if dot < 0 || rest[dot] != '.' || digits == 0 || digits > safeDigitsMax {
			return 0, 0, 0, false
		}
		n[i], rest = value, rest[:dot]
	}

	name := len(rest) - len(consumer)
	isAck := name > len(ackPrefix) && string(rest[:len(ackPrefix)]) == ackPrefix
	if !isAck || rest[name-1] != '.' || string(rest[name:]) != consumer {
		return 0, 0, 0, false
	}
	return n[1], n[2], int64(n[3]), true
}

// safeDigitsMax is the number of digits that cannot overflow a uint64.
const safeDigitsMax = 19

// parseNumbers reports whether text is exactly len(numbers) short decimal numbers, each after a dot, and stores them.
func parseNumbers(text []byte, numbers []uint64) bool {
	for i := range numbers {
		if len(text) == 0 || text[0] != '.' {
			return false
		}
		text = text[1:]
		value, digits := uint64(0), 0
		for ; digits < len(text) && text[digits]-'0' <= 9; digits++ {
			value = value*10 + uint64(text[digits]-'0')
		}
		if digits == 0 || digits > safeDigitsMax {
			return false
		}
		numbers[i], text = value, text[digits:]
	}
	return len(text) == 0
}
