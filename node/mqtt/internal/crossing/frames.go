// Package crossing has the protocol by which MQTT messages cross a link (a leaf connection) between two Weir systems, and the parts of its
// two ends that need no server. Package leafqueue puts them together. Its doc.go defines the terms of both packages, and explains why
// each message crosses exactly once.
//
//	frames.go    the frames that the two ends exchange, and their encoding
//	filters.go   the filters by which one end asks the other for messages
//	widen.go     replaces too many filters by fewer, wider ones
//	window.go    how many bytes a sender may have in flight
//	inbox.go     the messages that a receiver has not acknowledged yet
//	pipeline.go  hands those messages to one stream, or to the session table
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
	// Greeting describes its sender: Hello. It is the first frame, and is sent again whenever the Hello changes.
	Greeting Kind = iota + 1
	// Wanted has the filters of its sender: Interests, Complete, Received, SlowStreams.
	Wanted
	// Message carries a message of the sender's queue: Item.
	Message
	// Ack says that the receiver has committed all messages up to a position, so that the sender may delete them: Through, Forbidden.
	Ack
	// Lost says that its sender no longer holds its queue for this link. A link that has silently died must not take the queue back from
	// its successor, so the sender takes the queue again only after the other end has answered with a Greeting.
	Lost
	// Idle asks the hub to make its queue for the leaf node take no more messages, because the leaf node keeps this link although the hub's
	// server has no JetStream. It is repeated for as long as the link lasts.
	Idle
)

// Readiness says whether an end can keep a queue. The values are part of the protocol.
type Readiness uint8

// The states of readiness.
const (
	// Starting means that the server does not know yet. The other end treats it as Able, so that a restart does not switch a link to copies.
	Starting Readiness = iota
	// Able means that the account has its session stream, which holds the queues, or may create it.
	Able
	// Unable means that the end can keep no queue, so that the link sends copies of the messages instead.
	Unable
)

// UnknownSystem is the Hello.System of a server that has no JetStream, or does not know its system yet.
const UnknownSystem = 0

// Hello describes one end of a link to the other.
type Hello struct {
	Readiness Readiness
	// Reason is a phrase for operators that explains Unable.
	Reason string
	// System identifies the data directory of a single server, or the catalog of a cluster, or is UnknownSystem.
	System uint64
	// HasSessionStream says that the account has its session stream, and asks the other end to create its own.
	HasSessionStream bool
	// WantsEverything asks for all messages while the link is up, even if no filter matches. A new subscription then needs no round trip.
	WantsEverything bool
	// IsPrimary is set by one server of a leaf node. Each server of a leaf cluster has a link, and only the primary's carries the queues.
	IsPrimary bool
	// JetStreamElsewhere is set by a server without JetStream if another server of its cluster has JetStream.
	JetStreamElsewhere bool
	// Restored says that a stream of the account comes from a backup. Weir 0.14.0 sends neither this field nor the later ones.
	Restored bool
	// KeepsOverflow says that the end can be asked to keep the messages for a slow stream in its queue, by a filter with mqtt.WantedLater.
	KeepsOverflow bool
	// Continuity is set by the end that has dialed. It lets that end keep its queue when it gets a new user.
	Continuity mqtt.Continuity
}

// textBytesMax bounds Hello.Reason and Frame.SlowStreams, which monitoring shows.
const textBytesMax = 512

// Frame is one unit of the protocol. Its Kind says which of the other fields it uses.
type Frame struct {
	Kind  Kind
	Hello Hello

	// Interests are the filters that have changed. If Complete is set, they replace all earlier filters.
	Interests []mqtt.Interest
	Complete  bool
	// Received has the highest number of each run that the sessions of the frame's sender have taken, or is nil. It lets the other end
	// notice that those sessions have gone back to a backup, and send the retained values again.
	Received *marks.List
	// SlowStreams names, for operators, the streams whose messages the other end is asked to keep in its queue.
	SlowStreams string

	Item Item

	// Through is the position of the last message that is acknowledged. Forbidden counts the newly acknowledged items with Item.Forbidden.
	Through   marks.Position
	Forbidden uint64
}

// The flags of a Message, which take the lower half of one byte.
const (
	flagRetain = 1 << iota
	flagUnshared
	// flagNewRun says that the run of the position follows. Without this flag, the run is that of the previous message with a position.
	flagNewRun
	flagForbidden
)

// passageShift puts the mqtt.Passage of a Message into the upper half of the byte with its flags.
const passageShift = 4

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
	case Greeting:
		w.addHello(&f.Hello)
	case Wanted:
		w.head = mqtt.AppendInterests(w.head, f.Interests)
		w.head = fields.AppendBool(w.head, f.Complete)
		w.head = mqtt.AppendReceived(w.head, f.Received)
		if f.SlowStreams != "" {
			w.head = fields.AppendText(w.head, f.SlowStreams[:min(len(f.SlowStreams), textBytesMax)])
		}
	case Message:
		w.addItem(&f.Item)
		payload = f.Item.Payload
	case Ack:
		w.head = binary.AppendUvarint(f.Through.Append(w.head), f.Forbidden)
	}
	w.Bytes = binary.AppendUvarint(w.Bytes, uint64(len(w.head)+len(payload)))
	w.Bytes = append(append(w.Bytes, w.head...), payload...)
}

// addHello appends the fields of a Greeting to w.head.
func (w *Writer) addHello(h *Hello) {
	w.head = append(w.head, byte(h.Readiness))
	w.head = fields.AppendText(w.head, h.Reason[:min(len(h.Reason), textBytesMax)])
	w.head = binary.AppendUvarint(w.head, h.System)
	for _, flag := range [...]bool{h.HasSessionStream, h.WantsEverything, h.IsPrimary, h.JetStreamElsewhere, h.Restored, h.KeepsOverflow} {
		w.head = fields.AppendBool(w.head, flag)
	}
	w.head = h.Continuity.Append(w.head)
}

// addItem appends a message to w.head, except for the bytes of its payload, which Add copies only once.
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

// Next decodes the next frame, and reports false if that is not complete yet. A frame of more than bytesMax is malformed. The slices of
// the frame stay valid.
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
	case Greeting:
		f.Hello = readHello(&body)
	case Wanted:
		readWanted(&body, f)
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

// readHello decodes the output of addHello.
func readHello(body *fields.Reader) Hello {
	h := Hello{
		Readiness: Readiness(body.Byte()), Reason: string(body.Bytes()), System: body.Uvarint(),
		HasSessionStream: body.Bool(), WantsEverything: body.Bool(), IsPrimary: body.Bool(), JetStreamElsewhere: body.Bool(),
	}
	if body.Len() > 0 { // Weir 0.14.0 ends the frame here
		h.Restored, h.KeepsOverflow, h.Continuity = body.Bool(), body.Bool(), mqtt.ReadContinuity(body)
	}
	if h.Readiness > Unable || len(h.Reason) > textBytesMax {
		body.Fail()
	}
	return h
}

// readWanted decodes the fields of a frame of the kind Wanted.
func readWanted(body *fields.Reader, f *Frame) {
	f.Interests, f.Complete, f.Received = mqtt.ReadInterests(body), body.Bool(), mqtt.ReadReceived(body)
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
