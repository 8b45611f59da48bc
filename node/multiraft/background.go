package multiraft

import (
	"cmp"
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/buggify"
	"weir/spec/ident"
)

// SliceConfig sets the size and pace of the slices of background work. Production uses the zero value.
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

// backgroundWork schedules the long work of groups: preparing a costly entry, releasing the memory of removed messages, and encoding a
// checkpoint. One step does a slice for one group and a slice of one checkpoint, however many are waiting.
//
// None of this work changes what a reader of the stream sees, so it can be interrupted or abandoned at any time. In all methods, index is
// nil for the catalog.
type backgroundWork struct {
	config  SliceConfig
	buggify *buggify.Local
	queue   []ident.Group // without duplicates, in the order of their turns
	staging bool          // this step has left a checkpoint unfinished
	closing ident.Group   // the stream whose entries wait for the end of that checkpoint, or 0
}

func (b *backgroundWork) budget() int { return cmp.Or(b.config.Budget, stream.SliceDefault) }

// note queues a group if its state machine or its message index has work.
func (b *backgroundWork) note(r *replica.Replica, index *msgstore.Index) {
	if r.Machine().(slicedMachine).HasWork() || index != nil && index.Untidy() {
		b.add(r.Group())
	}
}

// prepares reports whether a group's next entry must wait for preparation or for a checkpoint, and queues the group if so.
func (b *backgroundWork) prepares(r *replica.Replica, entry []byte) bool {
	if replaysAlone(r) && command.BeginsWithLargeConfig(entry) {
		return false // its subjects may have been confirmed to clients
	}
	ready := r.Group() != b.closing && r.Machine().(slicedMachine).PrepareEntry(entry) && !b.buggify.Now("postpone-entry", 30)
	if !ready {
		b.add(r.Group())
	}
	return !ready
}

// replaysAlone reports whether r, which may be nil, is the only replica and has yet to apply the entries from before a restart. The new
// leader of a larger group is no further behind than a follower, so it takes its time as a follower does.
func replaysAlone(r *replica.Replica) bool {
	return r != nil && r.IsLeader() && !r.Serving() && len(r.Members()) == 1
}

func (b *backgroundWork) add(group ident.Group) {
	if !slices.Contains(b.queue, group) {
		b.queue = append(b.queue, group)
	}
}

// next is called at most once per step, before stage. It dequeues the group whose turn it is, or returns 0.
func (b *backgroundWork) next() ident.Group {
	if !b.staging {
		b.closing = 0 // the checkpoint may have been abandoned
	}
	b.staging = false
	if len(b.queue) == 0 {
		return 0
	}
	group := b.queue[0]
	b.queue = b.queue[1:]
	return group
}

// work does one slice for the group that next returned, and queues it again if work remains.
func (b *backgroundWork) work(r *replica.Replica, index *msgstore.Index) {
	if r.Broken() != nil {
		return
	}
	r.Guard(r.Machine().(slicedMachine).Work)
	if index != nil {
		index.Tidy(b.budget())
	}
	b.note(r, index)
}

// stage encodes one slice of a checkpoint, and reports whether the checkpoint should be taken now.
func (b *backgroundWork) stage(r *replica.Replica, index *msgstore.Index) (done bool) {
	b.closing = 0
	if index == nil {
		b.staging = !r.Checkpoints.Stage(catalogSliceBytes)
		return !b.staging
	}
	b.staging = !index.StageState(b.budget()) || !r.Checkpoints.Stage(bytesPerVisit*b.budget())
	if r.Checkpoints.Closing() {
		b.closing = r.Group() // one message can change all consumers, and there may be many large ones
	}
	return !b.staging
}

// deadline returns the monotonic time of the next slice, or 0 if there is no work.
func (b *backgroundWork) deadline(now int64) int64 {
	if len(b.queue) == 0 && !b.staging {
		return 0
	}
	return now + b.config.PauseNanos
}
