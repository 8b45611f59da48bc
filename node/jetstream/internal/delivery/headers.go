package delivery

import (
	"weir/disk/msgstore"
	"weir/model/header"
)

// The consumer state checks max_bytes against whole messages, and does not know the sizes of their headers. With headers_only, the leader
// therefore reads the next message first, and proposes its delivery alone, with a limit that is adjusted by the difference.

// measurement is the size of a message in its headers_only form.
type measurement struct {
	seq    uint64 // 0 if the next message is not known
	ticket uint64 // of the read in progress, or 0
	saved  int    // bytes less than the whole message; negative for a short payload
}

// proposeHeaders proposes a Deliver for a request with max_bytes, once the next message is measured.
func (p *puller) proposeHeaders(r *request) {
	state, _ := p.consumer.ahead()
	if state.Unrecorded() > 0 {
		return // their record tells which message is next, and pumps again
	}

	if seq := state.Upcoming(); seq != p.measured.seq && p.measured.ticket == 0 {
		p.measure(seq)
	}
	switch {
	case p.measured.ticket != 0: // the end of the read pumps again
	case p.measured.seq == 0:
		p.consumer.propose(r, 1, 1) // nothing fits, but the consumer advances to its next message
	default:
		p.consumer.propose(r, 1, max(r.bytesLeft+p.measured.saved-p.consumer.scopeBytes, 1))
	}
}

func (p *puller) measure(seq uint64) {
	if p.measured = (measurement{seq: seq}); seq == 0 {
		return
	}
	p.lastTicket++
	switch stored, there := p.env.Fetch(p.consumer.key.group, seq, p.lastTicket); there {
	case Cached:
		p.finishMeasurement(stored)
	case Loading:
		p.measured.ticket = p.lastTicket
		p.tickets[p.lastTicket] = p.consumer
	}
}

func (p *puller) finishMeasurement(m msgstore.Msg) {
	p.header = appendHeadersOnly(p.header[:0], m.Header, len(m.Payload))
	p.measured.ticket, p.measured.saved = 0, len(m.Header)+len(m.Payload)-len(p.header)
}

// mismeasured reports whether a Deliver has stopped at another message than the one that its limit was adjusted for.
func (p *puller) mismeasured() bool {
	if !p.consumer.config.HeadersOnly {
		return false
	}
	state := p.consumer.state()
	return state != nil && state.Upcoming() != p.measured.seq
}

// refuseOversized ends a request because a message that has overtaken the measured one does not fit. The caller releases the message.
func (p *puller) refuseOversized(r *request) {
	p.unassign(r)
	if !r.ended && !r.lost {
		p.remove(r)
		p.end(r, statusSizeExceeded)
	}
}

// appendHeadersOnly appends a header block with the size of the payload that it stands for.
func appendHeadersOnly(dst, block []byte, payloadBytes int) []byte {
	return header.AppendEnd(header.AppendUintField(header.AppendOpen(dst, block), header.MsgSize, uint64(payloadBytes)))
}
