package jsapi

import (
	"bytes"
	"encoding/json"
	"time"
)

//go:generate go tool stringer -type=AckKind -trimprefix=Ack -output=enum_string.go

// AckKind is the action that the body of an acknowledgement requests.
type AckKind uint8

// The kinds of acknowledgements.
const (
	// AckUnknown is an unrecognized body. It has no effect, but gets a reply.
	AckUnknown AckKind = iota
	// AckAck acknowledges.
	AckAck
	// AckNak asks for redelivery, after Delay when that is positive.
	AckNak
	// AckProgress restarts the ack wait.
	AckProgress
	// AckNext acknowledges and pulls more messages, which go to the acknowledgement's reply subject.
	AckNext
	// AckTerm stops redelivery of a message that could not be processed.
	AckTerm
)

// AckBody is a parsed acknowledgement.
type AckBody struct {
	// Kind is the requested action.
	Kind AckKind
	// Delay is the delay of Nak in nanoseconds; 0 redelivers immediately.
	Delay int64
	// Reason of Term. It aliases the body.
	Reason []byte
	// Next is the request of Next, to be parsed by ParsePullRequest. It aliases the body.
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

// ParseAckBody parses the body of an acknowledgement. It never fails: as in nats-server, an unrecognized body is Unknown.
func ParseAckBody(body []byte) AckBody {
	switch {
	case len(body) == 0, bytes.Equal(body, bodyAck), bytes.Equal(body, bodyOK):
		return AckBody{Kind: AckAck}
	case bytes.HasPrefix(body, bodyNext):
		return AckBody{Kind: AckNext, Next: body[len(bodyNext):]}
	case bytes.HasPrefix(body, bodyNak):
		return AckBody{Kind: AckNak, Delay: nakDelay(body[len(bodyNak):])}
	case bytes.Equal(body, bodyProgress):
		return AckBody{Kind: AckProgress}
	case bytes.HasPrefix(body, bodyTerm):
		return AckBody{Kind: AckTerm, Reason: bytes.TrimSpace(body[len(bodyTerm):min(len(body), termBytesMax)])}
	}
	return AckBody{}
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
