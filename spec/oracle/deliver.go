package oracle

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

// Deliver hands out up to count messages of up to maxBytes in all (0: any): those that are due again first, in the order of
// becoming due, then new ones as long as max_ack_pending allows. It says why it stopped.
func (c *Consumer) Deliver(now int64, count int, maxBytes uint64) ([]Handoff, effect.Stop) {
	var out []Handoff
	left := uint64(math.MaxUint64)
	if maxBytes > 0 {
		left = maxBytes
	}
	for len(out) < count {
		h, stop := c.next()
		if stop != effect.StopCount {
			return out, stop
		}
		h.Pending = c.NumPending()
		if firstDelivery := c.find(h.Seq) == nil; firstDelivery {
			h.Pending--
		}
		if h.Seq >= c.cursor && !c.stream.Version.Has(rules.UnfitMessageKeepsCursor) {
			// Even if the message does not fit, the cursor moves past unmatched messages: a later filter change does not bring them back.
			c.cursor = h.Seq
		}
		if c.blocked(h.Seq) { // it becomes pending without a delivery
			c.handOut(now, h)
			p := c.find(h.Seq)
			p.Deliveries, p.Attempts, p.Queued = 0, 0, true
			continue
		}
		size := c.sizeOf(h)
		if size > left {
			return out, effect.StopBytes
		}
		left -= size
		c.handOut(now, h)
		out = append(out, h)
	}
	return out, effect.StopCount
}

// next returns the next handoff. The Stop is StopCount if there is one. It leaves Pending to Deliver, because counting a backlog is slow,
// and the simulator often asks only whether there is a handoff.
func (c *Consumer) next() (Handoff, effect.Stop) {
	if c.paused {
		return Handoff{}, effect.StopPaused
	}
	h := Handoff{ConsumerSeq: c.Delivered.Consumer + 1}
	var due *Pending
	for i, p := range c.Pending {
		if p.Queued && p.Failed == "" && (due == nil || p.Since < due.Since) && !c.blocked(p.Seq) {
			due = &c.Pending[i]
		}
	}
	if due != nil {
		h.Seq, h.Deliveries = due.Seq, due.Deliveries+1
		return h, effect.StopCount
	}
	candidates := c.candidates()
	first := slices.IndexFunc(candidates, func(m Message) bool { return c.awaits(&m) })
	if first < 0 {
		return h, effect.StopEmpty
	}
	if c.Config.AckPolicy != jsapi.AckNone && c.Config.MaxAckPending > 0 && c.inFlight() >= c.Config.MaxAckPending {
		return h, effect.StopPending
	}
	h.Seq, h.Deliveries = candidates[first].Seq, c.attempt(candidates[first].Seq)
	return h, effect.StopCount
}

// sizeOf returns the size that a delivery counts against max_bytes: subject, ack reply, header and payload.
func (c *Consumer) sizeOf(h Handoff) uint64 {
	m := c.stream.at(h.Seq)
	reply := fmt.Sprintf("$JS.ACK.%s.%s.%d.%d.%d.%d.%d", c.stream.Config.Name, c.Name, h.Deliveries, h.Seq, h.ConsumerSeq,
		m.Time, h.Pending)
	return uint64(len(m.Subject) + len(reply) + len(m.Header) + len(m.Payload))
}

func (c *Consumer) handOut(now int64, h Handoff) {
	c.Delivered.Consumer++
	if p := c.find(h.Seq); p != nil {
		p.Deliveries++
		p.Attempts++
		p.Queued, p.Delayed, p.Last, p.Due = false, false, now, c.dueAt(now, p.Attempts)
		return
	}
	c.Delivered.Stream = h.Seq
	c.chosen = slices.DeleteFunc(c.chosen, func(seq uint64) bool { return seq == h.Seq })
	c.cursor = max(c.cursor, h.Seq+1)
	if c.Config.AckPolicy == jsapi.AckNone {
		c.Floor = c.Delivered
		if c.unsentFrom == 0 && c.stream.Config.Retention == jsapi.InterestRetention {
			c.unsentFrom = h.Seq
		}
		c.noteUnconfirmed(h)
		return
	}
	c.Pending = append(c.Pending, Pending{Seq: h.Seq, First: h.ConsumerSeq, Deliveries: 1, Attempts: 1, Last: now, Due: c.dueAt(now, 1)})
}

