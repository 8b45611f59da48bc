// Package response decodes the server's answers for the simulated clients. It shares no code with the server's encoders, so that a
// mistake in them is not repeated here.
package response

import (
	"bytes"
	"strconv"

	"weir/linearizability/refusal"
)

// NoResponders is the status of a request that had no subscriber.
const NoResponders = 503

// Error is the error object of an answer.
type Error = refusal.Error

// StreamState is the state of a stream in STREAM.INFO.
type StreamState struct {
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	First    uint64 `json:"first_seq"`
	Last     uint64 `json:"last_seq"`
	// Down is why there is no state.
	Down string `json:"-"`
}

// Result holds the fields of publish acknowledgements and of the answers about streams.
type Result struct {
	Error     *Error      `json:"error"`
	Seq       uint64      `json:"seq"`
	Success   bool        `json:"success"`
	DidCreate bool        `json:"did_create"`
	Total     int         `json:"total"`
	State     StreamState `json:"state"`
}

// SeqPair is a position in consumer and stream sequences.
type SeqPair struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// Status returns the status code of a header block, or 0 if it has none.
func Status(header []byte) int {
	rest, found := bytes.CutPrefix(header, []byte("NATS/1.0 "))
	if !found || len(rest) < 3 {
		return 0
	}
	code, err := strconv.Atoi(string(rest[:3]))
	if err != nil {
		return 0
	}
	return code
}

// Field returns the value of a header, or "" if it is absent.
func Field(header []byte, name string) string {
	for line := range bytes.SplitSeq(header, []byte("\r\n")) {
		key, value, found := bytes.Cut(line, []byte(":"))
		if found && string(key) == name {
			return string(bytes.TrimSpace(value))
		}
	}
	return ""
}

// LastField is like Field for a header that the server appends to those of a stored message, which may have one of the same name.
func LastField(header []byte, name string) string {
	at := bytes.LastIndex(header, []byte("\r\n"+name+":"))
	if at < 0 {
		return ""
	}
	return Field(header[at+2:], name)
}

// Delivery is the metadata in the reply subject of a delivered message.
type Delivery struct {
	Count, StreamSeq, ConsumerSeq, Pending uint64
	Time                                   int64
}

// ParseDelivery reads "$JS.ACK.stream.consumer.count.sseq.cseq.time.pending".
func ParseDelivery(reply []byte) (Delivery, bool) {
	if !bytes.HasPrefix(reply, []byte("$JS.ACK.")) {
		return Delivery{}, false
	}
	parts := bytes.Split(reply, []byte("."))
	if len(parts) != 9 {
		return Delivery{}, false
	}
	var n [5]uint64
	for i := range n {
		v, err := strconv.ParseUint(string(parts[4+i]), 10, 64)
		if err != nil {
			return Delivery{}, false
		}
		n[i] = v
	}
	return Delivery{Count: n[0], StreamSeq: n[1], ConsumerSeq: n[2], Time: int64(n[3]), Pending: n[4]}, true
}

// NoPeers is the error code of a stream that can not be placed.
const NoPeers = 10005
