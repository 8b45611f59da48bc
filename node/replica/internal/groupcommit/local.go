package groupcommit

import (
	"slices"

	"weir/spec/ident"
)

// A single voter acknowledges as soon as its disk has synced. Syncs are sequential, so messages that arrive during one share the
// next. The remaining choice is whether an idle disk waits for the publishers that were just acknowledged:
//
//	start now: publishers that return during this sync wait for the rest of it and for the next one
//	wait:      publishers that are here wait for the others, and all share one sync
//
// If n publishers return one gap apart and n gaps take less time than a sync, the disk is the bottleneck and waiting clearly wins.
// Otherwise the processors are. Waiting still wins while publishers return in quick succession, because each append costs processor
// time and thread switches too, as much as four messages. Many publishers can afford a second append, so that the processors do not idle
// during a sync: they take turns in two halves, of which one is synced while the other returns. One slow publisher could set the pace
// for all, so waits that time out have a budget.

const (
	// splitMin is the smallest number of publishers that take turns in two halves.
	splitMin = 32
	// forgetEvery is the number of appends after which overdue publishers are assumed to have left.
	forgetEvery = 16
)

// MaySync reports whether the single voter of a group should propose its backlog now.
func (p *Delay) MaySync(b Backlog, now int64) bool {
	if p.deadline != 0 && now >= p.deadline {
		p.chargeTimeout(p.returnedAt, now)
	}
	p.sampleReturns(now)
	p.deadline = 0
	switch {
	case b.Large:
		return true // prepare a large append while the previous one is synced
	case b.Appending != 0:
		// A message can still join an append that is queued behind those of other groups.
		return b.Messages && b.Appending > p.disk.begun
	case !b.Messages || b.Volatile:
		return true
	}
	if at := p.waitUntil(b.Publishers, now); at > now {
		p.deadline = at
		return false
	}
	return true
}

// waitUntil returns how long to wait for the next publisher, at most one sync, or 0.
func (p *Delay) waitUntil(publishers int, now int64) int64 {
	present, missing, sync := int64(max(publishers, 1)), int64(len(p.awaited)), p.disk.syncNanos
	switch all := present + missing + int64(len(p.overdue)); {
	case missing == 0 || present == publishersMax || missing == publishersMax:
		return 0
	case (present+missing)*p.gapNanos < sync:
		// The wait costs the publishers that are present no more than it can save the missing ones.
		return p.returnedAt + min(missing*sync/present, sync)
	case all >= splitMin && 2*present >= all:
		return 0
	case 2*p.gapNanos < sync && p.mayWaste(now):
		return p.returnedAt + sync
	}
	return 0
}

// Published records that a client has published.
func (p *Delay) Published(from ident.Conn) {
	if p.awaited.remove(from) || p.overdue.remove(from) {
		p.returned++
	}
}

// Synced records that an append of the group is durable. Publishers of earlier appends are now overdue.
func (p *Delay) Synced() {
	now := p.disk.syncedAt
	p.sampleReturns(now)
	if len(p.awaited) > 0 { // they stayed away for a whole sync
		p.sampleGap(now - p.returnedAt)
	}
	if p.appends++; p.appends%forgetEvery == 0 {
		p.overdue = p.overdue[:0]
	}
	p.overdue = append(p.overdue, p.awaited[:min(len(p.awaited), publishersMax-len(p.overdue))]...)
	p.awaited, p.returnedAt = p.awaited[:0], now
}

// Acknowledged starts waiting for the acknowledged publishers, except for those that already have a message in the open batch.
func (p *Delay) Acknowledged(acknowledged, open Publishers) {
	for _, id := range acknowledged {
		if len(p.awaited) < publishersMax && !slices.Contains(open, id) {
			p.awaited = append(p.awaited, id)
		}
	}
}

// sampleReturns updates the average gap with the publishers that have returned since the last call.
func (p *Delay) sampleReturns(now int64) {
	if p.returned > 0 {
		p.sampleGap((now - p.returnedAt) / p.returned)
		p.returned, p.returnedAt = 0, now
	}
}

// sampleGap adds a gap to the average. It is capped at one sync, so that one pause of a client does not distort many rounds.
func (p *Delay) sampleGap(gap int64) {
	p.gapNanos += (min(gap, p.disk.syncNanos) - p.gapNanos) / 16
}
