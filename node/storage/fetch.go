package storage

import (
	"weir/disk/msgstore"
	"weir/node/event"
)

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