// Release undoes the latest delivery of a message, which reached no client. The earlier deliveries may still exhaust max_deliver if it was
// lowered since.
func (c *Consumer) Release(seq, deliveries uint64) {
	p := c.find(seq)
	if p == nil || p.Failed != "" || p.Deliveries != deliveries || deliveries == 0 {
		return
	}
	p.Deliveries--
	p.Attempts = max(p.Attempts, 1) - 1
	c.again(seq, 0)
}

// dueAt is when a message is due again after its nth attempt.
func (c *Consumer) dueAt(now int64, attempt uint64) int64 {
	wait := int64(c.Config.AckWait)
	if n := len(c.Config.BackOff); n > 0 {
		wait = int64(c.Config.BackOff[min(max(int(attempt), 1), n)-1])
	}
	if wait == 0 { // ack policy flow_control
		return math.MaxInt64
	}
	return now + wait
}

// tick ends the ack waits and delays that have passed, and counts them.
func (c *Consumer) tick(now int64, toFailure bool) (timeouts uint64) {
	c.resume(now)
	for _, p := range c.earliestTimers() {
		stops := func(o Pending) bool {
			return c.timedOutFinally(&o, now) && (o.Due < p.Due || o.Due == p.Due && o.Seq <= p.Seq)
		}
		if !p.Queued && p.Due <= now && !(toFailure && slices.ContainsFunc(c.Pending, stops)) {
			c.again(p.Seq, p.Due)
			timeouts++
		}
	}
	return timeouts
}

// earliestTimers returns the pending messages whose timers one Tick may run, in the order of their sequences.
func (c *Consumer) earliestTimers() []Pending {
	running := slices.DeleteFunc(slices.Clone(c.Pending), func(p Pending) bool { return p.Queued })
	limit := c.stream.TimeoutLimit
	if limit == 0 || len(running) <= limit {
		return running
	}

	slices.SortFunc(running, func(a, b Pending) int { return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Seq, b.Seq)) })
	running = running[:limit]
	slices.SortFunc(running, func(a, b Pending) int { return cmp.Compare(a.Seq, b.Seq) })
	return running
}

// deadline is when the first ack wait, delay or pause ends, math.MaxInt64 when none does.
func (c *Consumer) deadline() int64 {
	earliest := int64(math.MaxInt64)
	if c.paused {
		earliest = int64(*c.Config.PauseUntil)
	}
	for _, p := range c.Pending {
		if !p.Queued {
			earliest = min(earliest, p.Due)
		}
	}
	return earliest
}

// again makes a pending message due, or ends it when it had its last delivery or is no longer selected.
func (c *Consumer) again(seq uint64, since int64) {
	p := c.find(seq)
	p.Reserved = false
	if p.Failed == "" && c.spent(p) {
		p.Queued, p.Failed = true, failedMaxDeliver
	}
	if p.Failed != "" {
		if c.deadLetterSubject() == "" {
			c.giveUp(*p, false)
		}
		return
	}
	if !selects(c.Config, c.stream.at(seq).Subject) {
		c.finish(seq)
		return
	}
	p.Queued, p.Delayed, p.Since = true, false, since
	if c.blocked(seq) || !c.stream.Version.Has(rules.RedeliveryInDueOrder) {
		p.Since = 0
	}
}

// spent reports whether a message has had its last delivery.
func (c *Consumer) spent(p *Pending) bool {
	atMostOnce := c.Config.MaxDeliver == 1 && p.Deliveries > 0
	return atMostOnce || c.Config.MaxDeliver > 0 && p.Attempts >= uint64(c.Config.MaxDeliver)
}

func (c *Consumer) find(seq uint64) *Pending {
	for i := range c.Pending {
		if c.Pending[i].Seq == seq {
			return &c.Pending[i]
		}
	}
	return nil
}

