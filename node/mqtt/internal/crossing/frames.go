// Package crossing has the protocol between the two ends of a leaf queue, and the parts of an end that need no server.
// docs/internals/protocols.md describes the whole.
//
//	frames.go   what the ends say to each other
//	filters.go  what an end asks of the other, within a bound
//	widen.go    how too many filters become fewer
//	window.go   how much a sender has under way
//	inbox.go    the messages that a receiver has not acknowledged yet
//	feed.go     their way into one stream, or into the sessions
package crossing

import (
	"encoding/binary"
	"errors"
	"slices"

	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt"
)

//go:generate go tool stringer -type=Kind,Readiness,Asker -output=enum_string.go

// The frames of one direction form a stream of bytes, which the leaf connection carries in pieces. So a frame may exceed max_payload. Each
// frame is its length, its kind and its fields. A reader ignores kinds that it does not know, and fields beyond those that it knows.

// Kind is the type of a frame. The values are part of the protocol.
type Kind uint8

// The kinds of frames. Each comment lists the fields of Frame that the kind uses.
const (
	// Greeting is the first frame, and is sent again whenever it changes: Hello.
	Greeting Kind = iota + 1
	// Wanted says what its sender wants: Interests, Whole, Received, SlowStreams.
	Wanted
	// Message carries a message: Item. One without a subject only takes up its number.
	Message
	// Ack says that all messages up to one are settled: Through, Forbidden.
	Ack
	// Lost says that an end no longer holds its queue for this connection. It takes the queue again only after the other end has greeted it.
	Lost
	// Stays says that a spoke with a queue keeps this connection to a server without JetStream. It is repeated for as long as that lasts.
	Stays
)

// Readiness says whether an end can keep a queue. The values are part of the protocol.
type Readiness uint8

// The states of readiness.
const (
	// Starting is that of a server which does not know yet. The other end assumes the best, because its queue may have waited for it.
	Starting Readiness = iota
	Able
	Unable
)

// Hello describes an end.
type Hello struct {
	Readiness Readiness
	// Why is a phrase that explains Unable.
	Why string
	// System identifies the data directory, or the catalog of the cluster. It is 0 while that is not known.
	System uint64
	// HasSessions asks the other end to create its session stream. Everything is as in mqtt.LeafLogin.
	HasSessions, Everything bool
	// Carries is set by the server of a spoke whose connection carries the queues of both directions.
	Carries bool
	// Elsewhere is set by a server without JetStream if another server of its cluster has JetStream.
	Elsewhere bool
	// Restored is as in mqtt.LeafIdentity. KeepsOverflow is set by an end that may be sent mqtt.WantedLater. Weir 0.14.0 sends neither.
	Restored, KeepsOverflow bool
}

// whyBytesMax bounds Hello.Why and Frame.SlowStreams, which monitoring shows.
const whyBytesMax = 512

// Frame is one thing that an end tells the other.
type Frame struct {
	Kind      Kind
	Hello     Hello
	Interests []mqtt.Interest
	Whole     bool
	// Received and SlowStreams are as in mqtt.LeafArgs.
	Received    *marks.List
	SlowStreams string
	Item        Item
	Through     marks.Position
	// Forbidden is as in mqtt.LeafArgs.
	Forbidden uint64
}

// The flags of a Message. Its passage follows them in the same byte.
const (
	flagRetain = 1 << iota
	flagUnshared
	flagNewRun
	flagForbidden
	passageShift = 4
)

// Writer encodes the frames of one connection. The zero value is ready to use.
type Writer struct {
	// Bytes are the frames that its owner has yet to send.
	Bytes []byte
	// run is that of the last message. head is scratch space.
	run  uint64
	head []byte
}

// Add appends a frame to Bytes.
func (w *Writer) Add(f *Frame) {
	w.head = append(w.head[:0], byte(f.Kind))
	var payload []byte
	switch f.Kind {
	case Greeting:
		h := &f.Hello
		w.head = fields.AppendText(append(w.head, byte(h.Readiness)), h.Why[:min(len(h.Why), whyBytesMax)])
		w.head = binary.AppendUvarint(w.head, h.System)
		w.head = fields.AppendBool(fields.AppendBool(fields.AppendBool(w.head, h.HasSessions), h.Everything), h.Carries)
		w.head = fields.AppendBool(fields.AppendBool(fields.AppendBool(w.head, h.Elsewhere), h.Restored), h.KeepsOverflow)
	case Wanted:
		w.head = mqtt.AppendReceived(fields.AppendBool(mqtt.AppendInterests(w.head, f.Interests), f.Whole), f.Received)
		if f.SlowStreams != "" {
			w.head = fields.AppendText(w.head, f.SlowStreams[:min(len(f.SlowStreams), whyBytesMax)])
		}
	case Message:
		w.addItem(&f.Item)
		payload = f.Item.Payload
	case Ack:
		w.head = binary.AppendUvarint(f.Through.Append(w.head), f.Forbidden)
	}
	w.Bytes = append(append(binary.AppendUvarint(w.Bytes, uint64(len(w.head)+len(payload))), w.head...), payload...)
}

