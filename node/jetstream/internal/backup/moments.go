package backup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/node/event"
	"weir/node/internal/step"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Each stream has a log of its own. If a backup saved one stream after another, it could have a worker's ack without the result that the
// worker had stored in another stream before. So a backup saves all streams of an account as of one moment:
//
//  1. Hold: each server stops proposing entries for the account, and marks the last entry of each stream that it leads.
//  2. Release: once all servers have answered, they go on.
//
// Between the last hold and the first release lies an instant at which every marked entry had been proposed, and no later one. A write
// up to a mark was sent before that instant. So whatever had been acknowledged when it was sent is up to a mark too. Nobody waits for a
// disk, and clocks only limit the waits.
//
// This file has one server's part in that. marks.go keeps the marked states, and package api leads the servers through the steps.

const (
	// HoldTime is the longest hold. A server that is not released by then goes on, and gives up its marks.
	HoldTime = time.Second
	// restFactor is how many times its own length a hold keeps the next one away. After a hold of 3 ms, that is 60 ms. So an account's
	// writes wait for less than 5% of the time, however often its clients ask.
	restFactor = 20
	// leaseTime is how long a moment outlasts the last sign of its client.
	leaseTime = time.Minute
	// momentsMax bounds the moments of one account. A further one ends the oldest, whose client may have died. A client that is alive then
	// asks again and ends the next one's, so there must be room for as many backups as a server can send at once.
	momentsMax = SessionsMax
	// reviewInterval is the time between two looks at what the moments keep.
	reviewInterval = 100 * time.Millisecond
)

// Moments has the moments in which this server takes part. It is not safe for concurrent use.
type Moments struct {
	logs Logs
	step *step.Context

	// open is sorted by age. Of each account, at most the newest moment is holding.
	open []*moment
	// restUntil has, by account, the monotonic time before which no hold begins.
	restUntil map[string]int64
	// reviewAt is the monotonic time of the Tick that was asked for, or 0.
	reviewAt int64
}

//go:generate go tool stringer -type=momentPhase,markState -output=enum_string.go

// momentPhase is how far a moment has got on this server.
type momentPhase uint8

const (
	// holding: the account's commands wait. The marks do not count yet, because another server may not have begun its hold.
	holding momentPhase = iota
	// released: every server whose marks count had begun its hold before this one ended its own.
	released
)

type moment struct {
	account, id string
	phase       momentPhase
	// began and expires are monotonic times.
	began, expires int64
	marks          map[ident.Group]*mark
	capture        CaptureFunc
}

// NewMoments returns Moments of which none is open. The owner calls Tick when a timer of the kind step.TimerArchives expires.
func NewMoments(logs Logs, context *step.Context) *Moments {
	return &Moments{logs: logs, step: context, restUntil: map[string]int64{}}
}

// MayHold reports whether the account's last hold is over, and the account has rested since.
func (ms *Moments) MayHold(account string) bool {
	ms.expire()
	holds := slices.ContainsFunc(ms.open, func(m *moment) bool { return m.account == account && m.phase == holding })
	return !holds && ms.restUntil[account] <= ms.step.Mono
}

// Hold begins a moment, and returns those of the groups that it has marked. It requires MayHold.
func (ms *Moments) Hold(account, id string, groups []ident.Group, capture CaptureFunc) (marked []ident.Group) {
	assert.True(ms.MayHold(account), "an account rests between two holds")
	earlier := slices.DeleteFunc(slices.Clone(ms.open), func(m *moment) bool { return m.account != account })
	if len(earlier) == momentsMax {
		ms.step.Log(event.Warn, fmt.Sprintf("Account '%s' has begun more than %d backups at a time, so the oldest loses its moment", account, momentsMax))
		ms.end(earlier[0])
	}

	now := ms.step.Mono
	m := &moment{account: account, id: id, began: now, expires: now + int64(HoldTime), marks: map[ident.Group]*mark{}, capture: capture}
	ms.open = append(ms.open, m)
	ms.logs.HoldProposals(account, m.expires)
	for _, group := range groups {
		if ms.mark(m, group) {
			marked = append(marked, group)
		}
	}
	ms.arm()
	return marked
}

// Release ends the hold of a moment. It reports false if the moment has ended, so that its marks do not count.
func (ms *Moments) Release(account, id string) bool {
	m := ms.find(account, id)
	if m != nil && m.phase == holding {
		ms.endHold(m)
		m.phase, m.expires = released, ms.step.Mono+int64(leaseTime)
	}
	return m != nil
}

// Keep renews the lease of a released moment, if there is one.
func (ms *Moments) Keep(account, id string) {
	if m := ms.find(account, id); m != nil && m.phase == released {
		m.expires = ms.step.Mono + int64(leaseTime)
	}
}

// End ends a moment, if there is one.
func (ms *Moments) End(account, id string) {
	if m := ms.find(account, id); m != nil {
		ms.end(m)
	}
}

// Tick ends the moments that have expired, and the marks that are of no use or keep too much.
func (ms *Moments) Tick() {
	if ms.reviewAt == 0 || ms.reviewAt > ms.step.Mono {
		return
	}
	ms.reviewAt = 0
	ms.expire()
	maps.DeleteFunc(ms.restUntil, func(_ string, until int64) bool { return until <= ms.step.Mono })
	ms.reviewMarks()
	ms.arm()
}

func (ms *Moments) arm() {
	if ms.reviewAt == 0 && len(ms.open) > 0 {
		ms.reviewAt = ms.step.Mono + int64(reviewInterval)
		ms.step.Timers.Set(ms.reviewAt, step.TimerArchives, 0)
	}
}

// find returns a moment that has not expired, or nil.
func (ms *Moments) find(account, id string) *moment {
	ms.expire() // the proposer ends an overdue hold by the clock, and does not wait for Tick
	for _, m := range ms.open {
		if m.account == account && m.id == id {
			return m
		}
	}
	return nil
}

func (ms *Moments) expire() {
	for _, m := range slices.Clone(ms.open) {
		if m.expires <= ms.step.Mono {
			ms.end(m)
		}
	}
}

func (ms *Moments) end(m *moment) {
	if m.phase == holding {
		ms.endHold(m)
	}
	ms.open = slices.DeleteFunc(ms.open, func(other *moment) bool { return other == m })
	for _, group := range slices.Sorted(maps.Keys(m.marks)) {
		ms.drop(m.marks[group])
	}
}

// endHold lets the account's commands go on, and begins its rest.
func (ms *Moments) endHold(m *moment) {
	ms.logs.HoldProposals(m.account, 0)
	ended := min(ms.step.Mono, m.expires)
	ms.restUntil[m.account] = ended + restFactor*(ended-m.began)
}
