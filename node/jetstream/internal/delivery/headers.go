package delivery

import (
	"weir/disk/msgstore"
	"weir/model/consumer"
	"weir/model/header"
)

// The consumer state checks max_bytes against whole messages, and does not know the sizes of their headers. With headers_only, the leader
// therefore reads the next messages first, counts how many of them fit into a request, and proposes just these.
//
// The applied state tells which messages are next only while no Deliver is in flight, so the Delivers are proposed in rounds. A NAK or a
// removal can still change the messages before a Deliver is applied. The outbox therefore checks the size of each message once more.

const (
	// measuredBytes is the size of the messages at which reading ahead stops.
	measuredBytes = 32 << 20
	// measuredSizes is the number of sizes at which all are forgotten. Those of removed messages would otherwise pile up.
	measuredSizes = 4 * dividedMessages
	// headersOnlyBytesMin is less than any message counts towards max_bytes in its headers_only form.
	headersOnlyBytesMin = 48
)

// messageID names a message. The time is needed because a stream may start over.
type messageID struct {
	seq  uint64
	time int64
}

// measurements are the sizes of a consumer's next messages in their headers_only form.
type measurements struct {
	// next are the deliveries that were to come when the round began. The first asked of them are measured, or being read.
	next  []consumer.Preview
	asked int
	// sizes has the lengths of the header blocks, and 0 for a message that is being read.
	sizes map[messageID]int
	// reads has the messages that are being read, by ticket.
	reads map[uint64]messageID
}

// measureHeaders begins a round of up to count deliveries if the consumer has headers_only. It reports whether Delivers may be proposed.
func (p *puller) measureHeaders(state consumer.Ahead, count int) bool {
	if !p.consumer.config.HeadersOnly {
		return true
	}
	if len(p.consumer.proposals) > 0 || state.Unrecorded() > 0 {
		return false // what is in the log decides which message is next, and pumps again
	}

	m := &p.measured
	if m.reads == nil {
		m.sizes, m.reads = map[messageID]int{}, map[uint64]messageID{}
	}
	if len(m.sizes) >= p.bound(measuredSizes) {
		clear(m.sizes)
	}

	// A NAK in the log is about to put its message before those that the applied state shows. So this round measures nothing, and its
	// empty Deliver begins the next round once the NAK is applied.
	if p.consumer.unblocked.due > state.NumQueued() {
		m.next = m.next[:0]
		return true
	}

	wanted := 0
	for _, r := range p.waiting.all()[:min(p.waiting.len(), count)] {
		switch {
		case r.busy():
		case r.bounded:
			wanted += min(r.left, count, r.bytesLeft/headersOnlyBytesMin+1)
		default:
			wanted += min(r.left, count)
		}
	}
	// The messages of the next round are read during the sync of this one.
	m.next = state.AppendPreviews(m.next[:0], 2*min(wanted, count)+1)
	bytes := 0
	for i := range m.next {
		bytes += m.next[i].Contents
		if bytes >= measuredBytes || p.step.Buggify.Now("lower-delivery-bounds", 5) {
			m.next = m.next[:i+1]
			break
		}
	}

	m.asked = 0
	p.measureNext()
	return true
}

// measureNext measures the next messages, as far as the bound on reads allows.
func (p *puller) measureNext() {
	m := &p.measured
	for ; m.asked < len(m.next) && len(m.reads) < FetchesMax; m.asked++ {
		id := messageID{m.next[m.asked].Seq, m.next[m.asked].Time}
		if _, asked := m.sizes[id]; asked {
			continue
		}

		p.lastTicket++
		stored, presence := p.env.Fetch(p.consumer.key.group, id.seq, p.lastTicket)
		if presence != Loading {
			p.measure(id, stored)
			continue
		}
		m.sizes[id] = 0
		m.reads[p.lastTicket] = id
		p.tickets[p.lastTicket] = p.consumer
	}
}

func (p *puller) measure(id messageID, stored msgstore.Msg) {
	p.header = appendHeadersOnly(p.header[:0], stored.Header, len(stored.Payload))
	p.measured.sizes[id] = len(p.header)
}

// finishMeasurement takes the result of a read, and returns false if the read was not for a measurement.
func (p *puller) finishMeasurement(ticket uint64, stored msgstore.Msg) bool {
	id, measures := p.measured.reads[ticket]
	if !measures {
		return false
	}

	delete(p.measured.reads, ticket)
	p.measure(id, stored)
	p.measureNext()
	p.consumer.mark()
	return true
}

// unpromised returns the deliveries of this round that follow those of the Delivers in flight.
func (p *puller) unpromised() []consumer.Preview {
	promised := 0
	for _, proposal := range p.consumer.proposals {
		promised += proposal.count
		if proposal.lastTooLarge {
			promised--
		}
	}
	return p.measured.next[min(promised, len(p.measured.next)):]
}

// proposeHeaders is proposeAlone for a bounded request of a consumer with headers_only.
func (p *puller) proposeHeaders(r *request, count int) bool {
	c := p.consumer
	first := len(c.proposals) == 0
	next := p.unpromised()
	if len(next) == 0 {
		if first {
			c.propose(r, 1, 1) // nothing fits, but the consumer advances to its next message
		}
		return false
	}

	// whole is the size of the fitting messages as the state machine counts it.
	fitting, whole, unused := 0, 0, r.bytesLeft
	for _, d := range next[:min(len(next), count)] {
		block := p.measured.sizes[messageID{d.Seq, d.Time}]
		if block == 0 && fitting == 0 {
			return false // the end of the read pumps again
		}
		if block == 0 {
			break
		}

		size := c.scopeBytes + d.Envelope + block
		if size > unused {
			// The Deliver also asks for this message, with a limit that stops it there. That ends the request.
			accepted := c.propose(r, fitting+1, whole+min(unused, d.Envelope+d.Contents-1))
			if accepted {
				c.proposals[len(c.proposals)-1].lastTooLarge = true
			}
			return accepted
		}
		// If an earlier message is removed meanwhile, a larger one may move up. Without acks that message could not be released, so half
		// of the bytes are kept free for it.
		mayMove := !first || fitting > 0
		if c.withoutAcks() && mayMove && unused-size < r.bytesLeft/2 {
			break
		}

		fitting++
		whole += d.Envelope + d.Contents
		unused -= size
	}
	return fitting == 0 || c.propose(r, fitting, whole+min(unused, whole))
}

// refuseOversized ends a request because a message that has overtaken the measured ones does not fit. The caller releases the message.
func (p *puller) refuseOversized(r *request) {
	r.overflowed = true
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
