package limits

import "time"

// EpisodeGap is the quiet time that ends an Episode. It is long enough for a scrape to see a single occurrence.
const EpisodeGap = time.Minute

// Episode is the latest run of occurrences of something. The zero value has none.
type Episode struct {
	// First and Last are monotonic times.
	First, Last int64
	Count       uint64
	// Where names what the last occurrence has affected, from the account down.
	Where [4]string
}

// Note adds an occurrence. It does not allocate.
func (e *Episode) Note(now int64, where ...string) {
	if !e.Lasts(now) {
		*e = Episode{First: now}
	}
	e.Last = now
	e.Count++

	clear(e.Where[:])
	copy(e.Where[:], where)
}

// Lasts reports whether the episode has begun and not ended.
func (e *Episode) Lasts(now int64) bool { return e.Count > 0 && time.Duration(now-e.Last) < EpisodeGap }
