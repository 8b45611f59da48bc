package jsack

import (
	"bytes"
	"encoding/json"
	"time"
)

//go:generate go tool stringer -type=Kind -output=enum_string.go

// Kind is the action that the body of an acknowledgement requests.
type Kind uint8

// The kinds of acknowledgements.
const (
	// Unknown is an unrecognized body. It has no effect, but gets a reply.
	Unknown Kind = iota
	// Ack acknowledges.
	Ack
	// Nak asks for redelivery, after Delay when that is positive.
	Nak
	// Progress restarts the ack wait.
	Progress
	// Next acknowledges and pulls more messages, which go to the acknowledgement's reply subject.
	Next
	// Term stops redelivery of a message that could not be processed.
	Term
)

// Body is a parsed acknowledgement.
type Body struct {
	// Kind is the requested action.
	Kind Kind
	// Delay is the delay of Nak in nanoseconds; 0 redelivers immediately.
	Delay int64
	// Reason of Term. It aliases the body.
	Reason []byte
	// Next is the request of Next, to be parsed by jspull.Parse. It aliases the body.
	Next []byte
}

var (
	bodyAck      = []byte("+ACK")
	bodyOK       = []byte("+OK")
	bodyNak      = []byte("-NAK")
	bodyProgress = []byte("+WPI")
	bodyNext     = []byte("+NXT")
	bodyTerm     = []byte("+TERM")
)

// termBytesMax is where the body of a Term is cut off. Its reason enters the log, whose entries are smaller than the largest max_payload.
const termBytesMax = 1 << 20

// ParseBody parses the body of an acknowledgement. It never fails: as in nats-server, an unrecognized body is Unknown.
func ParseBody(body []byte) Body {
	switch {
	case len(body) == 0, bytes.Equal(body, bodyAck), bytes.Equal(body, bodyOK):
		return Body{Kind: Ack}
	case bytes.HasPrefix(body, bodyNext):
		return Body{Kind: Next, Next: body[len(bodyNext):]}
	case bytes.HasPrefix(body, bodyNak):
		return Body{Kind: Nak, Delay: nakDelay(body[len(bodyNak):])}
	case bytes.Equal(body, bodyProgress):
		return Body{Kind: Progress}
	case bytes.HasPrefix(body, bodyTerm):
		return Body{Kind: Term, Reason: bytes.TrimSpace(body[len(bodyTerm):min(len(body), termBytesMax)])}
	}
	return Body{}
}

// delayBytesMax bounds the text of a delay, so that decoding it is cheap.
const delayBytesMax = 4 << 10

// nakDelay parses the optional delay after -NAK, a JSON object or a Go duration. A malformed or oversized one counts as 0.
func nakDelay(arg []byte) int64 {
	if len(arg) > delayBytesMax {
		return 0
	}
	arg = bytes.TrimSpace(arg)
	if len(arg) == 0 {
		return 0
	}
	if arg[0] == '{' {
		var options struct {
			Delay time.Duration `json:"delay"`
		}
		if json.Unmarshal(arg, &options) != nil {
			return 0
		}
		return max(0, int64(options.Delay))
	}
	delay, err := time.ParseDuration(string(arg))
	if err != nil {
		return 0
	}
	return max(0, int64(delay))
}
