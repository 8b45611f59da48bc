package groupcommit

// Waits that time out may take one part in wasteDivisor of all time, and wasteBurstNanos at a stretch.
const (
	wasteDivisor    = 16
	wasteBurstNanos = int64(8e6)
)

// mayWaste reports whether the budget allows another wait that may time out.
func (p *Delay) mayWaste(now int64) bool { return p.wasteUntil-now < wasteBurstNanos*wasteDivisor }

// chargeTimeout charges a wait that timed out to the budget. The debt is capped, so that a pause of the process
// is soon forgotten.
func (p *Delay) chargeTimeout(began, now int64) {
	debt := max(p.wasteUntil-now, 0) + (now-began)*wasteDivisor
	p.wasteUntil = now + min(debt, 2*wasteBurstNanos*wasteDivisor)
}
