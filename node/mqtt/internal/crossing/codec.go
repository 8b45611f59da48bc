package crossing

import (
	"encoding/binary"
	"errors"
	"slices"

	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt"
)

// This file encodes the frames by which two Weir systems exchange MQTT messages over a leaf connection. frames.go says
// what the frames mean.
//
// The frames of one direction form a stream of bytes, which the connection carries in pieces, so a frame may exceed
// max_payload. Each frame is laid out as
//
//	length (uvarint) | kind (1 byte) | the fields of that kind
//
// A reader ignores kinds that it does not know, and fields beyond those that it knows, so that a later release can add
// both. The most frequent frame is Message, whose fields are
//
//	flags | [run] | number | publisher | [version] | expiry | subject | header | payload
//
// The run and the number are the message's position in the sender's queue. The run takes eight bytes and seldom
// changes, so it is sent only when it does. Only a retained message has a version.

// The flags of a Message, which take the lower half of one byte.
const (
	flagRetain = 1 << iota
	flagSkipsSharedSubs
	// flagNewRun says that the run of the position follows. Without this flag, the run is that of the previous message
	// with a position.
	flagNewRun
	flagForbidden
)

// envelopeFlagsShift puts the mqtt.EnvelopeFlags of a Message into the upper half of the byte with its flags.
const envelopeFlagsShift = 4

// Writer encodes the frames of one connection. The zero value is ready to use.
type Writer struct {
	// Bytes are the frames that its owner has yet to send.
	Bytes []byte
	// run is the run of the last message with a position. head is scratch space for a frame without its payload.
	run  uint64
	head []byte
}

// Add appends a frame to Bytes.
func (w *Writer) Add(f *Frame) {
	w.head = append(w.head[:0], byte(f.Kind))
	var payload []byte
	switch f.Kind {
	case GreetingFrame:
		w.addGreeting(&f.Greeting)
	case FiltersFrame:
		w.head = mqtt.AppendLinkFilters(w.head, f.Filters)
		w.head = fields.AppendBool(w.head, f.IsCompleteList)
		w.head = mqtt.AppendReceivedPositions(w.head, f.ReceivedPositions)
		if f.SlowStreams != "" {
			w.head = fields.AppendText(w.head, truncated(f.SlowStreams))
		}
	case MessageFrame:
		w.addItem(&f.Item)
		payload = f.Item.Payload
	case AckFrame:
		w.head = binary.AppendUvarint(f.AckedThrough.Append(w.head), f.ForbiddenCount)
	}
	w.Bytes = binary.AppendUvarint(w.Bytes, uint64(len(w.head)+len(payload)))
	w.Bytes = append(append(w.Bytes, w.head...), payload...)
}

// truncated cuts a text for operators to the length that a frame may carry.
func truncated(text string) string { return text[:min(len(text), textBytesMax)] }

// addGreeting appends the fields of a Greeting to w.head.
func (w *Writer) addGreeting(g *Greeting) {
	w.head = append(w.head, byte(g.Readiness))
	w.head = fields.AppendText(w.head, truncated(g.Reason))
	w.head = binary.AppendUvarint(w.head, g.SystemID)
	flags := [...]bool{g.HasSessionStream, g.WantsEverything, g.IsPrimary, g.JetStreamElsewhere, g.Restored, g.KnowsSlowStreams}
	for _, flag := range flags {
		w.head = fields.AppendBool(w.head, flag)
	}
	w.head = g.History.Append(w.head)
}

// addItem appends a message to w.head, except for the bytes of its payload, which Add copies only once.
func (w *Writer) addItem(it *Item) {
	flags := byte(it.Flags) << envelopeFlagsShift
	if it.Retain {
		flags |= flagRetain
	}
	if it.SkipsSharedSubs {
		flags |= flagSkipsSharedSubs
	}
	if it.Forbidden {
		flags |= flagForbidden
	}
	if it.HasPosition() && it.At.Run != w.run {
		w.run = it.At.Run
		w.head = binary.LittleEndian.AppendUint64(append(w.head, flags|flagNewRun), w.run)
	} else {
		w.head = append(w.head, flags)
	}

	w.head = binary.AppendUvarint(w.head, it.At.Number)
	w.head = binary.LittleEndian.AppendUint32(w.head, it.Publisher)
	if it.Retain {
		w.head = it.Version.Append(w.head)
	}
	w.head = binary.AppendUvarint(w.head, uint64(it.Expiry))
	w.head = fields.AppendBytes(w.head, it.Subject)
	w.head = fields.AppendBytes(w.head, it.Header)
	w.head = binary.AppendUvarint(w.head, uint64(len(it.Payload)))
}

