package fairshare

import (
	"weir/model/cost"
	"weir/model/effect"
	"weir/spec/ident"
)

// The work beyond which a step applies no further entry for an account.
const (
	// ApplyAlone holds while no other account is active. It allows for more commands than one step reads from a client (wire.BatchMax), so
	// that a flood does not pile up.
	ApplyAlone = 2 * cost.Slice
	// ApplyShared holds beside others, who wait for every such step.
	ApplyShared = cost.Slice / 16
)

// EntryBytes is the size at which entries end while accounts share the server, since an entry is applied in one piece.
const EntryBytes = 8 << 10

// ApplyBudget limits the log entries that one step applies for each account. An asynchronous publisher fills entries as fast as it can send,
// and one append may complete a large delivery in each of many streams; applying all of that at once would take tens of milliseconds. The
// groups of an account that has used its budget take turns in the following steps. The zero value is ready to use.
type ApplyBudget struct {
	step    uint64
	queue   []waitingGroup
	spare   []waitingGroup       // memory for Resume
	inQueue map[ident.Group]bool // the groups in queue, and those that Resume has yet to reach
	taken   bool                 // Resume has been called in this step
}

// waitingGroup is a group whose next entry has found its account above a limit.
type waitingGroup struct {
	group   ident.Group
	account *ApplyAccount
}

// ApplyAccount is one account's use of an ApplyBudget. The zero value is ready to use.
type ApplyAccount struct {
	step   uint64
	spent  cost.Work
	queued bool // one of its groups has had to wait
}

// Exhausted reports whether a group's next entry must wait for a later step, because its account has done more than limit in this one.
func (b *ApplyBudget) Exhausted(a *ApplyAccount, group ident.Group, limit cost.Work) bool {
	// The groups that wait have the first claim to a new step's budget.
	if a.step != b.step && (b.taken || !a.queued) {
		*a = ApplyAccount{step: b.step}
	}
	if a.spent <= limit {
		return false
	}
	a.queued = true
	if !b.inQueue[group] {
		if b.inQueue == nil {
			b.inQueue = make(map[ident.Group]bool)
		}
		b.inQueue[group] = true
		b.queue = append(b.queue, waitingGroup{group, a})
	}
	return true
}

// Count charges the account for an applied entry, and returns the charge. Only the entry's proposer sends anything.
func (a *ApplyAccount) Count(applied *effect.List, proposer bool) cost.Work {
	before := a.spent
	a.spent += cost.Of(applied.Commands, cost.Command)
	for i := range applied.Effects {
		switch e := &applied.Effects[i]; {
		case e.Kind == effect.Store:
			a.spent += cost.Of(len(e.Payload), cost.CopyByte)
		case e.Kind == effect.Handoff && proposer:
			a.spent += cost.Send
		case (e.Kind == effect.Terminated || e.Kind == effect.MaxDeliveries) && proposer:
			a.spent += cost.Advisory
		}
	}
	return a.spent - before
}

// Behind reports whether a group has an entry that waits for the next step.
func (b *ApplyBudget) Behind() bool { return len(b.queue) > 0 }

// Resume takes the waiting groups out of the queue in turn, and calls advance for each. Once an account is above ApplyAlone, the highest limit, its
// other groups stay in the queue and are not visited, unless all is set. advance must not call Resume.
func (b *ApplyBudget) Resume(all bool, advance func(ident.Group)) {
	b.taken = true
	if len(b.queue) == 0 {
		return
	}

	// The first goes last, or a group that always has entries would keep the others waiting.
	b.spare = append(append(b.spare[:0], b.queue[1:]...), b.queue[0])
	b.queue = b.queue[:0]
	for _, w := range b.spare {
		if a := w.account; a.step == b.step && a.spent > ApplyAlone && !all {
			a.queued = true
			b.queue = append(b.queue, w)
			continue
		}
		delete(b.inQueue, w.group)
		advance(w.group)
	}
}

// EndStep renews the budgets.
func (b *ApplyBudget) EndStep() {
	b.step++
	b.taken = false
}
