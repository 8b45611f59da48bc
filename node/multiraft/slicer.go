package multiraft

import (
	"cmp"
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// This file schedules the long work of groups: preparing a costly entry, releasing the memory of removed messages, and encoding a
// checkpoint. One step does a slice for one group and a slice of one checkpoint, however many are waiting.
//
// None of this work changes what a reader of the stream sees, so it can be interrupted or abandoned at any time.

// SliceConfig sets the size and pace of slices. Production uses the zero value.
type SliceConfig struct {
	// Budget is the size of a slice; 0 means stream.SliceDefault.
	Budget int
	// PauseNanos is the longest wait between two slices. The simulator, whose steps take no time, sets it.
	PauseNanos int64
}

// bytesPerVisit is how many bytes of a checkpoint are encoded for one unit of the budget.
const bytesPerVisit = 32

// catalogSliceBytes is the size of a slice of the catalog's checkpoint, which holds about 200 streams.
const catalogSliceBytes = 128 << 10

// slicedMachine is the state machine of a stream or of the catalog.
type slicedMachine interface {
	// PrepareEntry reports whether the next log entry can be applied quickly. If not, calls of Work make it so.
	PrepareEntry(entry []byte) (ready bool)
	// HasWork reports whether Work should be called.
	HasWork() bool
	// Work does one slice.
	Work()
}

// backgroundWork holds the waiting work of one server. The zero value is ready to use.
type backgroundWork struct {
	SliceConfig
	queue   []ident.Group // without duplicates, in the order of their turns
	staging bool          // this step has left a checkpoint unfinished
	closing ident.Group   // the stream whose entries wait for the end of that checkpoint, or 0
}

func (s *backgroundWork) budget() int { return cmp.Or(s.Budget, stream.SliceDefault) }

// Note queues a group if its state machine or its message index has work. x is nil for the catalog.
func (s *backgroundWork) Note(r *replica.Replica, x *msgstore.Index) {
	if r.Machine().(slicedMachine).HasWork() || x != nil && x.Untidy() {
		s.add(r.Group())
	}
}

// Prepares reports whether a group's next entry must wait for preparation or for a checkpoint, and queues the group if so.
func (s *backgroundWork) Prepares(r *replica.Replica, entry []byte) bool {
	if replays(r) && command.BeginsWithLargeConfig(entry) {
		return false // its subjects may have been confirmed to clients
	}
	ready := r.Group() != s.closing && r.Machine().(slicedMachine).PrepareEntry(entry)
	if !ready {
		s.add(r.Group())
	}
	return !ready
}

// replays reports whether r, which may be nil, is the only replica and has yet to apply the entries from before a restart. The new leader
// of a larger group is no further behind than a follower, so it takes its time as a follower does.
func replays(r *replica.Replica) bool {
	return r != nil && r.IsLeader() && !r.Serving() && len(r.Members()) == 1
}

func (s *backgroundWork) add(group ident.Group) {
	if !slices.Contains(s.queue, group) {
		s.queue = append(s.queue, group)
	}
}

// Next must be called once per step, before Stage. It dequeues the group whose turn it is, or returns 0.
func (s *backgroundWork) Next() (group ident.Group) {
	if !s.staging {
		s.closing = 0 // the checkpoint may have been abandoned
	}
	if s.staging = false; len(s.queue) > 0 {
		group, s.queue = s.queue[0], s.queue[1:]
	}
	return group
}

// Work does one slice for the group that Next returned, and queues it again if work remains.
func (s *backgroundWork) Work(r *replica.Replica, x *msgstore.Index) {
	if r.Broken() == nil {
		r.Guard(r.Machine().(slicedMachine).Work)
		if x != nil {
			x.Tidy(s.budget())
		}
		s.Note(r, x)
	}
}

// Stage encodes one slice of a checkpoint, and reports whether the checkpoint should be taken now. x is nil for the catalog.
func (s *backgroundWork) Stage(r *replica.Replica, x *msgstore.Index) (done bool) {
	if s.closing = 0; x == nil {
		s.staging = !r.Checkpoints.Stage(catalogSliceBytes)
		return !s.staging
	}
	s.staging = !x.StageState(s.budget()) || !r.Checkpoints.Stage(bytesPerVisit*s.budget())
	if r.Checkpoints.Closing() {
		s.closing = r.Group() // one message can change all consumers, and there may be many large ones
	}
	return !s.staging
}

// Deadline returns the monotonic time of the next slice, or 0 if there is no work.
func (s *backgroundWork) Deadline(now int64) int64 {
	if len(s.queue) == 0 && !s.staging {
		return 0
	}
	return now + s.PauseNanos
}
