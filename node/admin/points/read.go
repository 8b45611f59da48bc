package points

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weir/model/archive"
	"weir/model/seqset"
)

// Head is all that the archive of a stream holds besides messages.
type Head struct {
	State     archive.State
	Consumers []archive.Consumer
	// Edit, if the caller of Archive sets it, may replace the parts of each message.
	Edit func(*archive.Message)
	// Skip is passed on to Intact.
	Skip func(Gap)
	// Addition, unless it is nil, has further messages for Archive.
	Addition *Addition
}

// Gap is a range of sequences whose messages are lost.
type Gap struct {
	Messages uint64
	// Cause names the sequences and the object.
	Cause error
}

func (h *Head) append(dst []byte) []byte {
	dst = h.State.Append(dst)
	for i := range h.Consumers {
		dst = archive.AppendConsumer(dst, &h.Consumers[i], h.State.Time)
	}
	return dst
}

func parseHead(packed []byte) (*Head, error) {
	head := &Head{}
	return head, readArchive(packed, func(b *archive.Batch) error {
		if b.State != nil {
			head.State = *b.State
		}
		head.Consumers = append(head.Consumers, b.Consumers...)
		return nil
	})
}

// Head reads the state and the consumers of a stream.
func (r *Repository) Head(ctx context.Context, s *Stream) (*Head, error) {
	if s.patched() {
		return r.patchedHead(ctx, s)
	}
	packed, err := r.get(ctx, s.Head)
	if err != nil {
		return nil, err
	}

	head, err := parseHead(packed)
	if err != nil {
		return nil, r.damaged(s.Head.Name, err)
	}
	return head, nil
}

// BareHead returns what the index tells of a head that is lost.
func (r *Repository) BareHead(ctx context.Context, s *Stream) (*Head, error) {
	x, err := r.index(ctx, s)
	if err != nil {
		return nil, err
	}

	head := &Head{}
	head.State.Msgs, head.State.Bytes = s.Messages, s.Bytes
	head.State.FirstSeq, _ = x.live.First()
	head.State.LastSeq, _ = x.live.Last()
	return head, nil
}

// Messages visits the messages of a stream in order; each is valid during the call. It fails unless all are there and intact.
func (r *Repository) Messages(ctx context.Context, s *Stream, visit func(*archive.Message) error) error {
	return r.Intact(ctx, s, visit, nil)
}

// Intact is Messages, but reports damaged segments to skip and goes on, unless that is nil.
func (r *Repository) Intact(ctx context.Context, s *Stream, visit func(*archive.Message) error, skip func(Gap)) error {
	x, err := r.index(ctx, s)
	if err != nil {
		return err
	}

	var covered, last uint64
	for _, part := range x.Segments {
		if part.First <= last || part.Last < part.First {
			return r.damaged(s.indexName(), errors.New("its segments are out of order"))
		}
		covered += x.live.CountRange(part.First, part.Last)
		last = part.Last
	}
	if covered != s.Messages || covered != x.live.Len() {
		return r.damaged(s.indexName(), fmt.Errorf("its segments cover %d of %d messages", covered, s.Messages))
	}

	for _, part := range x.Segments {
		err := r.readSegment(ctx, &part, &x.live, visit)
		if skip != nil && errors.Is(err, ErrDamaged) {
			skip(Gap{Messages: x.live.CountRange(part.First, part.Last), Cause: err})
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Archive joins a head and the messages of a stream to an archive, as a restore takes it. It calls write with each piece, which is whole
// frames and valid during the call, and with the number of messages so far.
func (r *Repository) Archive(ctx context.Context, s *Stream, head *Head, write func(piece []byte, messages uint64) error) error {
	plain, packed := head.append(nil), archive.AppendFrameStart(nil)
	var count uint64
	flush := func() error {
		piece := archive.AppendFrames(packed, plain)
		plain, packed = plain[:0], piece[:0]
		return write(piece, count)
	}

	err := r.withAddition(ctx, s, head, func(m *archive.Message) error {
		count++
		if head.Edit != nil {
			head.Edit(m)
		}
		plain = archive.AppendMessage(plain, m)
		if len(plain) < pieceBytes {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}

	plain = archive.AppendEnd(plain)
	return flush()
}

// readSegment visits the messages that a segment provides.
func (r *Repository) readSegment(ctx context.Context, s *segment, live *seqset.Set, visit func(*archive.Message) error) error {
	packed, err := r.get(ctx, s.Object)
	if err != nil {
		return fmt.Errorf("messages %d to %d: %w", s.First, s.Last, err)
	}

	missing := live.CountRange(s.First, s.Last)
	err = readArchive(packed, func(b *archive.Batch) error {
		for i := range b.Messages {
			m := &b.Messages[i]
			if m.Seq < s.First || m.Seq > s.Last || !live.Contains(m.Seq) {
				continue
			}
			missing--
			if err := visit(m); err != nil {
				return err
			}
		}
		return nil
	})

	switch {
	case errors.Is(err, archive.ErrMalformed):
		return r.damaged(s.Name, err)
	case err == nil && missing > 0:
		return r.damaged(s.Name, fmt.Errorf("it lacks %d messages", missing))
	}
	return err
}

func readArchive(packed []byte, visit func(*archive.Batch) error) error {
	var reader archive.Reader
	for piece := range slices.Chunk(packed, pieceBytes) {
		reader.Feed(piece)
		for more := true; more; {
			batch, err := reader.Read()
			if err == nil {
				err = visit(&batch)
			}
			if err != nil {
				return err
			}
			more = batch.More
		}
	}
	return reader.Complete()
}
