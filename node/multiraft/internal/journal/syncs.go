package journal

import (
	"slices"

	"weir/disk/wal"
)

// An append of heavy writers waits briefly for a light writer, so that both share one fsync.
//
// The log syncs one append at a time. A synchronous publisher returns just after a sync; if another account's append has started by then,
// it waits for two syncs per message. The wait is therefore for a light writer that is expected back before the sync would end.

const (
	// SyncWaitMax bounds how long an append waits, in nanoseconds.
	SyncWaitMax = int64(10e6)
	// presentNanos is how long after its last write an account may be expected back.
	presentNanos = int64(100e6)
	// halfNanos is the half-life of an account's recent write volume.
	halfNanos = int64(1e9)
	// muchMore is the ratio of write volumes at which one account waits for another.
	muchMore = 3
	// writeBytes is the fixed cost of a write, in bytes.
	writeBytes = 256
)

// SyncAccount holds the write statistics of one account. The zero value is ready to use.
type SyncAccount struct {
	used    int64 // bytes written lately, as of the period usedIn
	usedIn  int64 // periods of halfNanos since the start
	pending int   // appends under way that hold writes of the account
	endedAt int64 // when the last of them ended; 0: the account has written since
	// returns estimates the delay from then until the account's next write.
	returns  int64
	gathered bool // it has a write in Log.gathered
}

// SyncSharing schedules the appends of one log. The zero value is ready to use.
type SyncSharing struct {
	gathered []*SyncAccount // those with writes in the next append
	urgent   bool           // it holds a write of no account
	since    int64          // when it was first asked whether the next append waits; 0: not yet
	until    int64          // when it waits no longer; 0: it does not wait
	present  []*SyncAccount // those that have written lately
}

// Write notes that the next append has got a write; a is nil when it is for no account.
func (l *SyncSharing) Write(a *SyncAccount, now int64, w *wal.Write) {
	if a == nil {
		l.urgent = true
		return
	}
	a.used, a.usedIn = a.usedNow(now)+writeBytes, now/halfNanos
	for i := range w.Entries {
		a.used += int64(len(w.Entries[i].Data))
	}
	if a.gathered {
		return
	}
	a.gathered = true
	l.gathered = append(l.gathered, a)
	if !slices.Contains(l.present, a) {
		l.present = append(l.present, a)
	}
	if a.endedAt != 0 {
		switch gap := now - a.endedAt; {
		case a.returns == 0:
			a.returns = min(gap, presentNanos)
		case gap < presentNanos:
			a.returns += (gap - a.returns) / 8
		}
		a.endedAt = 0
	}
}

// usedNow returns the account's decayed write volume.
func (a *SyncAccount) usedNow(now int64) int64 {
	return a.used >> min(now/halfNanos-a.usedIn, 63)
}

// Begin notes that the next append is handed out. The caller passes what it returns to End when the append is durable.
func (l *SyncSharing) Begin() []*SyncAccount {
	begun := l.gathered
	for _, a := range begun {
		a.gathered = false
		a.pending++
	}
	l.gathered, l.urgent, l.since, l.until = nil, false, 0, 0
	return begun
}

// End notes that an append with writes of these accounts has ended.
func (l *SyncSharing) End(accounts []*SyncAccount, now int64) {
	for _, a := range accounts {
		a.pending--
		if a.pending == 0 && !a.gathered {
			a.endedAt = now
		}
	}
}

// Waits reports whether the next append should wait for another account. Call it again after each input and at the Deadline. sync is the
// estimated sync time in nanoseconds.
func (l *SyncSharing) Waits(now, sync int64) bool {
	l.until = l.waitUntil(now, sync)
	return l.until != 0
}

// Deadline is the monotone time at which an append that waits has waited long enough; 0 when none does.
func (l *SyncSharing) Deadline() int64 { return l.until }

func (l *SyncSharing) waitUntil(now, sync int64) (until int64) {
	if l.urgent || len(l.gathered) == 0 {
		return 0
	}
	l.present = slices.DeleteFunc(l.present, func(a *SyncAccount) bool { return a.pending == 0 && !a.gathered && now-a.endedAt > presentNanos })
	if len(l.present) == len(l.gathered) {
		return 0
	}
	if l.since == 0 {
		l.since = now
	}
	least := l.gathered[0].usedNow(now)
	for _, a := range l.gathered[1:] {
		least = min(least, a.usedNow(now))
	}
	for _, a := range l.present {
		if !a.gathered && a.usedNow(now)*muchMore < least {
			until = max(until, a.expected(now, sync))
		}
	}
	until = min(until, l.since+SyncWaitMax)
	if until <= now {
		return 0
	}
	return until
}

// expected returns how long to wait for the account's next write, if that is due before a sync starting now would end.
func (a *SyncAccount) expected(now, sync int64) int64 {
	if a.pending > 0 {
		return now + SyncWaitMax // for the end of its append
	}
	if a.endedAt+a.returns-now >= sync {
		return 0
	}
	return a.endedAt + a.returns + min(a.returns, sync)
}
