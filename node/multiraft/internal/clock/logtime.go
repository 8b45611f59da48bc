package clock

// LogTime keeps the time of one group from falling behind its latest entry. Entries from an earlier run, or from a leader with a fast clock,
// may be ahead of the local clock; that must not affect other groups. The zero value has no effect.
type LogTime struct{ wall, mono int64 }

// Raise records the timestamp of an entry and the monotonic time at which it was applied. Entries that are not ahead of the clock count
// too: the clock may be set back later, and deadlines would then wait until it has caught up.
func (f *LogTime) Raise(wall, mono int64) {
	if wall > f.Time(0, mono) {
		f.wall, f.mono = wall, mono
	}
}

// Time returns the group's time. While the local clock is behind, it advances from the entry at the rate of the monotonic clock.
func (f *LogTime) Time(wall, mono int64) int64 {
	if f.wall == 0 {
		return wall
	}
	return max(wall, f.wall+mono-f.mono)
}
