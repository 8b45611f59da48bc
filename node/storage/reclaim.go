package storage

import "weir/node/event"

const (
	// reclaimFactor is how many bytes the log may read back for each that is appended, so that it shrinks faster than it grows.
	reclaimFactor = 8
	// reclaimBytesMin is the least that it may read after an append.
	reclaimBytesMin = 64 << 10
)

// reclaimLog does a piece of the work that bounds the log, and reports whether there is more. The next completion on the log has its failure.
func (s *Storage) reclaimLog(bytes int64) (more bool) {
	more, err := s.log.Reclaim(max(bytes, reclaimBytesMin))
	if err != nil {
		s.headroom.unreclaimed = err
	}
	return more
}

// logCompletion returns the completion of a Persist or Probe.
func (s *Storage) logCompletion(op *event.Op, err error) event.Completion {
	c := event.Completion{Ticket: op.Ticket, Kind: op.Kind, Err: err, Short: s.short(), Space: s.logSpace()}
	c.Unreclaimed, s.headroom.unreclaimed = s.headroom.unreclaimed, nil
	return c
}

// eraseLog carries out the step of a Probe, if it has one.
func (s *Storage) eraseLog(step event.LogErasure) (more bool, err error) {
	switch step {
	case event.RetireLog:
		return false, s.log.Retire()
	case event.ExpungeLog:
		return s.log.Expunge(max(IdleBytes, reclaimFactor*s.headroom.lastAppended))
	default:
		return false, nil
	}
}

// Audit is an invariant check for the simulator; see wal.Log.Audit. No operation on the log may be under way.
func (s *Storage) Audit() { s.log.Audit() }
