package subs

import (
	"encoding/binary"
	"math"

	"weir/model/fields"
	"weir/spec/ident"
)

// Delivery is what the leader of a stream tells the server of a reader about a delivery of a consumer. No client sees it. It is zero for all
// other messages, and for the deliveries of ordered consumers, whose clients notice a gap themselves.
type Delivery struct {
	// GiveBackToken lets the server of the reader return the delivery if it reaches no client. It is 0 if that is not possible.
	GiveBackToken uint64
	// Term is the Raft term of the leader if the consumer is a push consumer, and otherwise 0.
	Term uint64
	// Reader, unless it is 0, is the only server that has a reader of the subject, and so the only one that learns the token from a routed
	// message. That reader spells out Spelled bytes of the subject.
	Reader  ident.Server
	Spelled uint16
	Traits  Traits
}

// Traits say what the loss or the delay of a delivery would mean. The values are part of the protocol between servers.
type Traits uint16

const (
	// InOrder is set under the ack policies "all" and "none". A reader that gets a later delivery first would miss this one.
	InOrder Traits = 1 << iota
	// Repeated is set if the delivery count is above 1.
	Repeated
	// Retried is set if the message is delivered again unless it gets an ack of its own.
	Retried
	// FewAttempts is set, along with Retried, for a push consumer with max_deliver. It uses up attempts whether or not its client is there.
	FewAttempts
)

// Has reports whether a trait is set.
func (t Traits) Has(trait Traits) bool { return t&trait != 0 }

// Append encodes the delivery for another server. The result is longer than a Requester, whose place it takes in a frame. So it needs no
// version: a server that does not know it ignores it.
func (d *Delivery) Append(dst []byte, to ident.Server) []byte {
	var token uint64
	if to == d.Reader {
		token = d.GiveBackToken
	}
	dst = binary.LittleEndian.AppendUint64(dst, token)
	for _, n := range [...]uint64{uint64(d.Traits), d.Term, uint64(d.Spelled)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// ParseDelivery undoes Append, apart from Reader. It returns the zero value for any other bytes.
func ParseDelivery(data []byte) Delivery {
	const tokenBytes = 8
	if len(data) <= tokenBytes {
		return Delivery{}
	}
	r := fields.NewReader(data[tokenBytes:])
	d := Delivery{
		GiveBackToken: binary.LittleEndian.Uint64(data),
		Traits:        Traits(r.Uvarint()), Term: r.Uvarint(), Spelled: uint16(min(r.Uvarint(), math.MaxUint16)),
	}
	if r.Failed() {
		return Delivery{}
	}
	return d
}
