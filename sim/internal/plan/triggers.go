package plan

import "slices"

// The triggers are events on a server that a FaultCrash or a FaultStop can wait for.
const (
	// AfterFailedSync: the disk has failed the sync of a file or a directory, whether or not the server has noticed.
	AfterFailedSync = "failed-sync"
	// AfterFailedOperation: storage has reported an error to the engine, such as a failed write or a full disk.
	AfterFailedOperation = "failed-operation"
	// AfterOverwrittenTail: a replica has begun to replace entries of its log by those of another term.
	AfterOverwrittenTail = "overwritten-tail"
	// AfterVote: a new vote of a replica has become durable.
	AfterVote = "vote"
	// AfterSnapshot: a replica has installed a snapshot from its leader.
	AfterSnapshot = "snapshot"
	// AfterCheckpoint: a checkpoint has become durable, so the log is about to be compacted.
	AfterCheckpoint = "checkpoint"
	// AfterRewrite: a block has been rewritten without its deleted messages.
	AfterRewrite = "rewrite"
	// AfterDrop: the files of a replica have been removed.
	AfterDrop = "drop"
	// AfterStart: the server has recovered its data directory.
	AfterStart = "start"
)

// Triggers lists all triggers.
var Triggers = []string{
	AfterFailedSync, AfterFailedOperation, AfterOverwrittenTail, AfterVote, AfterSnapshot,
	AfterCheckpoint, AfterRewrite, AfterDrop, AfterStart,
}

// Triggered reports whether a fault waits for one of the Triggers.
func Triggered(f *Fault) bool {
	return (f.Kind == FaultCrash || f.Kind == FaultStop) && slices.Contains(Triggers, f.On)
}

// AnyCall is the Disk of a FaultError that fails a single call of any kind, and of a FaultRot that strikes a single read.
const AnyCall = "any"

// AwaitsCall reports whether a fault waits for the disk call that it is going to strike.
func AwaitsCall(f *Fault) bool {
	return (f.Kind == FaultError || f.Kind == FaultRot) && f.Disk == AnyCall
}
