package violations

import "time"

// In each warningInterval, the log warns of the permissions of at most warnedUsersMax users.
const (
	warnedUsersMax  = 100
	warningInterval = time.Hour
)

// Warnings keeps a mistake in a user's permissions from being logged at every login. The zero value is ready to use.
type Warnings struct {
	resetAt int64
	warned  map[[2]string]bool
}

// Due reports whether a warning about a user is to be logged at a monotonic time.
func (w *Warnings) Due(now int64, account, user string) bool {
	if w.warned == nil || now >= w.resetAt {
		w.resetAt = now + int64(warningInterval)
		w.warned = map[[2]string]bool{}
	}
	key := [2]string{account, user}
	if w.warned[key] || len(w.warned) == warnedUsersMax {
		return false
	}
	w.warned[key] = true
	return true
}
