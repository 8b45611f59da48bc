package migrate

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// content summarizes an archive for comparison. Messages are reduced to a digest of sequence, time, subject, headers and payload.
type content struct {
	reader    archive.Reader
	state     jsapi.StreamState
	messages  uint64
	digest    hash.Hash
	consumers map[string]consumer.Progress
}

func newContent() *content {
	return &content{digest: sha256.New(), consumers: map[string]consumer.Progress{}}
}

// add reads the next bytes of an archive.
func (c *content) add(data []byte) error {
	c.reader.Feed(data)
	for {
		b, err := c.reader.Read()
		if err != nil {
			return err
		}
		if b.State != nil {
			c.state = *b.State
		}
		for i := range b.Consumers {
			c.consumers[b.Consumers[i].Name] = b.Consumers[i].Progress
		}
		for i := range b.Messages {
			m := &b.Messages[i]
			var head []byte
			for _, n := range [...]uint64{m.Seq, uint64(m.Time), uint64(len(m.Subject)), uint64(len(m.Header)), uint64(len(m.Payload))} {
				head = binary.LittleEndian.AppendUint64(head, n)
			}
			for _, part := range [...][]byte{head, m.Subject, m.Header, m.Payload} {
				c.digest.Write(part)
			}
			c.messages++
		}
		if !b.More {
			return nil
		}
	}
}

// compare reads a stream back and compares it with what was sent.
func (o *Options) compare(ctx context.Context, name string, sent *content) error {
	s, err := begin(ctx, o.To, name)
	if err != nil {
		return fmt.Errorf("it cannot be read back: %w", err)
	}
	defer func() { _ = s.sub.Unsubscribe() }()
	got := newContent()
	for {
		chunk, err := s.next(ctx)
		if err != nil {
			return fmt.Errorf("it cannot be read back: %w", err)
		}
		if chunk == nil {
			break
		}
		if err := errors.Join(got.add(chunk.Data), acknowledge(chunk)); err != nil {
			return err
		}
	}
	return sent.difference(got)
}

// difference names the first thing in which two contents differ.
func (c *content) difference(got *content) error {
	if got.state.LastSeq != c.state.LastSeq || got.messages != c.messages {
		return fmt.Errorf("it has %d messages up to %d, and not %d up to %d: limits of the stream may have removed some, or clients "+
			"use it already", got.messages, got.state.LastSeq, c.messages, c.state.LastSeq)
	}
	if string(got.digest.Sum(nil)) != string(c.digest.Sum(nil)) {
		return errors.New("its messages differ from those of the source")
	}
	for name, want := range c.consumers {
		have, ok := got.consumers[name]
		switch {
		case !ok:
			return fmt.Errorf("consumer %s is missing", name)
		case len(have.Pending) != len(want.Pending) || have.Delivered.Consumer != want.Delivered.Consumer:
			return fmt.Errorf("consumer %s has %d pending acks after %d deliveries, and not %d after %d", name,
				len(have.Pending), have.Delivered.Consumer, len(want.Pending), want.Delivered.Consumer)
		}
		for i := range want.Pending {
			if have.Pending[i].Seq != want.Pending[i].Seq {
				return fmt.Errorf("consumer %s waits for the ack of message %d, and not of %d", name, have.Pending[i].Seq, want.Pending[i].Seq)
			}
		}
	}
	return nil
}
