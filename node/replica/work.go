package replica

import (
	"time"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/stream"
)

// An entry is applied in one step, during which the server does nothing else. So the leader estimates the work of each command, and ends an
// entry before it holds too much. A single command that takes long is followed by a pause, in which every replica serves its other groups.

// pausesNanosMax bounds how long the backlog of a group is held back by MarkSlow.
const pausesNanosMax = int64(1e9)

// closeBefore closes the open batch if the next command must start an entry.
func (p *Proposals) closeBefore(kind command.Kind, subject, header []byte) {
	mayClose := p.open != nil && !p.attach
	if mayClose && p.config.Estimator != nil && p.config.Estimator().StartsEntry(kind, subject, header) {
		p.close()
	}
}

// makeRoom closes the open batch if the work of the next command would overfill it. It returns the work of the command.
func (p *Proposals) makeRoom(c stream.Proposal) (work cost.Work) {
	if p.config.Estimator != nil {
		work = p.config.Estimator().EstimateWork(c, p.storing)
	}

	// An entry holds about a millisecond of work.
	if p.open != nil && work > 0 && p.open.work+work > cost.Slice {
		p.EndEntry()
	}
	return work
}

// MarkSlow notes that the command added last takes long to apply. It ends its entry, and the following commands are proposed nanos
// later than that entry at the earliest. A burst of slow commands thus reaches every replica with pauses in between.
func (p *Proposals) MarkSlow(nanos int64) {
	if p.open != nil {
		p.open.pause = nanos
		p.pauses += nanos
		p.close()
	}
}

// Pause holds proposals back until a monotonic time. It does not extend a pause that has begun, so the group always makes progress.
func (p *Proposals) Pause(until int64) {
	if p.pausedUntil == 0 {
		p.pausedUntil = until
	}
}

// pauseAfter begins the pause that follows b, which has just been proposed. It reports whether b has such a pause.
func (p *Proposals) pauseAfter(b *Batch, mono int64) bool {
	if b.pause <= 0 && p.config.Buggify.Now("pause-proposals", 10) {
		p.Pause(mono + int64(10*time.Millisecond))
		return true
	}
	if b.pause <= 0 {
		return false
	}
	p.pauses -= b.pause
	p.pausedUntil = mono + b.pause
	return true
}
