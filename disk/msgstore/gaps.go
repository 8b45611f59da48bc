package msgstore

import (
	"slices"

	"weir/disk/vfs"
)

// A reader with a filter wants messages that lie apart. Reading each by itself can take a cloud volume much longer than reading the whole
// block, because the volume limits the number of operations. So one read also covers small gaps between the messages. The bytes of a gap are
// neither decrypted, verified nor kept.

const (
	// gapBytesMax is the largest gap that is read. A cloud volume would gain from up to 40 KiB, but in the page cache a gap of 32 KiB
	// already makes a consumer a fifth slower than separate reads do.
	gapBytesMax = 24 << 10
	// runNeighbours is how many sequences apart two messages of a packed block are likely to share a run.
	runNeighbours = 64
)

// Follows reports whether the message comes so soon after the one at prev that reading both is cheaper than reading each.
func (l *Loc) Follows(prev *Loc) bool {
	_, follows := l.GapAfter(prev)
	return follows
}

// GapAfter is Follows, and also returns the bytes between the two messages that are read with them. The offsets in a cold block are not
// in memory, so the messages of a gap count with the block's average size there.
func (l *Loc) GapAfter(prev *Loc) (bytes int, follows bool) {
	var gap int64
	switch {
	case l.Block != prev.Block || l.in != prev.in || l.form != prev.form || l.Seq <= prev.Seq || l.Ahead() || prev.Ahead():
		return 0, false
	case l.in == nil:
		gap = int64(l.Offset) - int64(prev.end())
	case l.in.Packed:
		runSpan := (l.in.Last - l.in.First) / uint64(l.in.Count) // far more than the messages of a run, in an old bucket
		return 0, l.Seq-prev.Seq <= max(runNeighbours, runSpan/stride)
	default:
		gap = int64(l.entry-prev.entry-1) * int64(l.in.Size) / int64(l.in.Count)
	}
	if gap < 0 || gap > gapBytesMax {
		return 0, false
	}
	return int(gap), true
}

// Scratch is reusable memory for reads that cover gaps. It serves one call at a time, and no message refers to it. The zero value is ready
// for use.
type Scratch struct {
	bytes []byte
	parts []vfs.Part
}

// readFrames reads ascending places of one block with one call. It returns their bytes one after the other, without the gaps.
func (f *Files) readFrames(places []Loc, scratch *Scratch) ([]byte, error) {
	block, start := places[0].Block, places[0].Offset
	span := int(places[len(places)-1].end() - start)
	wanted := 0
	for i := range places {
		wanted += int(places[i].Size)
	}
	frames := make([]byte, wanted)
	if wanted == span {
		return frames, f.ReadRange(block, int64(start), frames)
	}

	file, err := f.file(block)
	if err != nil {
		return nil, err
	}
	// Decrypting the gaps would cost a reader with a warm cache more than all of its other work.
	if encrypted, ok := file.(vfs.PartReader); ok {
		scratch.parts = scratch.parts[:0]
		for i := range places {
			scratch.parts = append(scratch.parts, vfs.Part{Off: int64(places[i].Offset), Size: int64(places[i].Size)})
		}
		return frames, encrypted.ReadParts(frames, scratch.parts, &scratch.bytes)
	}

	scratch.bytes = slices.Grow(scratch.bytes[:0], span)[:span]
	if err := f.ReadRange(block, int64(start), scratch.bytes); err != nil {
		return nil, err
	}
	frames = frames[:0]
	for i := range places {
		frames = append(frames, scratch.bytes[places[i].Offset-start:][:places[i].Size]...)
	}
	return frames, nil
}
