package mqtt

import (
	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
)

// This file has the replicated state of a leaf queue, which keeps MQTT messages for the system at the far end of a leaf
// connection (a link). The messages themselves, and the far end's filters, are stored as in any MQTT session. A
// leafState has the rest. A parked queue, which holds arrived messages until a local stream has room, has the same
// state.
//
// Each message crosses under a position, by which the far end recognizes a repetition. A position is a number and a
// run. The run identifies one series of numbers. A system that is restored from a backup uses some numbers a second
// time, so it has to use them in a new run.
//
// The encoding is part of the checkpoint format, so later releases must still decode it.

// leafState is what a checkpoint saves of a leaf queue beyond its session.
type leafState struct {
	// farEnd describes the far end as it was when the link last came up.
	farEnd LeafLogin
	// restored is set from the restore of a backup until the next link, which then warns that the far end may have got
	// the queued messages before.
	restored bool

	// positionSalt goes into each run, so that the runs of this queue differ from those of all others. It never changes.
	positionSalt uint64
	// currentRun is the other part of the run for new messages. The server with the link sets it when the link comes up.
	currentRun uint32
	// delayedThroughSeq is the sequence, in this system's store, of the last message before the latest outage ended, or
	// 0. Messages up to it cross with the flag DelayedByOutage, so that clean sessions at the far end do not get old
	// news.
	delayedThroughSeq uint64

	// receivedPositions is for the opposite direction. It has the highest positions that this system has taken from the
	// far end's queue. In a parked queue, it has the highest positions that have been parked.
	receivedPositions marks.List

	// hasFilters is set once the queue knows which messages the far end wants, even if it wants none. Until then the
	// queue assumes that the far end wants everything.
	hasFilters bool
	// bestEffortCount estimates how many messages of the queue nobody at the far end needs after an outage. It only
	// decides when a search for such messages is worth its cost.
	bestEffortCount uint64

	// resend says which retained messages the far end may lack (leafresend.go).
	resend resendState
	// missingStreams are the streams that the far end has lost (leafawait.go), and slowStreams those that cannot keep
	// up (leafoverflow.go). The messages for both stay in the queue.
	missingStreams missingStreams
	slowStreams    slowStreams
}

// Two flags share a byte, which has only the first of them before cluster version 18.
const (
	restoredBit    = 1
	needsSearchBit = 2
)

func (l *leafState) append(dst []byte) []byte {
	dst = l.farEnd.append(dst)
	dst = codec.AppendUvarints(dst, l.positionSalt, uint64(l.currentRun), l.delayedThroughSeq)
	dst = codec.AppendUvarints(dst, l.resend.fromSeq, l.bestEffortCount)
	dst = l.resend.lastAcked.Append(dst)
	// These two are unrelated. The names were added later, and a spare bit beside the flag says whether they follow.
	dst = appendFlagAndText(dst, l.resend.awaitsMarks, l.slowStreams.names)
	dst = appendPatterns(dst, l.missingStreams.patterns)
	dst = codec.AppendUvarints(dst, uint64(l.missingStreams.until))
	dst = fields.AppendBool(dst, l.hasFilters)
	dst = append(dst, byte(codec.Bit(l.restored)*restoredBit|codec.Bit(l.slowStreams.needsSearch)*needsSearchBit))
	return l.receivedPositions.Append(dst)
}

func readLeafState(r *fields.Reader) *leafState {
	l := &leafState{farEnd: *readLeafLogin(r)}
	l.positionSalt = r.Uvarint()
	l.currentRun = uint32(r.Uvarint())
	l.delayedThroughSeq = r.Uvarint()
	l.resend.fromSeq = r.Uvarint()
	l.bestEffortCount = r.Uvarint()
	l.resend.lastAcked = marks.ReadPosition(r)
	l.resend.awaitsMarks, l.slowStreams.names = readFlagAndText(r)
	l.missingStreams = missingStreams{patterns: readPatterns(r), until: int64(r.Uvarint())}
	l.hasFilters = r.Bool()
	bits := r.Byte()
	l.restored, l.slowStreams.needsSearch = bits&restoredBit != 0, bits&needsSearchBit != 0
	l.receivedPositions = marks.ReadList(r)
	return l
}
