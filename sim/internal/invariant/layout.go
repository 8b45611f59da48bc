package invariant

// layout finds the messages that a replay may have put into another block than an earlier process did. That happens if a server restarts
// with smaller blocks. The first copy then stays behind the end of its block, where an erasure does not look for it.
type layout struct {
	// blockBytes is the size of a block in the present process.
	blockBytes int
	// largest has, for each message, the largest size of a block with which a process has stored it.
	largest map[messageKey]int
	// moved has the messages that a process with smaller blocks has stored again.
	moved map[messageKey]bool
}

// noteStored records that the present process has stored a message, perhaps in a replay.
func (l *layout) noteStored(key messageKey) {
	if l.largest == nil {
		l.largest = map[messageKey]int{}
		l.moved = map[messageKey]bool{}
	}
	if l.largest[key] > l.blockBytes {
		l.moved[key] = true
	}
	l.largest[key] = max(l.largest[key], l.blockBytes)
}
