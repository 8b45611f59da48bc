package points

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"weir/model/archive"
	"weir/model/seqset"
)

// StreamWriter adds a stream to a draft.
type StreamWriter struct {
	// Base, Below and Created become those of the Stream.
	Base    []byte
	Below   uint64
	Created int64

	draft    *Draft
	stream   Stream
	previous *Stream // nil unless Continue was called
	// inherited are the segments of previous that are still needed, once loaded is set.
	inherited []segment
	loaded    bool
	through   uint64 // the last sequence that they provide

	live   seqset.Set
	added  segmentWriter
	closed bool
}

// AddStream starts a stream, whose configuration is JSON. It is part of the point once it is closed.
func (d *Draft) AddStream(name string, config []byte) *StreamWriter {
	stream := Stream{Name: name, Config: json.RawMessage(config)}
	return &StreamWriter{draft: d, stream: stream, added: segmentWriter{draft: d, owner: name}}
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

	if checksum(kept.AppendBinary(nil)) == strings.TrimSuffix(w.previous.LiveSum, patchedMark) {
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
	head := &Head{State: state, Consumers: consumers}
	flatHead := head.flat()
	if err := w.writeIndex(ctx, len(flatHead) >= patchedStreamBytes); err != nil {
		return err
	}
	if err := w.writeHead(ctx, head, flatHead); err != nil {
		return err
	}

	s := &w.stream
	s.Messages, s.Bytes, s.Consumers = state.Msgs, state.Bytes, state.Consumers
	s.Base, s.Below, s.Created = w.Base, w.Below, w.Created
	w.draft.add(s)
	w.closed = true
	return nil
}

// Discard gives up a stream that was not closed.
func (w *StreamWriter) Discard() {
	w.draft.mutex.Lock()
	defer w.draft.mutex.Unlock()
	w.draft.littered = w.draft.littered || !w.closed
}

// writeIndex also decides whether the stream has patches. Release 0.3.0 deletes nothing if it cannot read an index, so a head has none
// unless the index has.
func (w *StreamWriter) writeIndex(ctx context.Context, largeHead bool) error {
	s, x := &w.stream, index{Live: w.live.AppendBinary(nil)}
	s.LiveSum = checksum(x.Live)
	previous := cmp.Or(w.previous, &Stream{})

	unchanged := strings.TrimSuffix(previous.LiveSum, patchedMark) == s.LiveSum && len(w.added.segments) == 0
	suitsHead := previous.patched() || !largeHead
	if unchanged && suitsHead && !w.draft.overdue(previous.DeadSince) {
		s.Index, s.IndexPatches, s.LiveSum, s.DeadSince = previous.Index, previous.IndexPatches, previous.LiveSum, previous.DeadSince
		return nil
	}

	if err := w.inherit(ctx); err != nil {
		return err
	}
	compacted, err := w.draft.compact(ctx, s.Name, w.inherited, &w.live)
	if err != nil {
		return err
	}
	x.Segments = append(compacted, w.added.segments...)
	s.DeadSince = earliestDeath(x.Segments)

	flat, err := x.flat()
	if err != nil {
		return err
	}
	if largeHead || len(flat) >= patchedStreamBytes {
		s.LiveSum += patchedMark
		s.IndexPatches, err = w.draft.putPatch(ctx, s.Name, "index", previous.IndexPatches, flat)
		return err
	}

	data, err := encode(&x)
	if err == nil {
		s.Index, err = w.draft.put(ctx, s.Name, "index", data)
	}
	return err
}

func (w *StreamWriter) writeHead(ctx context.Context, head *Head, flat []byte) (err error) {
	s, previous := &w.stream, cmp.Or(w.previous, &Stream{})
	timeless := *head
	timeless.State.Time = 0
	s.HeadSum = checksum(timeless.append(nil))
	if s.patched() {
		s.HeadSum += patchedMark
	}
	if previous.HeadSum == s.HeadSum {
		s.Head, s.HeadPatches = previous.Head, previous.HeadPatches
		return nil
	}

	packed := archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(head.append(nil)))
	if _, err := parseHead(packed); err != nil {
		return errors.Join(errors.New("the state could not be restored"), err)
	}
	if s.patched() {
		s.HeadPatches, err = w.draft.putPatch(ctx, s.Name, "head", previous.HeadPatches, flat)
	} else {
		s.Head, err = w.draft.put(ctx, s.Name, "head", packed)
	}
	return err
}

// pieceBytes is how much is compressed or decompressed at a time.
const pieceBytes = 512 << 10

// segmentWriter cuts messages into segments.
type segmentWriter struct {
	draft    *Draft
	owner    string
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
	w.open.Object, err = w.draft.put(ctx, w.owner, "segment", w.packed)
	w.segments = append(w.segments, w.open)
	w.open = segment{}
	return err
}
