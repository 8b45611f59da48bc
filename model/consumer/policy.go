package consumer

import "weir/model/jsapi"

// policy is a configuration in the form that the operations use.
type policy struct {
	filters       []string // jsapi.ConsumerConfig.Selection, which only the Log interprets
	ack           jsapi.AckPolicy
	ackWaitNanos  int64
	backoffNanos  []int64
	maxDeliver    uint64 // 0: no limit
	maxAckPending int    // 0: no limit
	creditMax     uint64 // see credit.go
	samplePercent uint64
	overflow      bool  // the priority policy is overflow
	pauseUntil    int64 // Unix nanoseconds, 0: not paused
	deadLetters   bool  // see deadletter.go
	ordered       bool  // see order.go
	nakBacksOff   bool  // a NAK without a delay follows the back-off

	needsConfirmation bool // see unconfirmed.go
}

func policyOf(c *jsapi.ConsumerConfig) policy {
	r := policy{
		filters:       c.Selection(),
		ack:           c.AckPolicy,
		ackWaitNanos:  int64(c.AckWait),
		creditMax:     creditMax(c),
		samplePercent: uint64(c.SamplePercent()),
		deadLetters:   c.DeadLetterSubject() != "",
		ordered:       c.OrdersPerSubject(),
		nakBacksOff:   c.NakBacksOff(),
	}
	for _, d := range c.BackOff {
		r.backoffNanos = append(r.backoffNanos, int64(d))
	}
	r.needsConfirmation = NeedsConfirmation(c)
	r.overflow = c.PriorityPolicy == jsapi.PriorityOverflow
	if c.PauseUntil != nil {
		r.pauseUntil = int64(*c.PauseUntil)
	}
	if c.MaxDeliver > 0 {
		r.maxDeliver = uint64(c.MaxDeliver)
	}
	if c.MaxAckPending > 0 && c.AckPolicy != jsapi.AckNone {
		r.maxAckPending = c.MaxAckPending
	}
	return r
}

// wait returns the ack wait of an attempt. The last backoff value applies to all later attempts.
func (r *policy) wait(attempt uint64) int64 {
	wait := r.ackWaitNanos
	if n := uint64(len(r.backoffNanos)); n > 0 {
		wait = r.backoffNanos[min(max(attempt, 1), n)-1]
	}
	return wait
}

// deadline returns when a delivery made at now times out.
func (r *policy) deadline(now int64, attempt uint64) int64 {
	wait := r.wait(attempt)
	if wait <= 0 {
		return never
	}
	return addNanos(now, wait)
}

// exhausted reports whether a message with that many attempts must not be delivered again.
func (r *policy) exhausted(attempts uint64) bool {
	return r.maxDeliver > 0 && attempts >= r.maxDeliver
}

// spent reports whether a pending message must not be delivered again.
func (r *policy) spent(e *entry) bool {
	if r.maxDeliver == 1 {
		return e.deliveries > 0 // it promises at most once, and a client may have had an interrupted delivery
	}
	return r.exhausted(e.attempts())
}

// full reports whether that many messages in flight reach max_ack_pending.
func (r *policy) full(inFlight int) bool {
	return r.maxAckPending > 0 && inFlight >= r.maxAckPending
}

// addNanos returns now+wait, or never on overflow.
func addNanos(now, wait int64) int64 {
	if wait > never-max(now, 0) {
		return never
	}
	return now + wait
}
