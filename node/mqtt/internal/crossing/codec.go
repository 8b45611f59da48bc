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
// These kinds have fields, of which those in brackets may be absent:
//
//	Greeting  readiness | reason | system id | four bools | [two bools | history]
//	Filters   filters | is complete list | received positions | [slow streams]
//	Message   flags | [run] | number | publisher | [version] | expiry | subject | header | payload
//	Ack       run | number | forbidden count
//
// A reader ignores kinds that it does not know, and fields beyond those that it knows, so that a later release can add
// both.
//
// The run and the number are a message's position in the sender's queue. The queue numbers its messages, and begins a
// new run whenever it might otherwise use a number twice, as after a restart. The run takes eight bytes and seldom
// changes, so a Message has it only when it does. The number 0 means that the message has no position, because it was
// in no queue. Only a retained message has a version.

// The flags of a Message, which take the lower half of one byte.
const (
	// flagRetain marks a retained message.
	flagRetain = 1 << iota
	// flagSkipsSharedSubs says that a member of a shared subscription has got the message at the sender's end.
	flagSkipsSharedSubs
	// flagNewRun says that the run of the position follows. Without this flag, the run is that of the previous message
	// with a position.
	flagNewRun
	// flagForbidden says that the sender has removed the content, because the link's permissions or limits forbid it.
	flagForbidden
)

// envelopeFlagsShift puts the mqtt.EnvelopeFlags of a Message into the upper half of the byte with its flags.
const envelopeFlagsShift = 4

// Writer encodes the frames of one connection. The zero value is ready to use.
type Writer struct {
	// Bytes are the frames that its owner has yet to send.
	Bytes []byte
	// run is the run of the last message with a position.
	run uint64
	// head is scratch space for a frame without its payload.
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
		w.addFilters(f)
	case MessageFrame:
		w.addItem(&f.Item)
		payload = f.Item.Payload
	case AckFrame:
		w.head = f.AckedThrough.Append(w.head)
		w.head = binary.AppendUvarint(w.head, f.ForbiddenCount)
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
	w.head = fields.AppendBool(w.head, g.HasSessionStream)
	w.head = fields.AppendBool(w.head, g.WantsEverything)
	w.head = fields.AppendBool(w.head, g.IsPrimary)
	w.head = fields.AppendBool(w.head, g.JetStreamElsewhere)
	w.head = fields.AppendBool(w.head, g.Restored)
	w.head = fields.AppendBool(w.head, g.KnowsSlowStreams)
	w.head = g.History.Append(w.head)
}

// addFilters appends the fields of a FiltersFrame to w.head.
func (w *Writer) addFilters(f *Frame) {
	w.head = mqtt.AppendLinkFilters(w.head, f.Filters)
	w.head = fields.AppendBool(w.head, f.IsCompleteList)
	w.head = mqtt.AppendReceivedPositions(w.head, f.ReceivedPositions)
	if f.SlowStreams != "" {
		w.head = fields.AppendText(w.head, truncated(f.SlowStreams))
	}
}

// addItem appends an Item, which is the body of a MessageFrame, to w.head. It leaves out the bytes of the payload, so
// that Add copies them only once.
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
	// rest has the bytes that are not decoded yet. Decoded frames point into the same buffer, so bytes that have
	// been consumed are never overwritten.
	rest []byte
	// run is the last run that a message has named; see flagNewRun.
	run uint64
}

// Add copies the next bytes that have arrived on the connection. They need not end where a frame ends.
func (r *Reader) Add(piece []byte) { r.rest = append(r.rest, piece...) }

// Next decodes the next frame, and reports false if that is not complete yet. A frame of more than bytesMax is
// malformed. The caller may keep the slices of the frame for as long as it likes.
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
		f.AckedThrough = marks.ReadPosition(&body)
		f.ForbiddenCount = body.Uvarint()
	}
	if body.Failed() {
		return false, ErrMalformed
	}
	return true, nil
}

// readGreeting decodes the output of addGreeting.
func readGreeting(body *fields.Reader) Greeting {
	var g Greeting
	g.Readiness = Readiness(body.Byte())
	g.Reason = string(body.Bytes())
	g.SystemID = body.Uvarint()
	g.HasSessionStream = body.Bool()
	g.WantsEverything = body.Bool()
	g.IsPrimary = body.Bool()
	g.JetStreamElsewhere = body.Bool()
	if body.Len() > 0 { // Weir 0.14.0 ends the frame here
		g.Restored = body.Bool()
		g.KnowsSlowStreams = body.Bool()
		g.History = mqtt.ReadLinkHistory(body)
	}
	if g.Readiness > CannotQueue || len(g.Reason) > textBytesMax {
		body.Fail()
	}
	return g
}

// readFilters decodes the output of addFilters.
func readFilters(body *fields.Reader, f *Frame) {
	f.Filters = mqtt.ReadLinkFilters(body)
	f.IsCompleteList = body.Bool()
	f.ReceivedPositions = mqtt.ReadReceivedPositions(body)
	if body.Len() > 0 { // an empty SlowStreams is left out
		f.SlowStreams = string(body.Bytes())
	}
	if len(f.SlowStreams) > textBytesMax {
		body.Fail()
	}
}

// readItem decodes the output of addItem, and the payload that follows it.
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
	it.AckPosition = it.At // the ack for a frame names the position that the frame has brought

	const publisherBytes = 4
	if publisher := body.Take(publisherBytes); len(publisher) == publisherBytes {
		it.Publisher = binary.LittleEndian.Uint32(publisher)
	}
	if it.Retain {
		it.Version = mqtt.ReadVersion(body)
	}
	it.Expiry = uint32(body.Uvarint())
	it.Subject, it.Header, it.Payload = body.Bytes(), body.Bytes(), body.Bytes()
}
