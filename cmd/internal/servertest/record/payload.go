package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/nats-io/nats.go"
)

// Damaged is the value of a payload that no Client has written, or that has changed since.
const Damaged = math.MaxUint64

// valueHeader carries the payload of a message whose body has to be empty.
const valueHeader = "Recorded-Value"

// Payload returns the payload of the publish with an ID: the ID, the length of the padding, and padding that follows from the ID and
// cannot be compressed. So every byte that is read can be verified, although the log keeps none.
func Payload(id uint64, padding int) []byte {
	const roomForNumbers = 40
	payload := fmt.Appendf(make([]byte, 0, padding+roomForNumbers), "#%d:%d:", id, padding)
	size := len(payload) + padding

	source := rand.NewPCG(id, 0)
	for len(payload) < size {
		payload = binary.LittleEndian.AppendUint64(payload, source.Uint64())
	}
	return payload[:size]
}

// Value returns the ID of the publish that wrote a payload, or Damaged.
func Value(payload []byte) uint64 {
	digits, rest, _ := bytes.Cut(bytes.TrimPrefix(payload, []byte("#")), []byte(":"))
	_, padding, _ := bytes.Cut(rest, []byte(":"))

	id, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil || !bytes.Equal(payload, Payload(id, len(padding))) {
		return Damaged
	}
	return id
}

// Hash returns the value that stands for a payload in a partial log.
func Hash(payload []byte) uint64 {
	h := fnv.New64a()
	h.Write(payload)
	return h.Sum64()
}

// value reduces a message to the number that stands for it in the log.
func (l *Log) value(header nats.Header, payload []byte) uint64 {
	switch {
	case l.Partial:
		return Hash(payload)
	case len(payload) == 0:
		return Value([]byte(header.Get(valueHeader)))
	default:
		return Value(payload)
	}
}
