package replica

import "weir/model/command"

// Takes is the former name of NeedsSnapshot.
//
// Deprecated: use NeedsSnapshot.
func (r *Replica) Takes(index uint64) bool { return r.NeedsSnapshot(index) }

// Renew is the former name of ForceFull.
//
// Deprecated: use ForceFull.
func (c *Checkpoints) Renew(ids []uint64) { c.ForceFull(ids) }

// JudgeLater is the former name of AdmitLater.
//
// Deprecated: use AdmitLater.
func (p *Proposals) JudgeLater(unapplied int, admit func(command.Members) Verdict) {
	p.AdmitLater(unapplied, admit)
}
