package mqtt

import (
	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
)

// This file has the replicated state of a leaf queue, which keeps MQTT messages for the system at the far end of a leaf
// connection (a link). The messages themselves, and the far end's filters, are stored as in any MQTT session. A
// leafState has the rest: who the far end is, how positions are formed, and what has been received from the far end.
//
// The encoding is part of the checkpoint format, and must stay readable. Its order is not that of the fields.

// leafState is what a checkpoint saves of a leaf queue beyond its session.
type leafState struct {
	// farEnd describes the far end as it was when the link last came up.
	farEnd LeafLogin
	// restored is set from the restore of a backup until the queue is next connected.
	restored bool

	// positionSalt and currentRun make positions unique; see leafQueue.position. positionSalt never changes, and tells
	// this queue from all others. currentRun is chosen anew whenever a gateway connects the queue.
	positionSalt uint64
	currentRun   uint32
	// delayedThroughSeq is the sequence of the last message that was stored before the latest outage ended, or 0.
	// Messages up to it cross with the flag DelayedByOutage, so that clean sessions at the far end do not get old news.
	delayedThroughSeq uint64

	// receivedPositions is for the opposite direction. It has the highest positions that this system has taken from the
	// far end's queue. In a parked queue, it has the highest positions that have been parked.
	receivedPositions marks.List

	// hasFilters is set once the far end has said which messages it wants, or the queue has been made idle. Until then
	// the queue assumes that the far end wants everything.
	hasFilters bool
	// bestEffortCount estimates how many messages of the queue are not durable. It only decides when dropBestEffort
	// searches for them.
	bestEffortCount uint64

	// resend says which retained messages the far end may lack (leafresend.go).
	resend resendState
	// missingStreams are the streams that the far end has lost (leafawait.go), and slowStreams those that cannot keep
	// up (leafoverflow.go). The messages for both stay in the queue.
	missingStreams missingStreams
	slowStreams    slowStreams
}

func (l *leafState) append(dst []byte) []byte {
	dst = l.farEnd.append(dst)
	dst = codec.AppendUvarints(dst, l.positionSalt, uint64(l.currentRun), l.delayedThroughSeq)
	dst = codec.AppendUvarints(dst, l.resend.fromSeq, l.bestEffortCount)
	dst = l.resend.lastAcked.Append(dst)
	dst = appendFlagAndText(dst, l.resend.awaitsMarks, l.slowStreams.names)
	dst = appendPatterns(dst, l.missingStreams.patterns)
	dst = codec.AppendUvarints(dst, uint64(l.missingStreams.until))
	dst = fields.AppendBool(dst, l.hasFilters)
	dst = fields.AppendBool(dst, l.restored)
	return l.receivedPositions.Append(dst)
}

func readLeafState(r *fields.Reader) *leafState {
	l := &leafState{farEnd: *readLeafLogin(r)}
	l.positionSalt, l.currentRun, l.delayedThroughSeq = r.Uvarint(), uint32(r.Uvarint()), r.Uvarint()
	l.resend.fromSeq, l.bestEffortCount = r.Uvarint(), r.Uvarint()
	l.resend.lastAcked = marks.ReadPosition(r)
	l.resend.awaitsMarks, l.slowStreams.names = readFlagAndText(r)
	l.missingStreams = missingStreams{patterns: readPatterns(r), until: int64(r.Uvarint())}
	l.hasFilters, l.restored, l.receivedPositions = r.Bool(), r.Bool(), marks.ReadList(r)
	return l
}
