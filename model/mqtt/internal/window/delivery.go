package window

import (
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/queue"
)

// PacketIDs is the number of packet ids: 0 is none.
const PacketIDs = 1<<16 - 1

// PacketID returns the packet id of the delivery with a number.
func PacketID(number uint64) uint16 { return uint16((number-1)%PacketIDs + 1) }

// Delivery is a message in flight.
type Delivery struct {
	Queued
	// Number counts the deliveries of the window, from 1.
	Number uint64
	// Size is what the delivery takes of the window's bytes.
	Size uint32
	// Run is the run of the leaf queue in which the delivery got its number, and 0 outside leaf queues. Run < 1<<RunBits.
	Run uint32
	// Received is set once the client has sent PUBREC. The message is then gone, and only its packet id is in use.
	Received bool
	// Overtakes is set if older messages may still wait in the queue.
	Overtakes bool
	// Withheld is set if the current connection may not read the message.
	Withheld bool
}

// Queued names the message within a Delivery.
type Queued = queue.Message

// RunBits is the number of bits in Delivery.Run. The encoding has them in the identifier, above the envelope flags.
const RunBits = 32 - queue.EnvelopeFlagBits

// Overhead stands for the subject and the framing of a stored message, which Delivery.Size lacks.
const Overhead = 64

// The flags of an encoded delivery.
const (
	flagWithheld = 1 << iota
	flagOvertakes
)

func (d *Delivery) flags() uint64 {
	return codec.Bit(d.Withheld)*flagWithheld | codec.Bit(d.Overtakes)*flagOvertakes
}

// charge returns what a delivery that has its message adds to Usage.Charge.
func (d *Delivery) charge() int64 {
	if d.Initial {
		return 0
	}
	return int64(d.Size) + Overhead
}

// EncodedIdentifier returns the number that checkpoints and the frames between servers have in the place of Identifier. For a delivery
// of a leaf queue it consists of the run and the envelope flags.
func (d *Delivery) EncodedIdentifier() uint32 {
	return d.Identifier | d.Run<<queue.EnvelopeFlagBits | uint32(d.EnvelopeFlags)
}

// encoded returns the message with the run in the place that the encoding has for it.
func (d *Delivery) encoded() Queued {
	m := d.Queued
	m.Identifier = d.EncodedIdentifier()
	return m
}

// interpret undoes encoded, for a delivery that has just been read.
func (d *Delivery) interpret(kind queue.Kind) {
	if kind.Interpret(&d.Queued); kind.Leaf {
		d.Run, d.Identifier = d.Identifier>>queue.EnvelopeFlagBits, 0
	}
}

func (d *Delivery) hash() uint64 {
	m := d.encoded()
	return codec.Hash(m.Hash(), d.Number, d.flags()<<33|uint64(d.Size)<<1|codec.Bit(d.Received))
}

// released returns the delivery that remains of one at QoS 2 after its PUBREC.
func released(number uint64) Delivery {
	return Delivery{Queued: Queued{QoS: 2}, Number: number, Received: true}
}
