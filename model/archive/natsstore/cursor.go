package natsstore

import (
	"errors"
	"fmt"
	"io"

	"weir/model/archive"
)

// Cursor is the second pass over the files of a stream.
type Cursor struct {
	stream *Stream
	files  files
	blocks []block // still to come
	block  block
	reader blockReader
	record record
	wanted uint64 // the next message, or 0 at the end
}

// Messages returns a cursor before the first message.
func (s *Stream) Messages() *Cursor {
	first, _ := s.live.First()
	return &Cursor{stream: s, files: s.open(), blocks: s.blocks, wanted: first}
}

// Next returns the next message, which is valid until the next call, or io.EOF.
func (c *Cursor) Next() (*archive.Message, error) {
	for {
		if m, err := c.step(); m != nil || err != nil {
			return m, err
		}
	}
}

// step returns the next message of the current block. If there is none, it advances by one file and returns nil.
func (c *Cursor) step() (*archive.Message, error) {
	if c.wanted == 0 {
		return nil, io.EOF
	}
	if c.wanted > c.block.last {
		return nil, c.nextFile()
	}

	for r := &c.record; c.reader.more(); {
		if c.reader.next(r) && r.flags == 0 && r.Seq == c.wanted {
			c.wanted, _ = c.stream.live.Next(r.Seq + 1)
			return &r.Message, nil
		}
	}
	return nil, c.changed()
}

// ErrChanged is returned if the second pass does not find what the first one has.
var ErrChanged = errors.New("stop nats-server first")

func (c *Cursor) changed() error {
	return fmt.Errorf("message %d of stream %q has vanished while its files were read: %w", c.wanted, c.stream.Config.Name, ErrChanged)
}

func (c *Cursor) nextFile() error {
	name, err := c.files.next()
	if err == io.EOF || len(c.blocks) == 0 {
		return c.changed()
	}
	if err != nil || name != c.blocks[0].name {
		return err
	}

	c.block, c.blocks = c.blocks[0], c.blocks[1:]
	if c.wanted > c.block.last {
		return nil
	}
	data, err := c.files.read()
	if err != nil {
		return fmt.Errorf("%s of stream %q: %w", name, c.stream.Config.Name, err)
	}
	c.reader.reset(c.stream.Config.Name, c.block.number, data)
	return nil
}

// Packer writes a stream as an archive.
type Packer struct {
	// Encoder compresses the pieces. It is nil, except in simulations.
	Encoder archive.Encoder

	now       int64
	consumers []archive.Consumer // still to come
	messages  *Cursor
	started   bool
	ended     bool

	plain, packed []byte
	unread        []byte // of packed
}

// Archive returns the stream, with its present State and Consumers, as an archive made at now, in Unix nanoseconds.
func (s *Stream) Archive(now int64) *Packer {
	state := s.State
	state.Time, state.Consumers = now, len(s.Consumers)
	return &Packer{now: now, consumers: s.Consumers, messages: s.Messages(), plain: state.Append(nil)}
}

// Next returns the next piece of the archive, which is valid until the next call, or io.EOF. It reads at most one file, so the piece can be
// empty.
func (p *Packer) Next() ([]byte, error) {
	if p.ended {
		return nil, io.EOF
	}
	if err := p.fill(); err != nil {
		return nil, err
	}

	p.packed = p.packed[:0]
	if !p.started {
		p.started = true
		p.packed = archive.AppendFrameStart(p.packed)
	}
	p.packed = p.Encoder.AppendFrames(p.packed, p.plain)
	p.plain = p.plain[:0]
	return p.packed, nil
}

// fill appends about one batch of entries to plain.
func (p *Packer) fill() error {
	for len(p.plain) < archive.BatchBytesMax {
		if len(p.consumers) > 0 {
			p.plain = archive.AppendConsumer(p.plain, &p.consumers[0], p.now)
			p.consumers = p.consumers[1:]
			continue
		}

		m, err := p.messages.step()
		if err == io.EOF {
			p.plain, p.ended = archive.AppendEnd(p.plain), true
			return nil
		}
		if m == nil {
			return err
		}
		p.plain = archive.AppendMessage(p.plain, m)
	}
	return nil
}

// Read implements io.Reader. It must not be mixed with Next.
func (p *Packer) Read(into []byte) (n int, err error) {
	for len(p.unread) == 0 {
		if p.unread, err = p.Next(); err != nil {
			return 0, err
		}
	}
	n = copy(into, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}
