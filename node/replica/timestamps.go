package replica

import (
	"slices"
	"time"

	"weir/model/command"
	"weir/model/rules"
)

// setback identifies the batch of a SetClockBack command.
type setback struct {
	token uint64
	by    time.Duration
}

// SetClockBack proposes to lower the time of the group. Until that is applied, Flush must still be given the old time, and SetClockBack
// must not be called again.
func (p *Proposals) SetClockBack(by time.Duration) {
	p.close()
	b := p.add(new(command.SetClockBackArgs{By: by}.Command()), nil, nil)
	p.setback = setback{token: b.token, by: by}
	p.close()
}

// SettingClockBack reports whether a SetClockBack of this leadership has yet to be applied.
func (p *Proposals) SettingClockBack() bool { return p.setback.among(p.closed) }

func (s setback) among(batches []*Batch) bool {
	if len(batches) == 0 || s.token < batches[0].token {
		return false
	}
	return slices.ContainsFunc(batches, func(b *Batch) bool { return b.token == s.token })
}

// advanceTime chooses the timestamp of the next batches. now is later than the last applied entry.
func (p *Proposals) advanceTime(now int64) {
	switch {
	case p.proposed == 0: // another leader may have set the clock back since the last batch
		if last := p.applier.machine.LastTime(); last != p.time {
			p.arrival = last // the newest entry may be that of another leader
		}
		p.time = now
	case p.setback.among(p.closed[:p.proposed]):
		p.time = max(now-int64(p.setback.by), p.time+1)
	default:
		p.time = max(now, p.time+1)
	}
}

// followSetback lowers the timestamp of the next batches if b, which has just been proposed, sets the clock back.
func (p *Proposals) followSetback(b *Batch) {
	if b.token == p.setback.token {
		p.time -= int64(p.setback.by)
	}
}

// A batch gets its timestamp when it is proposed, so that a message which has waited for a hung disk does not expire as soon as it is
// stored. But by that time, the duplicate window may have passed for a retry that arrived well within it. So the entry of a batch that has
// waited says for how long, and the stream judges its duplicates by the time at which the batch was opened.

// ordinaryWait is the part of a wait that is not noted. It spares the entries of a healthy server the additional bytes.
const ordinaryWait = int64(250 * time.Millisecond)

// noteArrival is called for a batch that has just been opened.
func (p *Proposals) noteArrival(b *Batch) {
	if p.config.Timestamp != nil {
		b.openedAt = p.config.Timestamp()
	}
}

// isRecent reports whether a command that arrives now may join b. All commands of a batch count as having arrived at most ordinaryWait after
// it was opened. A later command could be taken for the retry of a message whose duplicate window had already ended.
func (p *Proposals) isRecent(b *Batch) bool {
	return b.openedAt == 0 || p.config.Timestamp()-b.openedAt <= ordinaryWait
}

// noteWait writes the wait of b, which is about to be proposed, into its entry.
func (p *Proposals) noteWait(b *Batch) {
	if b.openedAt == 0 || p.time-b.openedAt <= ordinaryWait || !p.applier.machine.Version().Has(rules.WindowsCountToArrival) {
		p.arrival = p.time
		return
	}

	// An earlier entry may have evicted the IDs that had expired by its own arrival, so the times of arrival must not go back.
	p.arrival = min(max(b.openedAt+ordinaryWait, p.arrival), p.time)
	before := len(b.data)
	b.data = command.SetWaited(b.data, p.time-p.arrival)
	p.countBytes(len(b.data) - before)
}
