package mqtt

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt/internal/queue"
)

// This file defines what is known of an MQTT message that travels between Weir systems, beyond its content.
//
// Systems form a tree of leaf connections (links), in which each link joins a leaf node to its hub. A message may cross
// several links, and waits in a queue before each. Three values describe its journey:
//
//   - Its Origin says how it has entered the present system, and so on which links it may leave again.
//   - Its Passage says under which circumstances it crosses a link, and so who gets it on the other side.
//   - A Crossing is all that is sent along with it: the Passage, and the position by which the receiver recognizes it
//     when it is sent a second time.
//
// For example, a device publishes at the site north, and a session at the site south subscribes:
//
//	north --------------------> hub ----------------------> south
//	Origin 0      Passage 0     FromLeafNode    Sideways    FromHub|FromSibling
//
// The encodings are part of the log format and of the protocol between systems.

// Origin says how a message has entered a system. The zero value is a publisher of the system itself.
type Origin uint8

// The bits of an Origin. A message first travels from leaf nodes to hubs, and then from hubs to leaf nodes, so it
// cannot circle.
const (
	// FromHub says that the message has come from a hub. It goes to no further hub.
	FromHub Origin = 1 << iota
	// FromLeafNode says that the message has come from a leaf node. It goes to no leaf node that is isolated.
	FromLeafNode
	// FromSibling says that a hub has passed the message on from another of its leaf nodes.
	FromSibling
	// onlyCopy says that no link of this account would bring the message again if this system lost it. Either a leaf
	// node without sessions of its own has posted it here, or it has come over the link of another account.
	onlyCopy

	// unknownOrigin is for a message that is imported from another system by an unknown way. To be safe, it has the
	// restrictions of both FromHub and FromLeafNode.
	unknownOrigin Origin = FromHub | FromLeafNode
)

// fromOtherLeafNode reports whether a message that goes on to a leaf node has come from another leaf node.
func (o Origin) fromOtherLeafNode() bool {
	// With both of these bits, the origin may be unknownOrigin, which is not taken for a leaf node.
	fromOwnLeafNode := o&(FromHub|FromLeafNode) == FromLeafNode
	return fromOwnLeafNode || o&FromSibling != 0
}

// Passage says under which circumstances a message crosses a link. It decides who at the far end gets the message. The
// zero value is an ordinary message, which all subscribers and streams get.
type Passage uint8

// The bits of a Passage.
const (
	// Sideways is set for a message that a hub passes from one leaf node to another. Streams do not get it from the
	// queue, but only as the plain NATS message that crosses while both links are up.
	Sideways Passage = 1 << iota
	// Late is set for a message that has waited in a queue while a link was down. Clean sessions do not get it.
	Late
	// Resync is set for a retained value that is sent only because the far end may lack it. Streams do not get it.
	Resync
	// Replaced is set for a message with the retain flag that is no longer the value of its topic. It is delivered, but
	// not retained.
	Replaced

	// Onward are the bits that a message keeps on further links.
	Onward Passage = Late | Resync

	// passageMask has all valid bits.
	passageMask = 1<<queue.PassageBits - 1
)

// Crossing is what accompanies a message on a link.
type Crossing struct {
	// Offer.At is the message's position in the sender's queue, or zero for a message at QoS 0 that was in no queue.
	// The receiving server adds Offer.After, the position of the message that has to be taken before this one.
	marks.Offer
	// Publisher is a hash of the client that has published the message. The receiver keeps the messages of one
	// publisher in order.
	Publisher uint32
	Passage   Passage
	// Version is that of the topic's value at the sender. It is set only with the retain flag.
	Version Version
}

// Append appends the encoding of the crossing.
func (c *Crossing) Append(dst []byte) []byte {
	dst = append(c.After.Append(c.At.Append(dst)), byte(c.Passage))
	return c.Version.Append(binary.AppendUvarint(dst, uint64(c.Publisher)))
}

// ReadCrossing decodes the output of Crossing.Append.
func ReadCrossing(r *fields.Reader) Crossing {
	return Crossing{
		Offer:   marks.Offer{At: marks.ReadPosition(r), After: marks.ReadPosition(r)},
		Passage: Passage(r.Byte()) & passageMask, Publisher: uint32(r.Uvarint()), Version: ReadVersion(r),
	}
}