// addItem adds all of a message to the head but the bytes of its payload.
func (w *Writer) addItem(it *Item) {
	flags := byte(it.Passage) << passageShift
	if it.Retain {
		flags |= flagRetain
	}
	if it.Unshared {
		flags |= flagUnshared
	}
	if it.Forbidden {
		flags |= flagForbidden
	}
	if it.At.Number != 0 && it.At.Run != w.run {
		w.run = it.At.Run
		w.head = binary.LittleEndian.AppendUint64(append(w.head, flags|flagNewRun), w.run)
	} else {
		w.head = append(w.head, flags)
	}

	w.head = binary.LittleEndian.AppendUint32(binary.AppendUvarint(w.head, it.At.Number), it.Publisher)
	if it.Retain {
		w.head = it.Version.Append(w.head)
	}
	w.head = binary.AppendUvarint(w.head, uint64(it.Expiry))
	w.head = binary.AppendUvarint(fields.AppendBytes(fields.AppendBytes(w.head, it.Subject), it.Header), uint64(len(it.Payload)))
}

// ErrMalformed is the error for frames that cannot be decoded, or are too large.
var ErrMalformed = errors.New("malformed frame of the queue for MQTT messages")

// Reader decodes the frames of one connection. The zero value is ready to use.
type Reader struct {
	// rest has the bytes that are not decoded yet. Items alias the bytes before them, so it is only ever appended to.
	rest []byte
	run  uint64
}

// Add adds a piece of the stream, which it copies.
func (r *Reader) Add(piece []byte) { r.rest = append(r.rest, piece...) }

// Next decodes the next frame, and reports false if that is not complete yet. A frame of more than bytesMax is malformed. The slices of
// the frame stay valid.
func (r *Reader) Next(f *Frame, bytesMax int) (ok bool, err error) {
	size, n := binary.Uvarint(r.rest)
	switch {
	case n < 0 || size > uint64(bytesMax):
		return false, ErrMalformed
	case n == 0 && len(r.rest) == 0:
		r.rest = nil
		return false, nil
	case n == 0 || size > uint64(len(r.rest)-n):
		return false, nil
	}

	body := fields.NewReader(slices.Clip(r.rest[n : n+int(size)]))
	r.rest = r.rest[n+int(size):]
	*f = Frame{Kind: Kind(body.Byte())}
	switch f.Kind {
	case Greeting:
		f.Hello = Hello{
			Readiness: Readiness(body.Byte()), Why: string(body.Bytes()), System: body.Uvarint(),
			HasSessions: body.Bool(), Everything: body.Bool(), Carries: body.Bool(), Elsewhere: body.Bool(),
		}
		if body.Len() > 0 {
			f.Hello.Restored, f.Hello.KeepsOverflow = body.Bool(), body.Bool()
		}
		if f.Hello.Readiness > Unable || len(f.Hello.Why) > whyBytesMax {
			body.Fail()
		}
	case Wanted:
		f.Interests, f.Whole, f.Received = mqtt.ReadInterests(&body), body.Bool(), mqtt.ReadReceived(&body)
		if body.Len() > 0 {
			f.SlowStreams = string(body.Bytes())
		}
		if len(f.SlowStreams) > whyBytesMax {
			body.Fail()
		}
	case Message:
		r.readItem(&body, &f.Item)
	case Ack:
		f.Through, f.Forbidden = marks.ReadPosition(&body), body.Uvarint()
	}
	if body.Failed() {
		return false, ErrMalformed
	}
	return true, nil
}

func (r *Reader) readItem(body *fields.Reader, it *Item) {
	flags := body.Byte()
	it.Retain, it.Unshared, it.Passage = flags&flagRetain != 0, flags&flagUnshared != 0, mqtt.Passage(flags>>passageShift)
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
	it.Ack = it.At
}
