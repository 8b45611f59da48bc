package groupcommit

const (
	// timeoutCost is how many times its own length a wait that has timed out takes to pay off. So such waits take a sixteenth of all time.
	timeoutCost = 16
	// timeoutBurst is how many of the longest waits may time out before any is paid off.
	timeoutBurst = 4
)

// budget limits the waits that time out, so that one slow client cannot set the pace for all.
type budget struct {
	paidAt int64 // when all waits that have been charged are paid off
}

// allows reports whether there may be another wait, which takes at most longest.
func (b *budget) allows(longest, now int64) bool {
	return b.paidAt-now < timeoutBurst*longest*timeoutCost
}

// charge records a wait that has timed out. The debt is capped, so that a pause of the process is soon forgotten.
func (b *budget) charge(wasted, longest, now int64) {
	debt := max(b.paidAt-now, 0) + wasted*timeoutCost
	b.paidAt = now + min(debt, 2*timeoutBurst*longest*timeoutCost)
}
