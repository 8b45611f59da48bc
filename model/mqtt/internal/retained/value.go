package retained

import (
	"cmp"
	"math"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/containers"
)

// Value is the retained message of a topic, or the empty message that has removed it. Only its Store changes it.
type Value struct {
	Subject string
	// Seq is the sequence of the message in the stream.
	Seq uint64
	QoS uint8
	Provenance
	// The deadline of the timer is the end of the message's lifetime, if it has one.
	containers.Timer
	slot int
}

// Before implements heap.Item.
func (v *Value) Before(other *Value) bool { return v.Seq < other.Seq }

// BySequence orders values by their age. Replicas agree on that order, but not on that of the slots.
func BySequence(a, b *Value) int { return cmp.Compare(a.Seq, b.Seq) }

// provenanceFollows is set in the encoded QoS of a value that has a provenance.
const provenanceFollows = 0x80

func (v *Value) append(dst []byte) []byte {
	known := v.Provenance != Provenance{}
	dst = append(fields.AppendText(dst, v.Subject), v.QoS|uint8(codec.Bit(known))*provenanceFollows)
	dst = codec.AppendUvarints(dst, v.Seq, uint64(v.Deadline()))
	if known {
		dst = v.Provenance.Append(dst)
	}
	return dst
}

func (v *Value) hash() uint64 {
	h := codec.Hash(codec.HashBytes([]byte(v.Subject)), v.Seq, uint64(v.QoS), uint64(v.Deadline()))
	if v.Provenance != (Provenance{}) {
		h = codec.Hash(h, uint64(v.Version.Stamp), uint64(v.Version.Checksum)<<16|uint64(v.Origin)<<1|codec.Bit(v.Removal))
	}
	return h
}

// Provenance is what leaf queues need to know of a value. It is zero before rules.MQTTLeafQueues.
type Provenance struct {
	Version Version
	// Origin has the bits of an mqtt.Origin, which say how the message has entered this system.
	Origin uint8
	// Removal is set if the message has removed the value of its topic.
	Removal bool
}

// Append appends the encoding of the provenance.
func (p *Provenance) Append(dst []byte) []byte {
	return fields.AppendBool(append(p.Version.Append(dst), p.Origin), p.Removal)
}

// ReadProvenance decodes the output of Provenance.Append.
func ReadProvenance(r *fields.Reader) Provenance {
	return Provenance{Version: ReadVersion(r), Origin: r.Byte(), Removal: r.Bool()}
}

// Version orders the values of a topic. It is zero for a value from before rules.MQTTLeafQueues.
type Version struct {
	// Stamp is the time of the publish in Unix nanoseconds, but greater than that of the value which it has replaced. So clocks decide only
	// between two publishes of which neither has seen the other. Checksum is that of the payload, and decides a tie.
	Stamp    int64
	Checksum uint32
}

// StampMax leaves room to replace the value of another system whose clock is absurd.
const StampMax = math.MaxInt64 / 4 * 3

// Compare returns a positive number if v wins against o, a negative one if it loses, and 0 if they are equal.
func (v Version) Compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, o.Stamp), cmp.Compare(v.Checksum, o.Checksum))
}

// Append appends the encoding of the version.
func (v Version) Append(dst []byte) []byte {
	return codec.AppendUvarints(dst, uint64(v.Stamp), uint64(v.Checksum))
}

// ReadVersion decodes the output of Version.Append.
func ReadVersion(r *fields.Reader) Version {
	return Version{Stamp: int64(min(r.Uvarint(), StampMax)), Checksum: uint32(r.Uvarint())}
}
