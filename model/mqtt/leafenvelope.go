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
//   - Its EnvelopeFlags say under which circumstances it crosses a link, and so who gets it on the other side.
//   - A LinkEnvelope is all that is sent along with it: those flags, and the position by which the receiver recognizes
//     it when it is sent a second time.
//
// For example, a device publishes at the site north, and a session at the site south subscribes:
//
//	                    north ---------> hub -------------------> south
//	Origin              0                FromLeafNode             FromHub|FromSibling
//	flags on the link         none             BetweenLeafNodes
//
// The encodings are part of the log format and of the protocol between systems.

// Origin says how a message has entered a system. The zero value is a publisher of the system itself.
type Origin uint8

// The bits of an Origin. A message first travels from leaf nodes to hubs, and then from hubs to leaf nodes, so it
// cannot circle.
const (
	// FromHub says that the message has come from a hub. It goes to no further hub.
	FromHub Origin = 1 << iota
	// FromLeafNode says that the message has come from a leaf node. It goes to no leaf node that an operator has
	// isolated from the others.
	FromLeafNode
	// FromSibling says that a hub has passed the message on from another of its leaf nodes.
	FromSibling
	// onlyCopy marks a retained message as data of this system, which a restore must not overwrite, because no link of
	// this account would bring it again. Either a leaf node without MQTT sessions has handed it to this system, or it
	// has come over the link of another account.
	onlyCopy

	// unknownOrigin is for an imported message that is only for this account's own clients, and whose way here is not
	// recorded. To be safe, it goes neither to hubs nor to isolated leaf nodes.
	unknownOrigin Origin = FromHub | FromLeafNode
)

// fromOtherLeafNode reports whether a message that goes on to a leaf node has come from another leaf node.
func (o Origin) fromOtherLeafNode() bool {
	// FromLeafNode counts only without FromHub, because both together may be unknownOrigin.
	fromOwnLeafNode := o&(FromHub|FromLeafNode) == FromLeafNode
	return fromOwnLeafNode || o&FromSibling != 0
}

// EnvelopeFlags say under which circumstances a message crosses a link. They decide who at the far end gets the
// message. The zero value is an ordinary message, which all subscribers and streams get.
type EnvelopeFlags uint8

// The bits of EnvelopeFlags.
const (
	// BetweenLeafNodes is set for a message that a hub passes from one leaf node to another. Streams do not get it from
	// the queue, so a hub need not keep each site's readings for the streams of all other sites. They get only the live
	// message, the unconfirmed NATS message that also crosses while both links are up.
	BetweenLeafNodes EnvelopeFlags = 1 << iota
	// DelayedByOutage is set for a message that has waited in a queue while a link was down. Clean sessions do not get
	// it, because they may not have existed when it was published.
	DelayedByOutage
	// ResentRetained is set for a retained message that is sent only because the far end may lack it. Streams do not
	// get it, because nobody has just published it.
	ResentRetained
	// ReplacedRetained is set for a message with the retain flag whose topic has got a newer retained message since. It
	// is delivered, but not retained.
	ReplacedRetained

	// FlagsKeptOnRelay are the bits that a message keeps on further links.
	FlagsKeptOnRelay EnvelopeFlags = DelayedByOutage | ResentRetained

	// allEnvelopeFlags has all valid bits.
	allEnvelopeFlags = 1<<queue.EnvelopeFlagBits - 1
)

// LinkEnvelope is what accompanies a message on a link.
type LinkEnvelope struct {
	// Offer has two positions, At and After. A position is a number that a message keeps however often it is sent. At
	// is the message's own position in the sender's queue, or zero for a message at QoS 0 that was in no queue. After
	// is added by the receiving server, and names the message that has to be taken before this one.
	marks.Offer
	// Publisher is a hash of the client that has published the message. The receiver keeps the messages of one
	// publisher in order.
	Publisher uint32
	Flags     EnvelopeFlags
	// Version is that of the topic's latest retained message at the sender. It is set only with the retain flag.
	Version Version
}

// EnvelopeOf returns the envelope for a message that a leaf queue is sending. s is the queue's session, and subject is
// that of the message.
func (t *Table) EnvelopeOf(s *Session, d *Delivery, subject []byte) LinkEnvelope {
	_, publisher := s.leaf.orderKeys(d.Seq)
	envelope := LinkEnvelope{Publisher: uint32(publisher), Flags: EnvelopeFlags(d.EnvelopeFlags)}
	envelope.At = s.leaf.position(d)
	if d.Seq <= s.leaf.delayedThroughSeq {
		envelope.Flags |= DelayedByOutage
	}
	if d.Retain && len(subject) > 0 { // the subject is empty if the message is no longer stored
		envelope.describeRetained(d.Seq, t.retained.Latest(subject))
	}
	return envelope
}

// Append appends the encoding of the envelope.
func (e *LinkEnvelope) Append(dst []byte) []byte {
	dst = e.At.Append(dst)
	dst = e.After.Append(dst)
	dst = append(dst, byte(e.Flags))
	dst = binary.AppendUvarint(dst, uint64(e.Publisher))
	return e.Version.Append(dst)
}

// ReadLinkEnvelope decodes the output of LinkEnvelope.Append.
func ReadLinkEnvelope(r *fields.Reader) LinkEnvelope {
	return LinkEnvelope{
		Offer:     marks.Offer{At: marks.ReadPosition(r), After: marks.ReadPosition(r)},
		Flags:     EnvelopeFlags(r.Byte()) & allEnvelopeFlags,
		Publisher: uint32(r.Uvarint()),
		Version:   ReadVersion(r),
	}
}

// Has reports whether at least one of the given flags is set.
func (f EnvelopeFlags) Has(flags EnvelopeFlags) bool { return f&flags != 0 }

// HasPosition reports whether the message has a position in the sender's queue. A message at QoS 0 that was in no queue
// has none, and is neither acknowledged nor repeated.
func (e *LinkEnvelope) HasPosition() bool { return e.At.Number != 0 }
