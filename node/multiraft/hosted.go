package multiraft

import (
	"weir/disk/msgstore"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/multiraft/internal/volumes"
	"weir/node/replica"
)

// hosted is the part of a Group that belongs to one replica on this server. A start fills it, and it is dropped whole, so that the next
// replica inherits none of it. What must outlive a replica, such as a flag for a queue that still holds the group, belongs in Group.
type hosted struct {
	Replica *replica.Replica // nil unless the group is running or fenced
	// Stream is the stream's state machine, and Index has the locations of its messages. Both are nil for the catalog.
	Stream *stream.Machine
	Index  *msgstore.Index

	startNumber uint64 // the place of the replica in the order of starts, by which registry.running is sorted

	// These end with each term in which the replica leads.
	serving         bool          // this server leads the group and has announced it
	proposedVersion uint64        // the configuration version that is proposed to the stream
	raising         rules.Version // the version of the rules that is proposed to the group

	// These belong to the checkpointer, the spaceKeeper and readiness.go.
	saves     saveState
	space     spaceState
	readiness readinessState

	marks markState     // see marks.go
	terms volumes.Terms // of the entries that the replica of a clustered stream has applied
}

// setStream sets the state of a stream, for a replica that is about to start or to install a snapshot.
func (h *hosted) setStream(machine *stream.Machine, index *msgstore.Index) {
	h.Stream = machine
	h.Index = index
}

// swapStream replaces the state machine of a stream with one at the same entry.
func (h *hosted) swapStream(machine *stream.Machine) {
	h.Stream = machine
	h.Replica.Swap(&replica.Installation{Machine: machine, Mark: h.Replica.Applied()})
}

func (h *hosted) setReplica(r *replica.Replica) { h.Replica = r }

func (h *hosted) setStartNumber(n uint64) { h.startNumber = n }

func (h *hosted) beginServing() { h.serving = true }

func (h *hosted) noteConfigProposed(version uint64) { h.proposedVersion = version }

// noteRaising records the version of the rules that is proposed, or 0 when the proposal has ended.
func (h *hosted) noteRaising(to rules.Version) { h.raising = to }

// endServing also forgets what this term has proposed, because that may never be applied. If this server leads again, it must be free to
// propose the same once more.
func (h *hosted) endServing() {
	h.serving = false
	h.proposedVersion = 0
	h.raising = 0
}

// drop forgets everything. The replica must have been retired.
func (h *hosted) drop() { *h = hosted{} }
