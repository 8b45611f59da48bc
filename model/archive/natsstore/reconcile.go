package natsstore

import (
	"cmp"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/seqset"
)

// reconcile compares the blocks with the indexes. It drops the messages that these say are gone, and reports the damage of blocks.
func (s *Scan) reconcile() {
	state := &s.stream.State
	stored := state.LastSeq

	// Only the end of the newest block can be torn.
	var next uint64
	for i := range slices.Backward(s.stream.blocks) {
		b := &s.stream.blocks[i]
		if b.damage != nil && b.damage.Last == 0 && next > 0 {
			b.damage.Last, b.damage.Torn = next-1, false
		}
		next = cmp.Or(b.first, next)
	}

	switch {
	case s.index == nil:
		s.applyBlockIndexes(stored)
	case s.indexIsCurrent() && s.index.addsUp():
		s.applyIndex()
	default:
		s.warnOfHoles()
		// A backup must not claim the sequences of messages that came too late for it: an import goes on from its last one.
		if ahead := s.lacksEnd(s.index.blocks, stored); !ahead || !s.online {
			s.reach(s.index.last, s.index.lastTime)
		}
	}

	for _, b := range s.stream.blocks {
		if d := b.damage; d != nil {
			if d.Last == 0 && state.LastSeq >= d.First {
				d.Last = state.LastSeq
			}
			if d.Last > 0 && d.Last < d.First {
				d.First, d.Last = 0, 0 // it was no message
			}
			s.report(*d)
		}
	}
}

func (s *Scan) block(number uint64) *block {
	blocks := s.stream.blocks
	if i, found := slices.BinarySearchFunc(blocks, number, func(b block, n uint64) int { return cmp.Compare(b.number, n) }); found {
		return &blocks[i]
	}
	return nil
}

// indexIsCurrent reports whether the index was written when the blocks ended as they do now.
func (s *Scan) indexIsCurrent() bool {
	blocks := s.stream.blocks
	if len(blocks) == 0 {
		return false
	}
	newest := &blocks[len(blocks)-1]
	return newest.number == s.index.lastBlock && newest.tail == s.index.tail
}

// applyIndex applies an index that is current.
func (s *Scan) applyIndex() {
	stream := s.stream
	var listed seqset.Set
	for _, x := range s.index.blocks {
		if !listed.Add(x.number) {
			continue
		}
		b := s.block(x.number)
		if b != nil {
			s.dropRemoved(b, x)
			s.drop(b, x.last+1, b.last)
		}
		s.checkBlock(b, x)
	}

	for i := range stream.blocks {
		if b := &stream.blocks[i]; !listed.Contains(b.number) {
			s.drop(b, b.first, b.last)
		}
	}
	stream.State.FirstSeq = s.index.first
	stream.State.Bytes = s.index.bytes
	s.reach(s.index.last, s.index.lastTime)
}

// checkBlock reports the messages that a current index lists and that were not found. b is nil if the block is missing.
func (s *Scan) checkBlock(b *block, x *blockIndex) {
	listed := x.countFrom(0)
	complete := listed == 0 || s.stream.live.CountRange(x.first, x.last) >= listed
	switch {
	case b != nil && b.damage != nil:
		b.damage.Torn = complete
		return
	case complete:
		return
	}

	// These removals write nothing to the newest block, so the index still looks current after a crash.
	config := s.stream.Config
	oldest, _ := s.stream.live.First()
	expired := config.MaxAge > 0 && (oldest == 0 || oldest > x.first) || config.AllowMsgTTL
	emptied := b == nil && listed == 1
	consumed := config.Retention != jsapi.LimitsRetention && s.ackFloor >= x.last

	d := Damage{File: blockName(x.number), First: x.first, Last: x.last, Reason: "the file is missing", Torn: expired || emptied || consumed}
	if b != nil {
		d.Reason = "it lacks messages that the index lists"
	}
	s.report(d)
}

// warnOfHoles reports the blocks that a stale index lists and that are missing between others, unless the stream empties such blocks by
// itself. A client may have deleted their messages.
func (s *Scan) warnOfHoles() {
	config, blocks := s.stream.Config, s.stream.blocks
	removesAnywhere := config.Retention != jsapi.LimitsRetention || config.MaxMsgsPerSubject > 0 || config.AllowRollup || config.AllowMsgTTL
	if removesAnywhere || len(blocks) == 0 {
		return
	}

	for _, x := range s.index.blocks {
		inner := blocks[0].number < x.number && x.number < blocks[len(blocks)-1].number
		if inner && s.block(x.number) == nil && x.countFrom(0) > 0 {
			const reason = "the file is missing, which is right only if its messages were deleted shortly before a crash"
			s.report(Damage{File: blockName(x.number), First: x.first, Last: x.last, Reason: reason, Torn: true})
		}
	}
}

func blockName(number uint64) string { return fmt.Sprintf("%s/%d.blk", blocksDir, number) }

// applyBlockIndexes applies the indexes of 2.9. They count even if they are stale, because that release writes no tombstones.
func (s *Scan) applyBlockIndexes(stored uint64) {
	for _, x := range s.blockIndexes {
		switch b := s.block(x.number); {
		case b != nil:
			s.dropRemoved(b, x)
		case x.countFrom(0) > 0 && x.last <= stored: // nats-server removes the index first
			s.report(Damage{File: blockName(x.number), First: x.first, Last: x.last, Reason: "the file is missing"})
		}
		s.stream.State.FirstSeq = x.first
		s.reach(x.last, x.lastTime)
	}
	s.lacksEnd(s.blockIndexes, stored)
}

// lacksEnd reports whether indexes list messages beyond stored, the last sequence in the blocks. That is damage, except in a backup, to which
// the index is added last.
func (s *Scan) lacksEnd(indexes []*blockIndex, stored uint64) (lacks bool) {
	for _, x := range indexes {
		if x.countFrom(stored+1) == 0 {
			continue
		}
		lacks = true

		switch b := s.block(x.number); {
		case b != nil && b.damage != nil:
			b.damage.Torn = false
		case !s.online:
			s.report(Damage{File: blockName(x.number), First: max(x.first, stored+1), Last: x.last, Reason: "the file is missing or cut off"})
		}
	}
	return lacks
}

func (s *Scan) dropRemoved(b *block, x *blockIndex) {
	if x.first > 0 {
		s.drop(b, b.first, x.first-1)
	}
	x.deleted.Ranges(func(first, last uint64) bool {
		s.drop(b, first, last)
		return true
	})
}

// drop removes the messages of a block that are in [first, last].
func (s *Scan) drop(b *block, first, last uint64) {
	if first, last = max(first, b.first), min(last, b.last); first <= last {
		s.stream.live.RemoveRange(first, last)
	}
}
