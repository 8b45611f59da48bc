package fairshare

import (
	"slices"

	"weir/model/effect"
	"weir/spec/ident"
)

// This file limits the log entries that one step applies per account.
//
// An asynchronous publisher fills log entries as fast as it can send, and applying megabytes of small messages takes tens of milliseconds.
// Each step therefore has a budget per account; the rest is applied in later steps, with other accounts served in between. A second,
// larger budget also holds for an account that is alone. It limits the commands, and the messages that they make the server send, since
// one append may complete a large delivery in each of many streams.

// ApplyBytes is how many bytes of entries a step applies for an account: about half a millisecond of work for small messages. Batches should
// not be larger, as an entry is applied in one piece.
const ApplyBytes = 8 << 10

// ApplySends is the number of deliveries beyond which a step applies no further entry for an account: about 2 ms of work. It allows for more
// commands than one step reads from a client (wire.BatchMax), so that a flood does not pile up.
const ApplySends = 1024

// An advisory counts as several deliveries, and several commands count as one.
const (
	advisorySends   = 3
	commandsPerSend = 2
)

// ApplyAccount is one account's use of the current step's budget. The zero value is ready to use.
type ApplyAccount struct {
	step  uint64
	bytes int

	sendsStep uint64
	sends     int
	queued    bool // a group has had to wait because of sends
}

// ApplyBudget tracks the budgets of one server. The zero value is ready to use.
type ApplyBudget struct {
	step   uint64
	behind []ident.Group

	queue   []ident.Group // groups that wait for their account's Sends
	inQueue map[ident.Group]bool
	taken   bool // Take has been called in this step
}

// Postpones reports whether a group's next entry must wait for a later step. An account's first entry in a step is always applied.
func (p *ApplyBudget) Postpones(a *ApplyAccount, group ident.Group, bytes int) bool {
	if a.step != p.step {
		a.step, a.bytes = p.step, 0
	}
	if a.bytes > 0 && a.bytes+bytes > ApplyBytes {
		p.behind = append(p.behind, group)
		return true
	}
	a.bytes += max(bytes, 1)
	return false
}

// Exhausted reports whether a group's next entry must wait for a later step, because its account has done enough in this one.
func (p *ApplyBudget) Exhausted(a *ApplyAccount, group ident.Group) bool {
	if a.sendsStep != p.step && (p.taken || !a.queued) { // the groups that wait have the first claim
		a.sendsStep, a.sends, a.queued = p.step, 0, false
	}
	if a.sends <= ApplySends {
		return false
	}
	if p.inQueue == nil {
		p.inQueue = make(map[ident.Group]bool)
	}
	if a.queued = true; !p.inQueue[group] {
		p.queue, p.inQueue[group] = append(p.queue, group), true
	}
	return true
}

// Count charges the account for an applied entry. Only its proposer sends anything.
func (a *ApplyAccount) Count(applied *effect.List, proposer bool) {
	a.sends += applied.Commands / commandsPerSend
	for i := 0; proposer && i < len(applied.Effects); i++ {
		switch applied.Effects[i].Kind {
		case effect.Handoff:
			a.sends++
		case effect.Terminated, effect.MaxDeliveries:
			a.sends += advisorySends
		}
	}
}

// Behind reports whether a group has an entry that waits for the next step.
func (p *ApplyBudget) Behind() bool { return len(p.behind) > 0 || len(p.queue) > 0 }

// Take removes and returns the waiting groups, possibly with duplicates.
func (p *ApplyBudget) Take() []ident.Group {
	behind := p.behind
	if len(p.queue) > 0 { // the first goes last, or a group that always has entries would keep the others waiting
		behind = slices.Concat(behind, p.queue[1:], p.queue[:1])
		clear(p.inQueue)
	}
	p.behind, p.queue, p.taken = nil, p.queue[:0], true
	return behind
}

// EndStep resets the budgets.
func (p *ApplyBudget) EndStep() { p.step, p.taken = p.step+1, false }
