package marks

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"weir/model/header"
)

// An offer travels to a stream as the first field of the message's header. The value of that field ends with the first line of the original
// header, so the stream gets the original back without a copy:
//
//	NATS/1.0
//	Weir-Crossing: 64 HEXADECIMAL DIGITS NATS/1.0
//	Nmqtt-Pub: 1

const (
	firstLine   = "NATS/1.0\r\n"
	offerStart  = firstLine + header.Crossing + ": "
	offerBytes  = 4 * 8
	headerStart = len(offerStart) + 2*offerBytes + len(" ")
)

// CanCarry reports whether AppendHeader can add an offer to a header: it has fields, and no status.
func CanCarry(hdr []byte) bool { return bytes.HasPrefix(hdr, []byte(firstLine)) }

// AppendHeader appends a header that CanCarry the offer, with the offer.
func (o Offer) AppendHeader(dst, hdr []byte) []byte {
	var raw [offerBytes]byte
	for i, value := range [...]uint64{o.At.Run, o.At.Number, o.After.Run, o.After.Number} {
		binary.BigEndian.PutUint64(raw[8*i:], value)
	}
	dst = hex.AppendEncode(append(dst, offerStart...), raw[:])
	return append(append(dst, ' '), hdr...)
}

// HasOffer reports whether a header begins like the output of AppendHeader.
func HasOffer(hdr []byte) bool {
	return len(hdr) >= headerStart && string(hdr[:len(offerStart)]) == offerStart
}

// CutHeader undoes AppendHeader. original aliases hdr, and is all of it if hdr has no offer.
func CutHeader(hdr []byte) (o Offer, original []byte, found bool) {
	if !HasOffer(hdr) || !CanCarry(hdr[headerStart:]) {
		return Offer{}, hdr, false
	}
	var raw [offerBytes]byte
	if _, err := hex.Decode(raw[:], hdr[len(offerStart):headerStart-1]); err != nil {
		return Offer{}, hdr, false
	}

	value := func(i int) uint64 { return binary.BigEndian.Uint64(raw[8*i:]) }
	return Offer{At: Position{Run: value(0), Number: value(1)}, After: Position{Run: value(2), Number: value(3)}}, hdr[headerStart:], true
}
