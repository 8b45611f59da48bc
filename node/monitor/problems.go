package monitor

// ProblemKind classifies a reason for which /healthz fails, so that programs need not match its text.
type ProblemKind string

// The kinds of problems. docs/monitoring.md explains them.
const (
	ProblemStopping         ProblemKind = "stopping"
	ProblemExcluded         ProblemKind = "excluded"
	ProblemRemoved          ProblemKind = "removed"
	ProblemSplit            ProblemKind = "split"
	ProblemDiskFull         ProblemKind = "disk_full"
	ProblemDiskFailed       ProblemKind = "disk_failed"
	ProblemDiskStalled      ProblemKind = "disk_stalled"
	ProblemCheckpointFailed ProblemKind = "checkpoint_failed"
	ProblemNoLeader         ProblemKind = "no_leader"
	ProblemCatchingUp       ProblemKind = "catching_up"
	ProblemUnknownAccount   ProblemKind = "unknown_account"
	ProblemDamaged          ProblemKind = "damaged"
	ProblemLost             ProblemKind = "lost"
	ProblemClock            ProblemKind = "clock"
)

// unlessFull returns the kind of a failed write: ProblemDiskFull if that is the cause, or else the given one.
func (k ProblemKind) unlessFull(full bool) ProblemKind {
	if full {
		return ProblemDiskFull
	}
	return k
}
