package fairshare

const (
	// halfLifeNanos is the time after which past work counts half in the recent load.
	halfLifeNanos = int64(500e6)
	// busyPieces is the number of recent pieces of work from which the other accounts count as busy: about 500 a second.
	busyPieces = 375
	// leadPercent is the time that an account may use, relative to all others together, before it has to yield to them. The margin keeps
	// equally busy accounts from yielding to each other.
	leadPercent = 125
)

// load is recent work, decaying exponentially.
type load struct {
	period        int64 // of the last update, in half-lives
	nanos, pieces int64
}

// add decays the load up to now and adds a piece of work.
func (l *load) add(now, nanos int64) {
	if age := now/halfLifeNanos - l.period; age > 0 {
		l.period, l.nanos, l.pieces = l.period+age, l.nanos>>age, l.pieces>>age
	}
	l.nanos += nanos
	l.pieces++
}

// dominates reports whether l is most of total while the rest of total is busy.
func (l *load) dominates(total *load) bool {
	return total.pieces-l.pieces >= busyPieces && 100*l.nanos > leadPercent*(total.nanos-l.nanos)
}
