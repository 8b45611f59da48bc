package groupcommit

// Waits that time out may take one part in wasteDivisor of all time, and wasteBurst times the longest wait at a stretch.
const (
	wasteDivisor = 16
	wasteBurst   = 4
)

// budget keeps one slow client from setting the pace for all.
type budget struct{ paidAt int64 }

// allows reports whether there may be another wait, which takes at most longest.
func (b *budget) allows(longest, now int64) bool {
	return b.paidAt-now < wasteBurst*longest*wasteDivisor
}

// charge records a wait that has timed out. The debt is capped, so that a pause of the process is soon forgotten.
func (b *budget) charge(wasted, longest, now int64) {
	debt := max(b.paidAt-now, 0) + wasted*wasteDivisor
	b.paidAt = now + min(debt, 2*wasteBurst*longest*wasteDivisor)
}
