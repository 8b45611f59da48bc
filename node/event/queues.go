package event

import (
	"strconv"

	"weir/spec/ident"
)

// DiskQueue names a sequence of storage operations. Different queues may run at the same time. The operations of one run in order, except
// those of ReadQueue.
type DiskQueue uint8

// StoreShards is the number of queues among which the groups are divided.
const StoreShards = 4

// The queues.
const (
	// LogQueue has the operations on the write-ahead log.
	LogQueue DiskQueue = 0
	// FirstShardQueue is the first of the StoreShards queues for the files of groups.
	FirstShardQueue DiskQueue = 1
	// UnpackQueue decodes archives, and uses the disk only for an Upload.
	UnpackQueue = FirstShardQueue + StoreShards
	// ReadQueue has the fetches from blocks that no longer change. Any number of them may run at once, but not beside an operation of their
	// group that MovesFiles. One that fails proves nothing, and the engine repeats it in the queue of its group.
	ReadQueue = UnpackQueue + 1

	// DiskQueues is the number of queues.
	DiskQueues = int(ReadQueue) + 1
)

// String names the queue.
func (q DiskQueue) String() string {
	switch q {
	case LogQueue:
		return "log"
	case UnpackQueue:
		return "archives"
	case ReadQueue:
		return "reads"
	}
	return "shard " + strconv.Itoa(int(q-FirstShardQueue))
}

// ShardOf returns the shard of a group, from 0.
func ShardOf(group ident.Group) int { return int(group % StoreShards) }

// QueueOf returns the queue for the files of a group.
func QueueOf(group ident.Group) DiskQueue { return FirstShardQueue + DiskQueue(ShardOf(group)) }

// Queue returns the queue of the operation.
func (op *Op) Queue() DiskQueue { return queueFor(op.Kind, op.Group, op.Loc.Stable()) }

// Queue returns the queue of the operation that has completed.
func (c *Completion) Queue() DiskQueue { return queueFor(c.Kind, c.Group, c.Unordered) }

func queueFor(kind OpKind, group ident.Group, stable bool) DiskQueue {
	switch {
	case kind.Log():
		return LogQueue
	case kind == Unpack:
		return UnpackQueue
	case kind == Fetch && stable:
		return ReadQueue
	}
	return QueueOf(group)
}

// MovesFiles reports whether the operation replaces blocks of a checkpoint or moves their directory, which fails on Windows while one is open.
func (k OpKind) MovesFiles() bool { return k == Install || k == Drop }
