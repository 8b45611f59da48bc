package command

import (
	"encoding/binary"
	"fmt"

	"weir/model/fields"
	"weir/model/rules"
)

// Reader decodes the commands of one batch. It allocates only for kinds that have Args. The zero Reader is empty.
type Reader struct {
	rest    []byte
	end     int // the offset in the batch at which its commands end
	time    int64
	waited  int64
	stamp   rules.Version // or 0
	ordinal int
	err     error
}

// Read starts reading a batch. It fails with ErrMalformed when the header is short or of another version.
func Read(batch []byte) (Reader, error) {
	if len(batch) < HeaderSize {
		return Reader{}, fmt.Errorf("%w: header of %d bytes", ErrMalformed, len(batch))
	}
	r := Reader{rest: batch[HeaderSize:], time: int64(binary.LittleEndian.Uint64(batch[1:9])), ordinal: -1}
	switch batch[0] {
	case Version:
	case versionWaited:
		end := len(r.rest) - 8
		if end < 0 || int64(binary.LittleEndian.Uint64(r.rest[end:])) < 0 {
			return Reader{}, fmt.Errorf("%w: bad time of waiting", ErrMalformed)
		}
		r.rest, r.waited = r.rest[:end], int64(binary.LittleEndian.Uint64(r.rest[end:]))
	default:
		r.stamp = rules.Version(batch[0] ^ stampMark)
		if r.stamp < rules.V1 || r.stamp >= rules.Base {
			return Reader{}, fmt.Errorf("%w: unknown version %d", ErrMalformed, batch[0])
		}
	}
	r.end = HeaderSize + len(r.rest)
	return r, nil
}

// Stamp returns the version of the rules that the batch was stamped with, or 0 if it goes by the version in force.
func (r *Reader) Stamp() rules.Version { return r.stamp }

// Time is the leader's timestamp of the batch in Unix nanoseconds.
func (r *Reader) Time() int64 { return r.time }

// Waited returns the argument of SetWaited, or 0.
func (r *Reader) Waited() int64 { return r.waited }

// Len returns the number of bytes after the current command.
func (r *Reader) Len() int { return len(r.rest) }

// Offset returns the offset in the batch at which the current command ends.
func (r *Reader) Offset() int { return r.end - len(r.rest) }

// Ordinal is the 0-based position of the command that the last Next returned.
func (r *Reader) Ordinal() int { return r.ordinal }

// Err is the reason for which Next stopped early, or nil at the end of the batch.
func (r *Reader) Err() error { return r.err }

// Next decodes the next command into c and reports whether there was one. The slices of c alias the batch.
func (r *Reader) Next(c *Command) bool {
	if r.err != nil || len(r.rest) == 0 {
		return false
	}
	r.ordinal++
	kind := Kind(r.rest[0])
	size, n := binary.Uvarint(r.rest[1:])
	if n <= 0 || size > uint64(len(r.rest)-1-n) {
		r.err = fmt.Errorf("%w: command %d has a bad length", ErrMalformed, r.ordinal)
		return false
	}
	body := r.rest[1+n : 1+n+int(size)]
	r.rest = r.rest[1+n+int(size):]
	if kind != Publish || c.Kind != Publish { // a Publish overwrites all fields of the previous one, and clearing is not free
		*c = Command{Kind: kind}
	}
	f := fields.NewReader(body)
	c.readBody(&f)
	if !f.Done() {
		r.err = fmt.Errorf("%w: command %d of kind %d has a bad body", ErrMalformed, r.ordinal, kind)
		return false
	}
	return true
}

// readBody decodes the body of a command of kind c.Kind.
func (c *Command) readBody(f *fields.Reader) {
	switch c.Kind {
	case Publish:
		c.Subject, c.Header = f.Bytes(), f.Bytes()
		c.Payload = f.Rest()
	case Deliver:
		c.Consumer, c.Token, c.Count, c.MaxBytes, c.Span = f.Uvarint(), f.Uvarint(), f.Uvarint(), f.Uvarint(), readOptional(f)
	case Sent:
		c.Consumer, c.Token, c.StreamSeq, c.ConsumerSeq, c.Count = f.Uvarint(), f.Uvarint(), f.Uvarint(), f.Uvarint(), f.Uvarint()
	case SetOutlets:
		c.Consumer, c.Token, c.Payload = f.Uvarint(), f.Uvarint(), f.Rest()
	case Expedite:
		c.Consumer, c.StreamSeq = f.Uvarint(), f.Uvarint()
	case Ack, Release:
		c.readDelivery(f)
	case Progress:
		c.readDelivery(f)
		c.Repeated = readOptional(f) != 0
	case Nak:
		c.readDelivery(f)
		c.Delay = f.Varint()
		c.Repeated = readOptional(f) != 0
	case Term:
		c.readDelivery(f)
		c.Reason = f.Bytes()
		c.Repeated = readOptional(f) != 0
	case DeadLetter:
		c.Consumer, c.StreamSeq, c.Header, c.Payload = f.Uvarint(), f.Uvarint(), f.Bytes(), f.Rest()
	case Tick, TickToFailure:
		c.Count, c.Span, c.Due = readOptional(f), readOptional(f), int64(readOptional(f))
	case EraseRemoved, FormCatalog, BeginEpoch:
	case Reset, AckCopied:
		c.Consumer, c.StreamSeq = f.Uvarint(), f.Uvarint()
	case Copy, CopySource, Fire, RetryDeadLetter:
		if c.Kind == CopySource {
			c.Origin.Source = f.Bytes()
		}
		o := &c.Origin
		o.Incarnation, o.After, o.Seq, o.Time = f.Uvarint(), f.Uvarint(), f.Uvarint(), f.Varint()
		if c.Kind == Fire || c.Kind == RetryDeadLetter { // they have the layout of Copy, with two unused fields
			c.StreamSeq, c.Due, c.Origin = o.Seq, o.Time, Origin{}
		}
		c.Subject, c.Header = f.Bytes(), f.Bytes()
		c.Payload = f.Rest()
	case PublishBatch:
		c.Atomic = Atomic{ID: f.Bytes(), Members: f.Rest()}
	case MQTT:
		c.Header, c.Payload = f.Bytes(), f.Rest()
	case Forwarded:
		c.Payload = f.Rest()
	case PublishFast:
		c.readFast(f)
	default:
		c.Args = readArgs(c.Kind, f)
	}
}

// readOptional decodes the output of appendOptional.
func readOptional(f *fields.Reader) uint64 {
	if f.Len() == 0 {
		return 0
	}
	return f.Uvarint()
}

// readDelivery decodes the fields that identify a delivery.
func (c *Command) readDelivery(f *fields.Reader) {
	c.Consumer, c.StreamSeq, c.ConsumerSeq, c.Deliveries = f.Uvarint(), f.Uvarint(), f.Uvarint(), f.Uvarint()
}

// Parse decodes a single command without a batch header. It fails with ErrMalformed.
func Parse(data []byte) (Command, error) {
	r := Reader{rest: data, ordinal: -1}
	var c Command
	if !r.Next(&c) || len(r.rest) > 0 {
		return Command{}, fmt.Errorf("%w: %d bytes are not one command", ErrMalformed, len(data))
	}
	return c, nil
}

// Erases reports whether a batch erases messages. An empty or malformed batch erases none.
func Erases(batch []byte) bool {
	if len(batch) == 0 {
		return false
	}

	r, err := Read(batch)
	var c Command
	for err == nil && r.Next(&c) {
		if args, ok := c.Args.(DeleteMsgArgs); ok && !args.NoErase || c.Kind == EraseRemoved {
			return true
		}
	}
	return false
}
