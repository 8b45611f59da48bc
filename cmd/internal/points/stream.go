package points

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"weir/model/archive"
	"weir/model/seqset"
)

// StreamWriter adds a stream to a draft. Only one may be open at a time.
type StreamWriter struct {
	// Base becomes Stream.Base.
	Base []byte

	draft    *Draft
	stream   Stream
	previous *Stream // nil unless Continue was called
	// inherited are the segments of previous that are still needed, once loaded is set.
	inherited []segment
	loaded    bool
	through   uint64 // the last sequence that they provide

	live        seqset.Set
	added       segmentWriter
	firstObject int // in draft.objects; -1 after Close
}

// AddStream starts a stream, whose configuration is JSON. It is part of the point once it is closed.
func (d *Draft) AddStream(name string, config []byte) *StreamWriter {
	stream := Stream{Name: name, Config: json.RawMessage(config)}
	return &StreamWriter{draft: d, stream: stream, added: segmentWriter{draft: d}, firstObject: len(d.objects)}
}

// LacksError says that the previous point lacks a message that was to be taken from it. A crash can undo a removal.
type LacksError struct {
	// Seq is the first such message.
	Seq uint64
}

// Error implements error.
func (e *LacksError) Error() string { return fmt.Sprintf("the previous point lacks message %d", e.Seq) }

// Continue takes the messages in kept from the previous point, which must have the stream. It precedes Add. The caller vouches that a
// sequence which both have is the same message.
func (w *StreamWriter) Continue(ctx context.Context, kept *seqset.Set) error {
	w.previous = w.draft.Previous.Stream(w.stream.Name)
	w.live = kept.Clone()
	w.through, _ = kept.Last()

	if checksum(kept.AppendBinary(nil)) == w.previous.LiveSum {
		return nil
	}
	return w.inherit(ctx)
}

// inherit reads the previous index, once.
func (w *StreamWriter) inherit(ctx context.Context) error {
	if w.loaded || w.through == 0 {
		return nil
	}
	x, err := w.draft.repository.index(ctx, w.previous)
	if err != nil {
		return err
	}

	lacking := w.live.Clone()
	lacking.Subtract(&x.live)
	if seq, ok := lacking.First(); ok && seq <= w.through {
		return &LacksError{Seq: seq}
	}

	for _, s := range x.Segments {
		s.Last = min(s.Last, w.through)
		if s.First <= s.Last && w.live.CountRange(s.First, s.Last) > 0 {
			w.inherited = append(w.inherited, s)
		}
	}
	w.loaded = true
	return nil
}

// Add adds a message, and does not retain it. Sequences must ascend.
func (w *StreamWriter) Add(ctx context.Context, m *archive.Message) error {
	if last, _ := w.live.Last(); m.Seq <= last || m.Seq == math.MaxUint64 {
		return fmt.Errorf("message %d cannot follow message %d", m.Seq, last)
	}
	w.live.Add(m.Seq)
	return w.added.add(ctx, m)
}

// Close completes the stream. It sets the counts of messages and consumers in the state, and widens its sequences to those of the messages.
func (w *StreamWriter) Close(ctx context.Context, state archive.State, consumers []archive.Consumer) error {
	state.Msgs, state.Consumers = w.live.Len(), len(consumers)
	if first, ok := w.live.First(); ok {
		last, _ := w.live.Last()
		state.LastSeq = max(state.LastSeq, last)
		if state.FirstSeq == 0 || state.FirstSeq > first {
			state.FirstSeq = first
		}
	}

	if err := w.added.flush(ctx); err != nil {
		return err
	}
	if err := w.writeIndex(ctx); err != nil {
		return err
	}
	if err := w.writeHead(ctx, &Head{State: state, Consumers: consumers}); err != nil {
		return err
	}

	s := &w.stream
	s.Messages, s.Bytes, s.Consumers, s.Base = state.Msgs, state.Bytes, state.Consumers, w.Base
	w.draft.Streams = append(w.draft.Streams, *s)
	w.firstObject = -1
	return nil
}

// Discard deletes the objects of a stream that was not closed.
func (w *StreamWriter) Discard(ctx context.Context) {
	if w.firstObject >= 0 {
		w.draft.discardFrom(ctx, w.firstObject)
	}
}

func (w *StreamWriter) writeIndex(ctx context.Context) error {
	s, x := &w.stream, index{Live: w.live.AppendBinary(nil)}
	s.LiveSum = checksum(x.Live)

	unchanged := w.previous != nil && w.previous.LiveSum == s.LiveSum && len(w.added.segments) == 0
	if unchanged && !w.draft.overdue(w.previous.DeadSince) {
		s.Index, s.DeadSince = w.previous.Index, w.previous.DeadSince
		return nil
	}

	if err := w.inherit(ctx); err != nil {
		return err
	}
	compacted, err := w.draft.compact(ctx, w.inherited, &w.live)
	if err != nil {
		return err
	}
	x.Segments = append(compacted, w.added.segments...)
	s.DeadSince = earliestDeath(x.Segments)

	data, err := encode(&x)
	if err == nil {
		s.Index, err = w.draft.put(ctx, "index", data)
	}
	return err
}

func (w *StreamWriter) writeHead(ctx context.Context, head *Head) (err error) {
	timeless := *head
	timeless.State.Time = 0
	w.stream.HeadSum = checksum(timeless.append(nil))
	if w.previous != nil && w.previous.HeadSum == w.stream.HeadSum {
		w.stream.Head = w.previous.Head
		return nil
	}

	packed := archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(head.append(nil)))
	if _, err := parseHead(packed); err != nil {
		return errors.Join(errors.New("the state could not be restored"), err)
	}
	w.stream.Head, err = w.draft.put(ctx, "head", packed)
	return err
}

// pieceBytes is how much is compressed or decompressed at a time.
const pieceBytes = 512 << 10

// segmentWriter cuts messages into segments.
type segmentWriter struct {
	draft    *Draft
	segments []segment

	open          segment
	plain, packed []byte
}

func (w *segmentWriter) add(ctx context.Context, m *archive.Message) error {
	if w.open.Messages == 0 {
		w.open.First = m.Seq
		w.packed = archive.AppendFrameStart(w.packed[:0])
		w.plain = new(archive.State).Append(w.plain[:0])
	}

	before := len(w.plain)
	w.plain = archive.AppendMessage(w.plain, m)
	w.open.Bytes += len(w.plain) - before
	w.open.Messages++
	w.open.Last = m.Seq

	if w.open.Bytes >= w.draft.repository.SegmentBytes {
		return w.flush(ctx)
	}
	if len(w.plain) >= pieceBytes {
		w.packed = archive.AppendFrames(w.packed, w.plain)
		w.plain = w.plain[:0]
	}
	return nil
}

// flush writes the open segment, if there is one.
func (w *segmentWriter) flush(ctx context.Context) (err error) {
	if w.open.Messages == 0 {
		return nil
	}

	w.packed = archive.AppendFrames(w.packed, archive.AppendEnd(w.plain))
	w.open.Object, err = w.draft.put(ctx, "segment", w.packed)
	w.segments = append(w.segments, w.open)
	w.open = segment{}
	return err
}
