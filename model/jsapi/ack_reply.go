package jsapi

import (
	"bytes"
	"strconv"
)

// The acknowledgement protocol of consumers consists of the reply subjects of delivered messages, and the
// bodies that clients send to them.

// AckReply is the metadata in the reply subject of a delivered message (ADR-15).
type AckReply struct {
	// Stream and Consumer are names. After parsing they alias the subject.
	Stream, Consumer string
	// Delivered counts the deliveries of the message to the consumer, this one included.
	Delivered uint64
	// StreamSeq and ConsumerSeq are the sequence of the message and of the delivery.
	StreamSeq, ConsumerSeq uint64
	// TimeNanos is when the message was stored, Unix nanoseconds.
	TimeNanos int64
	// Pending is the number of messages that still matched after this one.
	Pending uint64
	// Domain and AccountHash are only present in version 2 of the subject. A missing domain is "_".
	Domain, AccountHash string
}

const (
	ackPrefix      = "$JS.ACK."
	ackTokensFirst = 9  // tokens in version 1
	ackTokensNext  = 11 // tokens in version 2; further ones are ignored
	ackTokensMax   = 16
)

// AppendAckReply appends a reply subject, $JS.ACK.stream.consumer.delivered.sseq.cseq.time.pending. It ignores Domain and AccountHash; for
// version 2, Stream begins with jsapi.ReplyScope. It allocates nothing beyond growing dst.
func AppendAckReply(dst []byte, r *AckReply) []byte {
	return AppendAckNumbers(AppendAckNames(dst, r.Stream, r.Consumer), r)
}

// AppendAckNames appends the part of a reply subject that all deliveries of a consumer share. It ends with a dot.
func AppendAckNames(dst []byte, stream, consumer string) []byte {
	dst = append(dst, ackPrefix...)
	dst = append(dst, stream...)
	dst = append(dst, '.')
	dst = append(dst, consumer...)
	return append(dst, '.')
}

// AppendAckNumbers appends the part of a reply subject that follows AppendAckNames. It ignores the strings of r.
func AppendAckNumbers(dst []byte, r *AckReply) []byte {
	dst = strconv.AppendUint(dst, r.Delivered, 10)
	dst = append(dst, '.')
	dst = strconv.AppendUint(dst, r.StreamSeq, 10)
	dst = append(dst, '.')
	dst = strconv.AppendUint(dst, r.ConsumerSeq, 10)
	dst = append(dst, '.')
	dst = strconv.AppendInt(dst, r.TimeNanos, 10)
	dst = append(dst, '.')
	return strconv.AppendUint(dst, r.Pending, 10)
}

// ParseAckReply parses a reply subject of either version, and returns false for any other subject. The strings in r alias subject.
func ParseAckReply(subject string) (r AckReply, ok bool) {
	if len(subject) < len(ackPrefix) || subject[:len(ackPrefix)] != ackPrefix {
		return r, false
	}
	var tokens [ackTokensMax]string
	count, start := 0, 0
	for i := 0; i <= len(subject); i++ {
		if i < len(subject) && subject[i] != '.' {
			continue
		}
		if i == start || count == ackTokensMax {
			return r, false
		}
		tokens[count] = subject[start:i]
		count++
		start = i + 1
	}
	rest := tokens[2:count]
	switch {
	case count == ackTokensFirst:
	case count >= ackTokensNext:
		r.Domain, r.AccountHash = rest[0], rest[1]
		rest = rest[2:]
	default:
		return r, false
	}
	r.Stream, r.Consumer = rest[0], rest[1]
	ok = true
	for i, target := range []*uint64{&r.Delivered, &r.StreamSeq, &r.ConsumerSeq} {
		*target, ok = parseDecimal(rest[2+i], ok)
	}
	var nanos uint64
	nanos, ok = parseDecimal(rest[5], ok)
	r.TimeNanos = int64(nanos)
	r.Pending, ok = parseDecimal(rest[6], ok)
	return r, ok
}

// AckPrefix returns the part of an ack subject that is the same for all deliveries of one consumer, or nil for any other subject.
func AckPrefix(reply []byte) []byte {
	tokens, named := bytes.Count(reply, []byte("."))+1, 4
	switch {
	case !IsAck(reply), tokens != ackTokensFirst && tokens < ackTokensNext:
		return nil
	case tokens >= ackTokensNext:
		named += 2 // the domain and the account hash
	}

	end := 0
	for range named {
		end += bytes.IndexByte(reply[end:], '.') + 1
	}
	return reply[:end]
}

func parseDecimal(token string, ok bool) (uint64, bool) {
	if !ok || len(token) == 0 || token[0] < '0' || token[0] > '9' {
		return 0, false
	}
	value, err := strconv.ParseUint(token, 10, 64)
	return value, err == nil
}
