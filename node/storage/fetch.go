package storage

import (
	"path"
	"slices"

	"weir/disk/msgstore"
	"weir/disk/record"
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

// fetch reads a message or a page.
func (s *Storage) fetch(op *event.Op, c *event.Completion) {
	blocks := s.files(op.Group).blocks
	if op.Loc.Ahead() {
		c.Ahead = blocks.ReadAhead(op.Loc)
		return
	}
	c.Message, c.Err = blocks.Read(op.Loc)
	if c.Err != nil {
		c.Err = blocks.ReadFailed(op.Loc.Block, c.Err)
	}
}

// fetchRun returns how many operations at the start of ops fetch messages that follow each other in one block.
func fetchRun(ops []event.Op) int {
	if ops[0].Kind != event.Fetch {
		return 0
	}
	n := 1
	for n < len(ops) && ops[n].Kind == event.Fetch && ops[n].Group == ops[0].Group && ops[n].Loc.Follows(&ops[n-1].Loc) {
		n++
	}
	return n
}

// fetchAll carries out a run of Fetch operations with one read.
func (s *shard) fetchAll(scratch *msgstore.Scratch, ops []event.Op, done []event.Completion) []event.Completion {
	s.locs = s.locs[:0]
	for i := range ops {
		s.locs = append(s.locs, ops[i].Loc)
	}
	blocks := s.files(ops[0].Group).blocks
	blocks.ReadEachWith(scratch, s.locs, func(m msgstore.Msg, err error) {
		if err != nil {
			err = blocks.ReadFailed(ops[0].Loc.Block, err)
		}
		done = append(done, event.Completion{Ticket: ops[0].Ticket, Kind: event.Fetch, Group: ops[0].Group, Message: m, Err: err})
		ops = ops[1:]
	})
	return done
}

// stableRun returns how many operations at the start of ops belong to event.ReadQueue and to one group.
func stableRun(ops []event.Op) (n int) {
	for n < len(ops) && ops[n].Queue() == event.ReadQueue && ops[n].Group == ops[0].Group {
		n++
	}
	return n
}

// fetchStable carries out such a run. It changes nothing in s, and leaves no file open that would keep the space of a removed block.
func (s *Storage) fetchStable(scratch *msgstore.Scratch, ops []event.Op, done []event.Completion) []event.Completion {
	group := ops[0].Group
	reader := msgstore.NewStableReader(s.encrypting(s.plainFS, record.Seed{}), path.Join(s.dir, GroupDir(group), blocksDir))
	defer reader.Close()

	complete := func(m msgstore.Msg, err error) {
		done = append(done, event.Completion{Ticket: ops[0].Ticket, Kind: event.Fetch, Unordered: true, Group: group, Message: m, Err: err})
		ops = ops[1:]
	}
	locs := make([]msgstore.Loc, 0, len(ops))
	for len(ops) > 0 {
		if loc := ops[0].Loc; loc.Ahead() {
			complete(msgstore.Msg{}, nil)
			done[len(done)-1].Ahead = reader.ReadAhead(loc)
			continue
		}

		locs = locs[:0]
		for i := range fetchRun(ops) {
			locs = append(locs, ops[i].Loc)
		}
		reader.ReadEachWith(scratch, locs, complete)
	}
	return done
}
