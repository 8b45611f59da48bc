package queue

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// Message is a stored message on its way to a receiver.
type Message struct {
	// Seq is its sequence in the stream.
	Seq uint64
	// Expires is the end of its lifetime in Unix nanoseconds, or 0.
	Expires int64
	// Identifier is the identifier of the client's subscription, or 0.
	Identifier uint32
	// Shared is the number of the shared subscription for which the message is queued, or 0.
	Shared uint32
	// Round is 0 until a member of the shared subscription has declined the message. It then says which members are being tried.
	Round uint8
	// QoS and Retain are the flags with which the message is delivered.
	QoS    uint8
	Retain bool
	// Initial is set for a retained value that is queued because the receiver may lack it, and not because it has just been published. It
	// needs rules.MQTTQueuesLeaveRoom.
	Initial bool

	// The last two fields are zero outside leaf queues.

	// EnvelopeFlags has the bits of an mqtt.EnvelopeFlags, which say how the message has come into the queue. EnvelopeFlags < 1<<EnvelopeFlagBits.
	EnvelopeFlags uint8
	// PublishedAtQoS0 is set if the publisher has got no acknowledgement. QoS cannot tell, because it is 1 for all messages of a leaf queue.
	PublishedAtQoS0 bool
}

// Kind says who receives the messages of a queue. The encoding of a message does not say that, and can be decoded only with it.
type Kind struct{ Leaf bool }

// A leaf queue has neither subscription identifiers nor rounds. So the encoding has EnvelopeFlags in the low bits of the identifier, and
// PublishedAtQoS0 as the round 1.
const (
	// EnvelopeFlagBits is the number of bits in Message.EnvelopeFlags.
	EnvelopeFlagBits = 4
	roundOfQoS0      = 1
	// initialBit is set in the encoded round of an initial message. Only shared subscriptions have rounds, so earlier releases ignore it.
	initialBit = 0x80
)

// Expired reports whether the lifetime of the message has ended.
func (m *Message) Expired(now int64) bool { return m.Expires != 0 && m.Expires <= now }

func (m *Message) encodedIdentifier() uint64 { return uint64(m.Identifier) | uint64(m.EnvelopeFlags) }

func (m *Message) encodedRound() uint8 {
	return m.Round | uint8(codec.Bit(m.PublishedAtQoS0))*roundOfQoS0 | uint8(codec.Bit(m.Initial))*initialBit
}

// Append appends the encoding of the message, in which the sequence is its distance from a previous one.
func (m *Message) Append(dst []byte, previous uint64) []byte {
	dst = codec.AppendUvarints(binary.AppendVarint(dst, int64(m.Seq-previous)), uint64(m.Expires), m.encodedIdentifier(), uint64(m.Shared))
	return fields.AppendBool(append(dst, m.encodedRound(), m.QoS), m.Retain)
}

// ReadMessage decodes the output of Message.Append. Kind.Interpret must follow.
func ReadMessage(r *fields.Reader, previous uint64) Message {
	m := Message{
		Seq: previous + uint64(r.Varint()), Expires: int64(r.Uvarint()), Identifier: uint32(r.Uvarint()), Shared: uint32(r.Uvarint()),
		Round: r.Byte(), QoS: codec.ReadQoS(r), Retain: r.Bool(),
	}
	m.Round, m.Initial = m.Round&^initialBit, m.Round&initialBit != 0
	return m
}

// Interpret moves the values that share an encoding into the fields that they belong to in this kind of queue.
func (k Kind) Interpret(m *Message) {
	if !k.Leaf {
		return
	}

	const flagsMask = 1<<EnvelopeFlagBits - 1
	m.EnvelopeFlags, m.Identifier = uint8(m.Identifier&flagsMask), m.Identifier&^flagsMask
	if m.Round == roundOfQoS0 {
		m.PublishedAtQoS0, m.Round = true, 0
	}
}

// Hash returns the share of the message in the digest of its table.
func (m *Message) Hash() uint64 {
	return codec.Hash(m.Seq, uint64(m.Expires), m.encodedIdentifier()<<32|uint64(m.Shared), uint64(m.encodedRound())<<8|uint64(m.QoS)<<1|codec.Bit(m.Retain))
}
