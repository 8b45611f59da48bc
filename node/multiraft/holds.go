package multiraft

// proposalHolds has, by account, the monotonic time until which the commands of its streams wait in their open batches. A backup needs such
// a hold to mark all logs of an account at one moment. Entries that are proposed already are committed and applied as usual.
type proposalHolds map[string]int64

// HoldProposals keeps the commands of an account's streams out of their logs until a monotonic time. 0 ends the hold.
func (p *proposer) HoldProposals(account string, until int64) {
	if until == 0 {
		delete(p.holds, account)
		return
	}
	if p.holds == nil {
		p.holds = proposalHolds{}
	}
	p.holds[account] = until
}

// endFor returns when the hold of a group ends, or 0 if the group is not held now.
func (h proposalHolds) endFor(g *Group, now int64) int64 {
	if len(h) == 0 || g.Entry == nil || h[g.Entry.Account] <= now {
		return 0
	}
	return h[g.Entry.Account]
}