// ErrMalformed is the error for frames that cannot be decoded, or are too large.
var ErrMalformed = errors.New("malformed frame of the queue for MQTT messages")

// Reader decodes the frames of one connection. The zero value is ready to use.
type Reader struct {
	// rest has the bytes that are not decoded yet. Items alias the bytes before them, so it is only ever appended to.
	rest []byte
	// run is the last run that a message has named; see flagNewRun.
	run uint64
}

// Add adds a piece of the stream, which it copies.
func (r *Reader) Add(piece []byte) { r.rest = append(r.rest, piece...) }

// Next decodes the next frame, and reports false if that is not complete yet. A frame of more than bytesMax is
// malformed. The slices of the frame stay valid.
func (r *Reader) Next(f *Frame, bytesMax int) (ok bool, err error) {
	size, n := binary.Uvarint(r.rest) // n is negative if the size overflows, and 0 if its bytes have not all arrived
	switch {
	case n < 0 || size > uint64(bytesMax):
		return false, ErrMalformed
	case n == 0 && len(r.rest) == 0:
		r.rest = nil // an idle link keeps no buffer
		return false, nil
	case n == 0 || size > uint64(len(r.rest)-n):
		return false, nil
	}

	body := fields.NewReader(slices.Clip(r.rest[n : n+int(size)]))
	r.rest = r.rest[n+int(size):]
	*f = Frame{Kind: Kind(body.Byte())}
	switch f.Kind {
	case GreetingFrame:
		f.Greeting = readGreeting(&body)
	case FiltersFrame:
		readFilters(&body, f)
	case MessageFrame:
		r.readItem(&body, &f.Item)
	case AckFrame:
		f.AckedThrough, f.ForbiddenCount = marks.ReadPosition(&body), body.Uvarint()
	}
	if body.Failed() {
		return false, ErrMalformed
	}
	return true, nil
}

// readGreeting decodes the output of addGreeting.
func readGreeting(body *fields.Reader) Greeting {
	g := Greeting{
		Readiness: Readiness(body.Byte()), Reason: string(body.Bytes()), SystemID: body.Uvarint(),
		HasSessionStream: body.Bool(), WantsEverything: body.Bool(), IsPrimary: body.Bool(), JetStreamElsewhere: body.Bool(),
	}
	if body.Len() > 0 { // Weir 0.14.0 ends the frame here
		g.Restored, g.KnowsSlowStreams, g.History = body.Bool(), body.Bool(), mqtt.ReadLinkHistory(body)
	}
	if g.Readiness > CannotQueue || len(g.Reason) > textBytesMax {
		body.Fail()
	}
	return g
}

// readFilters decodes the fields of a FiltersFrame.
func readFilters(body *fields.Reader, f *Frame) {
	f.Filters, f.IsCompleteList, f.ReceivedPositions = mqtt.ReadLinkFilters(body), body.Bool(), mqtt.ReadReceivedPositions(body)
	if body.Len() > 0 { // an empty SlowStreams is left out
		f.SlowStreams = string(body.Bytes())
	}
	if len(f.SlowStreams) > textBytesMax {
		body.Fail()
	}
}

// readItem decodes the output of addItem, and the payload behind it.
func (r *Reader) readItem(body *fields.Reader, it *Item) {
	flags := body.Byte()
	it.Flags = mqtt.EnvelopeFlags(flags >> envelopeFlagsShift)
	it.Retain = flags&flagRetain != 0
	it.SkipsSharedSubs = flags&flagSkipsSharedSubs != 0
	it.Forbidden = flags&flagForbidden != 0
	if flags&flagNewRun != 0 {
		r.run = body.Fixed64()
	}
	if number := body.Uvarint(); number != 0 {
		it.At = marks.Position{Run: r.run, Number: number}
	}

	const publisherBytes = 4
	if publisher := body.Take(publisherBytes); len(publisher) == publisherBytes {
		it.Publisher = binary.LittleEndian.Uint32(publisher)
	}
	if it.Retain {
		it.Version = mqtt.ReadVersion(body)
	}
	it.Expiry = uint32(body.Uvarint())
	it.Subject, it.Header, it.Payload = body.Bytes(), body.Bytes(), body.Bytes()
	it.AckPosition = it.At
}
