package stream

import (
	"weir/model/jsapi"
	"weir/model/stream/internal/admit"
)

// Growth is what a message adds to a stream, less what it displaces.
type Growth = admit.Growth

// Growth estimates what a message that is about to be proposed will add to the stream. ahead is at least the number of messages that are
// proposed and not yet applied.
//
// The estimate is meant to err on the high side. It is too low if an unapplied purge, delete or expiry removes the very messages that this one
// would displace.
func (e *Estimator) Growth(to, hdr, payload []byte, ahead int) Growth {
	size := e.StoredSize(to, hdr, payload)
	whole := Growth{Msgs: 1, Bytes: size}

	// This message would empty the stream without being kept itself.
	config := e.head.config
	oversized := config.Discard == jsapi.DiscardOld && config.MaxBytes > 0 && size > uint64(config.MaxBytes)
	// The messages that this one seems to displace have been promised to the rollup.
	behindRollup := ahead > 0 && e.rollupSeq == e.index.Last()+1
	if oversized || behindRollup {
		return whole
	}

	p := admit.Message{Subject: e.storedSubject(to), Payload: payload, Rules: e.head.version}
	p.SetHeader(hdr)
	growth := e.checker.Growth(&p, size, ahead)
	if growth.RollsUp && ahead == 0 {
		e.rollupSeq = e.index.Last() + 1
	}
	return growth
}
