package storage

import "weir/node/event"

// The disk counts as full while some space is still free. That headroom takes the messages that are on their way, and lets checkpoints and
// rewrites go on. It can be small, because the log's segments shrink as the disk fills, and with them what may be on its way.
const (
	// headroomReserves is the headroom in multiples of the log's reserve. Space is no longer short once half as much again is free.
	headroomReserves = 2
	// measuresPerSegment is how often the free space is measured while a segment's worth of data is appended.
	measuresPerSegment = 8
)

// headroom is the state of the watch on free space. It belongs to the operations on the log.
type headroom struct {
	lacking    bool
	unmeasured int64 // bytes appended since the last measurement

	lastAppended int64 // bytes of the last append
	unreclaimed  error // for event.Completion.Unreclaimed
}

// short reports whether what is left of the disk is needed for deletions.
func (s *Storage) short() bool {
	return s.headroom.lacking || s.logReserve.spent || s.log.Room() < s.log.ReserveBytes()
}

func (s *Storage) logSpace() event.LogSpace {
	if s.log.ReserveBytes() == 0 {
		return event.LogSpace{}
	}
	room := min(s.log.Room(), s.log.SegmentBytes()) // a large segment may be left from a time with more space for blocks
	space := event.LogSpace{Room: room, Reserve: s.log.ReserveBytes(), Files: s.log.FileBytes()}
	if !s.headroom.lacking {
		space.Exhausted = s.log.Exhausted()
	}
	return space
}

// noteAppended keeps up the log's room after an append with that much data.
func (s *Storage) noteAppended(bytes int64) {
	_ = s.log.Secure() // this append is durable; a failure is reported by the next
	s.headroom.lastAppended = bytes
	s.reclaimLog(reclaimFactor * bytes)

	s.headroom.unmeasured += bytes
	if s.headroom.unmeasured < s.log.SegmentBytes()/measuresPerSegment {
		return
	}
	s.measure()
	if s.headroom.lacking {
		_ = s.log.Shed()
		s.measure()
	}
}

// measure compares the free space with the headroom.
func (s *Storage) measure() {
	s.headroom.unmeasured = 0
	if s.log.ReserveBytes() == 0 {
		return
	}
	needed := headroomReserves * s.log.ReserveBytes()
	if s.headroom.lacking {
		needed += needed / 2
	}
	free, err := s.plainFS.Free()
	s.headroom.lacking = err == nil && free < needed
	if err == nil {
		s.log.Yield(free)
	}
}

// probe carries out event.Probe.
func (s *Storage) probe(trim bool) error {
	// Every failure that matters poisons the log, and is reported by the next append.
	synced := s.log.Sync()
	if trim && s.stalled == nil {
		_ = s.log.Trim()
	}
	_ = s.log.Shed()
	_ = s.log.Secure()
	s.reclaimLog(IdleBytes)
	s.logReserve.make()
	s.measure()
	return synced
}
