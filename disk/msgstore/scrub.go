package msgstore

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"weir/disk/vfs"
)

// Scrub is a request to verify a block. The zero value refers to no block.
type Scrub struct {
	// Block is the block.
	Block BlockID
	// Size is the bytes of its header and messages.
	Size int

	contents catalog
}

// TakeScrub returns a request to verify the written part of the block with the next id after the given one (0 for the first), or false if
// there is none.
func (x *Index) TakeScrub(after BlockID) (Scrub, bool) {
	if x.options.Volatile {
		return Scrub{}, false
	}
	var next *block
	for _, b := range x.blocks {
		if b.ID > after && b.written > 0 && (next == nil || b.ID < next.ID) {
			next = b
		}
	}
	if next == nil {
		return Scrub{}, false
	}
	// Writes contain whole messages and are executed before later requests.
	order := Scrub{Block: next.ID, Size: min(next.Size, next.written), contents: next.frozen()}
	if i := slices.IndexFunc(next.table.places, func(place uint32) bool { return int(place) >= order.Size }); i >= 0 {
		order.contents.live.RemoveRange(next.table.seqAt(i), math.MaxUint64)
	}
	// Messages that wait for Tidy are gone as well, and after a restart they may lie in a hole.
	for i := range x.forgetting {
		seqs := x.forgetting[i].seqs
		for seq, ok := seqs.Next(next.First); ok && seq <= next.Last; seq, ok = seqs.Next(seq + 1) {
			order.contents.live.Remove(seq)
		}
	}
	return order, true
}

// Scrub verifies the messages that were live when the request was made, as the device has them. If any are damaged, the error wraps
// ErrCorrupt and gives the first one and their number. A block whose write has failed is not verified; see ErrUnwritten.
func (f *Files) Scrub(s *Scrub) error {
	if err := f.flush(); err != nil {
		return err
	}
	// After a failed write the device may lack messages that the log still has. That is no damage, and Confirm writes them from the cache.
	if err := f.writeFailure(s.Block); err != nil {
		return err
	}
	file, err := f.file(s.Block)
	if err != nil {
		return missing(s.Block, err)
	}

	err = f.verifyFile(vfs.FromDevice(file), s)
	switch {
	case errors.Is(err, ErrCorrupt):
		f.noteDamaged(s.Block) // a repair reads through the cache, where the block may still be intact
	case err == nil && f.findings[s.Block].damaged:
		delete(f.findings, s.Block)
	}
	return err
}

func (f *Files) verifyFile(file vfs.File, s *Scrub) error {
	data := make([]byte, s.Size)
	if err := readFull(file, data, 0); err != nil {
		return fmt.Errorf("read %d bytes at offset 0 of block %d: %w", len(data), s.Block, err)
	}
	header, err := parseBlockHeader(data, f.group, s.Block)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	form, err := f.form(s.Block)
	if err != nil {
		return err
	}
	if header.secret != form.secret {
		return fmt.Errorf("the header of block %d has another secret than its messages: %w", s.Block, ErrCorrupt)
	}
	return f.walk(&s.contents, data, func(*stored) {})
}
