package search

import "slices"

// To be able to backtrack, Porcupine keeps every state of the order so far, which takes some kilobytes for each operation. So a long history
// is searched in segments of many pieces, and all that a segment has kept is dropped when the next segment begins.
//
// A frontier with which a segment can end is an exit. Most segments have only one, and the search need never return to those. Of any other
// segment it keeps the start. If the exit leads nowhere, it searches that segment again, for another exit. Segments therefore do not change
// the verdict.

// segment is the search of one segment. It ends when there is no order left to try, or at the second exit.
type segment struct {
	// end is the position in Problem.Records from which on the end of a piece is an exit.
	end int
	// exit is the first exit that was found, and ambiguous says that there may be another.
	exit      *frontier
	ambiguous bool
	// tried has the frontiers from which a piece has led to no new exit.
	tried frontierSet
	// steps is the budget at the start. reserve is the part of the budget that the search for a second exit must not use.
	steps, reserve int
}

// checkpoint is the start of a segment that may have another exit.
type checkpoint struct {
	start  *frontier
	length int
	// followers are the exit that was taken and, if the next segment had no choice, the exit of that segment. Orders that differ only in how
	// they cross the end of a segment have met again by then.
	followers []*frontier
}

// frontierSet holds frontiers by their hashes.
type frontierSet map[uint64][]*frontier

func (set frontierSet) has(f *frontier) bool { return slices.ContainsFunc(set[f.hash()], f.equal) }

func (set frontierSet) add(f *frontier) {
	hash := f.hash()
	set[hash] = append(set[hash], f)
}

// A checkpoint keeps those nodes of its trees that later steps replace. That is about this part of the memory that its segment has needed.
const checkpointShare = 16

// searchSegments reports whether the whole history can be ordered.
func (s *Search) searchSegments(start *frontier) bool {
	var checkpoints []checkpoint
	for length := s.SegmentLength; ; {
		bytes := s.Bytes
		if s.searchSegment(start, length) {
			return true
		}
		exit, used := s.segment.exit, bytes-s.Bytes
		if s.Exhausted != "" || exit == nil && len(checkpoints) == 0 {
			return false
		}
		s.Bytes, s.segmented = bytes, true

		if exit == nil {
			last := checkpoints[len(checkpoints)-1]
			checkpoints = checkpoints[:len(checkpoints)-1]
			for _, f := range append(last.followers, s.withTrail(start, 0)) {
				s.failed.add(f)
			}
			// A segment may have thousands of exits. If it grows each time, Porcupine soon tries them all in one search.
			start, length = last.start, 2*last.length
			continue
		}

		if s.segment.ambiguous {
			checkpoints = append(checkpoints, checkpoint{start: s.withTrail(start, 0), length: length})
			s.Bytes -= used / checkpointShare
		}
		if n := len(checkpoints); n > 0 && len(checkpoints[n-1].followers) < 2 {
			checkpoints[n-1].followers = append(checkpoints[n-1].followers, s.withTrail(exit, 0))
		}
		start, length = s.withTrail(exit, trailLength), s.SegmentLength
	}
}

// searchSegment reports whether it has completed an order of the whole history. Otherwise its result is in s.segment.
func (s *Search) searchSegment(start *frontier, length int) bool {
	s.segment = segment{end: start.next + length, tried: frontierSet{}, steps: s.Steps}
	found := s.searchPiece(*start)
	if s.segment.exit != nil {
		// What has run out then is only the allowance for a second exit.
		s.segment.ambiguous = s.segment.ambiguous || s.Exhausted != ""
		s.Steps, s.Exhausted = s.Steps+s.segment.reserve, ""
	}
	return found
}

// reachExit notes an exit that has not failed before.
func (s *Search) reachExit(f *frontier) {
	allowance := 0
	if s.segment.exit == nil {
		// To show that there is no other exit may cost as much as it has cost to find this one.
		s.segment.exit, allowance = f, min(s.Steps, s.segment.steps-s.Steps)
	} else {
		s.segment.ambiguous = true
	}
	s.segment.reserve += s.Steps - allowance
	s.Steps = allowance
}

// trailLength is how many steps before a segment are kept, for pictures and explanations.
const trailLength = 1000

// withTrail returns a copy of a frontier that refers to at most length earlier ones. These are no steps of the read-back, which pictures
// leave out.
func (s *Search) withTrail(f *frontier, length int) *frontier {
	head := new(*f)
	tail := head
	for f = f.parent; f != nil && length > 0; f = f.parent {
		if f.parent == nil || s.Records[f.placed].ID != 0 {
			tail.parent = new(*f)
			tail, length = tail.parent, length-1
		}
	}
	tail.parent = nil
	return head
}