// finish ends a delivery. The ack floor moves when nothing is pending any more, and when the lowest delivery ended.
func (c *Consumer) finish(seq uint64) {
	i := slices.IndexFunc(c.Pending, func(p Pending) bool { return p.Seq == seq })
	if i < 0 {
		return
	}
	c.Pending = slices.Delete(c.Pending, i, i+1)
	if len(c.Pending) == 0 {
		c.Floor = c.Delivered
	} else if i == 0 {
		c.Floor.Consumer = max(c.Floor.Consumer, c.Pending[0].First-1)
		c.Floor.Stream = max(c.Floor.Stream, c.Pending[0].Seq-1)
	}
}

// Ack ends the delivery of the message, with ack policy all of every message up to it. It reports
// whether the client gets an answer.
func (c *Consumer) Ack(seq uint64) (answered bool) {
	if c.Config.AckPolicy == jsapi.AckNone {
		c.sent(seq)
		return false
	}
	if !c.handedOut(seq) {
		return false
	}
	kept := slices.Contains(c.exhausted, seq)
	c.exhausted = slices.DeleteFunc(c.exhausted, func(exhausted uint64) bool { return exhausted == seq })
	if c.Config.AckPolicy == jsapi.AckExplicit {
		pending := c.find(seq) != nil
		c.finish(seq)
		if pending || kept {
			c.acked(seq)
		}
		return true
	}
	if kept {
		c.acked(seq)
	}
	if seq <= c.Floor.Stream {
		return true
	}
	var done []uint64
	for len(c.Pending) > 0 && c.Pending[0].Seq <= seq {
		c.Floor.Consumer = max(c.Floor.Consumer, c.Pending[0].First)
		done = append(done, c.Pending[0].Seq)
		c.Pending = c.Pending[1:]
	}
	c.Floor.Stream = min(seq, c.Delivered.Stream)
	if len(c.Pending) == 0 {
		c.Floor = c.Delivered
	}
	for _, acked := range done {
		c.acked(acked)
	}
	return true
}

// handedOut says whether the message may have been delivered.
func (c *Consumer) handedOut(seq uint64) bool {
	if len(c.chosen) > 0 {
		return seq <= c.Delivered.Stream
	}
	return seq < c.cursor
}

// IgnoresRepeat reports whether a NAK, TERM or in-progress ack that is repeated after a failover comes too late for its delivery, because
// the message has had a later one. The client is then answered, and nothing changes.
func (c *Consumer) IgnoresRepeat(seq, deliveries uint64) bool {
	return slices.ContainsFunc(c.Pending, func(p Pending) bool { return p.Seq == seq && p.Deliveries > deliveries })
}

// Nak makes a pending message due again, after a delay in nanoseconds when that is positive. The consumer sequence that
// it names must be one that is neither done with nor in the future.
func (c *Consumer) Nak(now int64, seq, consumerSeq uint64, delay int64) {
	p := c.find(seq)
	if p == nil || p.Failed != "" || consumerSeq <= c.Floor.Consumer || consumerSeq > c.Delivered.Consumer {
		return
	}
	if delay <= 0 && c.Config.Metadata["weir.nak_backoff"] == "true" && !p.Queued && !c.spent(p) {
		delay = c.dueAt(0, p.Attempts)
	}
	if delay > 0 {
		p.Queued, p.Delayed, p.Due = false, true, now+delay
		p.Reserved = false
		if c.stream.Version.Has(rules.ClockCorrections) && now > c.dueAt(p.Last, p.Attempts) {
			p.Last = now
		}
		return
	}
	if !p.Queued {
		c.again(seq, min(now, p.Due))
	}
}

// Progress restarts the ack wait of a pending message that is not due.
func (c *Consumer) Progress(now int64, seq uint64) {
	if p := c.find(seq); p != nil && !p.Queued {
		p.Delayed, p.Last, p.Due = false, now, c.dueAt(now, p.Attempts)
		p.Reserved = false
	}
}
