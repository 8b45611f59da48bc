package storage

import (
	"slices"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

// ReadsFirst reorders operations outside the log so that clients do not wait for the checkpoints and blocks of other groups. It moves
// each Fetch to the front, together with the earlier operations of its group, and returns how many operations that is. The order within
// a group does not change, and groups share no files.
func ReadsFirst(ops []event.Op) (urgent int) {
	if !slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind != event.Fetch }) {
		return len(ops)
	}
	lastFetch := map[ident.Group]int{}
	for i := range ops {
		if ops[i].Kind == event.Fetch {
			lastFetch[ops[i].Group] = i
		}
	}
	if len(lastFetch) == 0 {
		return 0
	}
	var others []event.Op
	for i := range ops {
		if last, reads := lastFetch[ops[i].Group]; reads && i <= last {
			ops[urgent] = ops[i]
			urgent++
		} else {
			others = append(others, ops[i])
		}
	}
	copy(ops[urgent:], others)
	return urgent
}

// fetchRunBytesMax bounds the bytes that neighbouring Fetch operations read with one call.
const fetchRunBytesMax = 256 << 10

// fetchRun returns how many operations at the start of ops fetch messages that lie back to back in one block.
func fetchRun(ops []event.Op) (n int) {
	first := &ops[0]
	for end := first.Loc.Offset; n < len(ops) && end-first.Loc.Offset < fetchRunBytesMax; n++ {
		op := &ops[n]
		if op.Kind != event.Fetch || op.Group != first.Group || op.Loc.Block != first.Loc.Block || op.Loc.Offset != end {
			break
		}
		end += op.Loc.Size
	}
	return n
}

// fetchAll carries out a run of Fetch operations with one read.
func (s *Storage) fetchAll(ops []event.Op, done []event.Completion) []event.Completion {
	s.locs = s.locs[:0]
	for i := range ops {
		s.locs = append(s.locs, ops[i].Loc)
	}
	before := len(done)
	err := s.files(ops[0].Group).blocks.ReadAll(s.locs, func(m msgstore.Msg) {
		op := &ops[len(done)-before]
		done = append(done, event.Completion{Ticket: op.Ticket, Kind: op.Kind, Group: op.Group, Message: m})
	})
	if err == nil && len(done)-before == len(ops) {
		return done
	}
	// A message is damaged or erased. Read them one by one, so that each operation gets its own outcome.
	done = done[:before]
	for i := range ops {
		done = s.do(&ops[i], done)
	}
	return done
}
