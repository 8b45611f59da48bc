package command

import (
	"encoding/binary"
	"fmt"

	"weir/model/fields"
)

// A PublishBatch carries the messages of one atomic batch. Each is its subject, header and payload, with the length of each
// in front as a uvarint.

// AppendMember appends a message to Atomic.Members.
func AppendMember(dst, subject, header, payload []byte) []byte {
	dst = fields.AppendBytes(dst, subject)
	dst = fields.AppendBytes(dst, header)
	return fields.AppendBytes(dst, payload)
}

// Members reads the messages of an atomic batch without allocating.
type Members struct{ fields fields.Reader }

// Members returns a reader of the messages of a PublishBatch.
func (c *Command) Members() Members { return Members{fields.NewReader(c.Atomic.Members)} }

// Next returns the next message, and false when there is none or when the rest is malformed. The slices alias the command.
func (m *Members) Next() (subject, header, payload []byte, ok bool) {
	if m.fields.Failed() || m.fields.Done() {
		return nil, nil, nil, false
	}
	subject, header, payload = m.fields.Bytes(), m.fields.Bytes(), m.fields.Bytes()
	return subject, header, payload, !m.fields.Failed()
}

// Len counts the messages that Next has yet to return.
func (m *Members) Len() (n int) {
	rest := *m
	for _, _, _, ok := rest.Next(); ok; _, _, _, ok = rest.Next() {
		n++
	}
	return n
}

// Done reports whether every message has been read and none was malformed.
func (m *Members) Done() bool { return m.fields.Done() }

// FastOp is the operation of a message in a fast batch. The values are those in the publisher's reply subject.
type FastOp uint8

// The closed set of operations.
const (
	// FastStart begins a batch with its first message.
	FastStart FastOp = iota
	// FastAppend adds a message.
	FastAppend
	// FastCommit adds the last message and ends the batch.
	FastCommit
	// FastEnd ends the batch; its message is not stored.
	FastEnd
	// FastPing asks for the last acknowledgement again; its message is not stored.
	FastPing
)

var fastOpNames = [...]string{FastStart: "start", FastAppend: "append", FastCommit: "commit", FastEnd: "end", FastPing: "ping"}

// String implements fmt.Stringer.
func (op FastOp) String() string {
	if int(op) < len(fastOpNames) {
		return fastOpNames[op]
	}
	return fmt.Sprintf("FastOp(%d)", uint8(op))
}

// Fast holds the batch parameters of a message in a fast batch.
type Fast struct {
	// ID identifies the batch in its stream.
	ID []byte
	// Seq is the position of the message in the batch, from 1.
	Seq uint64
	// Flow is the publisher's maximum number of messages per acknowledgement.
	Flow uint16
	// Op is the operation.
	Op FastOp
	// GapOK is set if the batch continues after lost messages.
	GapOK bool
	// IdleNanos is the batch's idle timeout. Only the first message carries it.
	IdleNanos int64
}

const fastGapOK = 0x80

// appendFast appends a PublishFast, whose message is copied once.
func appendFast(dst []byte, c *Command) []byte {
	var scratch [2 + 4*binary.MaxVarintLen64]byte
	op := byte(c.Fast.Op)
	if c.Fast.GapOK {
		op |= fastGapOK
	}
	head := appendUvarints(append(scratch[:0], op), c.Fast.Seq, uint64(c.Fast.Flow))
	if c.Fast.Seq == 1 {
		head = binary.AppendVarint(head, c.Fast.IdleNanos)
	}
	size := len(head) + uvarintLen(len(c.Fast.ID)) + len(c.Fast.ID) + uvarintLen(len(c.Subject)) + len(c.Subject) +
		uvarintLen(len(c.Header)) + len(c.Header) + len(c.Payload)
	dst = binary.AppendUvarint(append(dst, byte(PublishFast)), uint64(size))
	dst = append(dst, head...)
	dst = fields.AppendBytes(dst, c.Fast.ID)
	dst = fields.AppendBytes(dst, c.Subject)
	dst = fields.AppendBytes(dst, c.Header)
	return append(dst, c.Payload...)
}

// readFast decodes the body of a PublishFast.
func (c *Command) readFast(f *fields.Reader) {
	op := f.Byte()
	c.Fast.Op, c.Fast.GapOK = FastOp(op&^fastGapOK), op&fastGapOK != 0
	c.Fast.Seq = f.Uvarint()
	flow := f.Uvarint()
	if c.Fast.Op > FastPing || flow > 1<<16-1 {
		f.Fail()
	}
	c.Fast.Flow = uint16(flow)
	if c.Fast.Seq == 1 {
		c.Fast.IdleNanos = f.Varint()
	}
	c.Fast.ID, c.Subject, c.Header = f.Bytes(), f.Bytes(), f.Bytes()
	c.Payload = f.Rest()
}
