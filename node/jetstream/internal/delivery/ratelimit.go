package delivery

import (
	"weir/model/consumer"
	"weir/model/jsapi"
)

const (
	// burstBytes is the burst size of a rate-limited consumer: one message of the largest usual size.
	burstBytes = 1 << 20
	// rateMax is the rate, in bytes per second, at which a limit is treated as unlimited.
	rateMax = 1 << 30
	// paceNanos is how long a consumer that has used up its rate waits at least, so that it sends more than one small
	// message at a time.
	paceNanos = 20_000_000
	// gapMin is the gap between messages, in nanoseconds, below which a replay does not wait.
	gapMin = 1_000_000
	// gapCheckNanos is how often a replay looks at the next message during a long gap. A reset or a removal changes that message without
	// waking the consumer.
	gapCheckNanos = 1_000_000_000
)

// rateLimiter slows a consumer down: to a rate in bits per second, or to the gaps in which its messages were stored.
type rateLimiter struct {
	*shared
	consumer *activeConsumer

	// waitUntil is when the next Deliver may be proposed; 0 for immediately. inGap is set if the wait is for a replay gap, not for the rate
	// limit.
	waitUntil int64
	inGap     bool

	// rate is the limit in bytes per second, 0 without one. paidAt is when the bytes sent so far are paid for; it may be
	// ahead of now by as long as burstBytes take.
	rate, paidAt int64
	// tried is the number of bytes that the last Deliver was allowed.
	tried int64

	// replayTo is the last message that is replayed with the original gaps, 0 without a replay. The message handed out
	// last was stored at storedAt, by the wall clock, and handed out at handedAt.
	replayTo           uint64
	storedAt, handedAt int64
}

// newRateLimiter returns the rateLimiter of a consumer that is opened. A replay covers what the stream holds when this node begins to serve
// the consumer.
func newRateLimiter(c *activeConsumer, state *consumer.State) rateLimiter {
	p := rateLimiter{shared: c.shared, consumer: c}
	if state.Config().ReplayPolicy == jsapi.ReplayOriginal {
		p.replayTo = state.LastSeq()
	}
	return p
}

// configure makes the consumer follow the rate limit of its configuration.
func (p *rateLimiter) configure() {
	before := p.rate
	p.rate = 0
	if bits := p.consumer.config.RateLimitBitsSec; bits > 0 && bits/8 < rateMax {
		p.rate = int64(max(bits/8, 1))
	}
	if p.rate != before {
		// The bytes that are not paid for yet are paid at the new rate. At the old one that can take days.
		unpaid := max(p.paidAt-p.now, 0) * before / 1_000_000_000
		p.paidAt, p.waitUntil = 0, 0
		p.pay(p.now, int(unpaid))
	}
}

// wait holds the proposals of a consumer back.
func (p *rateLimiter) wait(until int64) {
	p.waitUntil, p.inGap = until, false
	p.consumer.arm(until)
}

// bytesAllowed is how many bytes the rate limit lets through now, 0 when there is no limit. Without any it holds the consumer
// back and returns false.
func (p *rateLimiter) bytesAllowed() (bytes int, ok bool) {
	if p.rate == 0 {
		return 0, true
	}
	burstNanos := burstBytes * 1_000_000_000 / p.rate
	free := burstNanos - max(p.paidAt-p.now, 0)
	p.tried = max(free, 0) * p.rate / 1_000_000_000
	if p.tried > 0 {
		return int(p.tried), true
	}
	p.wait(p.paidAt - burstNanos + max(1_000_000_000/p.rate, paceNanos))
	return 0, false
}

// waitForBytes pauses a consumer whose next message exceeds its byte allowance, until the allowance has doubled or is full. It reports false if
// it is full already.
func (p *rateLimiter) waitForBytes() bool {
	if p.rate == 0 || p.paidAt <= p.now {
		return false
	}
	p.wait(min(after(p.now, max(p.tried*1_000_000_000/p.rate, paceNanos)), p.paidAt))
	return true
}

// pay charges sent bytes against the rate limit.
func (p *rateLimiter) pay(now int64, bytes int) {
	if p.rate > 0 {
		p.paidAt = max(p.paidAt, now) + int64(bytes)*1_000_000_000/p.rate
	}
}

// handed records the first delivery of a message that was stored at a time. The last message of a replay ends it.
func (p *rateLimiter) handed(seq uint64, storedAt int64) {
	p.storedAt, p.handedAt = storedAt, p.now
	if seq >= p.replayTo {
		p.replayTo = 0
	}
}

// replaying returns how many messages may be proposed now: most when the consumer is not replaying, 1 when the gap before
// the next message is over, 0 when it is not. Redeliveries do not wait, and come first.
func (p *rateLimiter) replaying(state consumer.Ahead, most int) int {
	if p.replayTo == 0 {
		return most
	}
	if queued := state.NumQueued(); queued > 0 {
		return min(queued, most)
	}
	if len(p.consumer.proposals) > 0 {
		return 0
	}
	seq, storedAt, ok := state.NextNew()
	if !ok {
		return most
	}
	if seq > p.replayTo {
		p.replayTo = 0
		return most
	}
	gap := storedAt - p.storedAt
	first := p.storedAt == 0 || state.Delivered().Consumer == 0 // at this leader, or after a reset
	if first || gap < gapMin || p.now >= after(p.handedAt, gap) {
		return 1
	}
	p.wait(min(after(p.handedAt, gap), p.now+gapCheckNanos))
	p.inGap = true
	return 0
}
