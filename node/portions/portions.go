// Package portions limits the log entries that one step applies per account.
//
// An asynchronous publisher fills log entries as fast as it can send, and applying megabytes of small messages takes tens of milliseconds.
// Each step therefore has a budget per account; the rest is applied in later steps, with other accounts served in between.
package portions

import "weir/spec/ident"

// Bytes is how many bytes of entries a step applies for an account: about half a millisecond of work for small messages. Batches should
// not be larger, as an entry is applied in one piece.
const Bytes = 8 << 10

// Account is one account's use of the current step's budget. The zero value is ready to use.
type Account struct {
	step  uint64
	bytes int
}

// Portions tracks the budgets of one server. The zero value is ready to use.
type Portions struct {
	step   uint64
	behind []ident.Group
}

// Postpones reports whether a group's next entry must wait for a later step. An account's first entry in a step is always applied.
func (p *Portions) Postpones(a *Account, group ident.Group, bytes int) bool {
	if a.step != p.step {
		*a = Account{step: p.step}
	}
	if a.bytes > 0 && a.bytes+bytes > Bytes {
		p.behind = append(p.behind, group)
		return true
	}
	a.bytes += max(bytes, 1)
	return false
}

// Behind reports whether a group has an entry that waits for the next step.
func (p *Portions) Behind() bool { return len(p.behind) > 0 }

// Take removes and returns the waiting groups, possibly with duplicates.
func (p *Portions) Take() []ident.Group {
	behind := p.behind
	p.behind = nil
	return behind
}

// EndStep resets the budgets.
func (p *Portions) EndStep() { p.step++ }
