package msgstore

import (
	"fmt"
	"slices"
)

// Scrub is a request to verify a block. The zero value refers to no block.
type Scrub struct {
	// Block is the block.
	Block BlockID
	// Size is the bytes of its header and messages.
	Size int
	// living says where the live messages are.
	living table
}

// TakeScrub returns a request to verify the written part of the block with the next id after the given one (0 for the first), or false if
// there is none.
func (x *Index) TakeScrub(after BlockID) (Scrub, bool) {
	if x.options.Volatile {
		return Scrub{}, false
	}
	var next *block
	for _, b := range x.blocks {
		if b.id > after && b.written > 0 && (next == nil || b.id < next.id) {
			next = b
		}
	}
	if next == nil {
		return Scrub{}, false
	}
	// Writes contain whole messages and are executed before later requests.
	order := Scrub{Block: next.id, Size: min(next.size, next.written), living: next.livingOnly()}
	n, _ := slices.BinarySearch(order.living.places, uint32(order.Size))
	order.living.places, order.living.seqs = order.living.places[:n], order.living.seqs[:n]
	return order, true
}

// Scrub verifies the messages that were live when the request was made. If any are damaged, the error wraps ErrCorrupt and gives the first
// one and their number.
func (f *Files) Scrub(s *Scrub) error {
	if err := f.flush(); err != nil {
		return err
	}
	file, err := f.file(s.Block)
	if err != nil {
		return missing(s.Block, err)
	}
	data := make([]byte, s.Size)
	if err := readFull(file, data, 0); err != nil {
		return fmt.Errorf("read block %d: %w", s.Block, err)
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
	damaged := 0
	var first error
	for i := range s.living.places {
		if err := form.checkPlace(data, &s.living, i, s.Block); err != nil {
			if damaged == 0 {
				first = err
			}
			damaged++
		}
	}
	if damaged > 1 {
		first = fmt.Errorf("%d messages of block %d are damaged, the first: %w", damaged, s.Block, first)
	}
	return first
}

// checkPlace verifies the message of an entry of a table, in the bytes of its block.
func (f *form) checkPlace(data []byte, t *table, i int, id BlockID) error {
	place, seq := int(t.places[i]&^dead), t.seqAt(i)
	if place >= len(data) {
		return fmt.Errorf("message %d lies beyond the end of block %d: %w", seq, id, ErrCorrupt)
	}
	if err := f.checkMessage(data[place:], id, place); err != nil {
		return err
	}
	if got := sequenceOf(data[place:]); got != seq {
		return fmt.Errorf("message %d lies at the place of message %d in block %d: %w", got, seq, id, ErrCorrupt)
	}
	return nil
}
