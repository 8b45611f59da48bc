// Package codec has what the parts of an MQTT table share in their encodings: the hashes behind the digest, and the numbers of the sections
// of a checkpoint. Checkpoints store both, so neither may ever change.
package codec

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/spec/splitmix"
)

// The sections of a table have numbers below 1<<48. Each number consists of a kind, and of a number among the sections of that kind.
const (
	// HeadSection has the gateways, the limits and the counters of the table.
	HeadSection = 0
	// SessionSections and RetainedSections each have a range of slots, with a flag for each slot that says whether it is used.
	SessionSections  = 1 << 40
	RetainedSections = 2 << 40
	// QueueSections each have one run of the messages in one queue.
	QueueSections = 3 << 40
	// LifetimeSections need rules.MQTTPackedQueues, and KeySections need rules.MQTTKeyedOrder.
	LifetimeSections = 4 << 40
	KeySections      = 5 << 40

	// SectionNumberMask selects the number of a section among those of its kind.
	SectionNumberMask = 1<<40 - 1
)

// Hash returns a hash of a list of numbers.
func Hash(values ...uint64) uint64 {
	h := uint64(len(values))
	for _, v := range values {
		h = splitmix.Mix(h) + v
	}
	return splitmix.Mix(h)
}

// HashBytes returns a hash of some bytes.
func HashBytes(b []byte) uint64 {
	h := uint64(len(b))
	for ; len(b) >= 8; b = b[8:] {
		h = splitmix.Mix(h) + binary.LittleEndian.Uint64(b)
	}
	var tail [8]byte
	copy(tail[:], b)
	return Hash(h, binary.LittleEndian.Uint64(tail[:]))
}

// Bit returns 1 for true, and 0 for false.
func Bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

// AppendUvarints appends each value as a uvarint.
func AppendUvarints(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

// ReadQoS reads one byte, and fails r unless that is a QoS.
func ReadQoS(r *fields.Reader) uint8 {
	qos := r.Byte()
	if qos > 2 {
		r.Fail()
	}
	return qos
}
