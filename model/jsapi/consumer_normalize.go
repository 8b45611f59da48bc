package jsapi

import "time"

const (
	ackWaitDefault       = 30 * time.Second
	maxWaitingDefault    = 512
	maxAckPendingDefault = 1000
	pinnedTTLDefault     = 2 * time.Minute

	inactiveThresholdDefault = 5 * time.Second

	// flowAckHeartbeat is the idle heartbeat that the ack policy flow_control requires.
	flowAckHeartbeat = time.Second
)

// Normalize fills in the defaults of a client's consumer configuration and validates it, in the same order as nats-server. Checks against
// other consumers are left to the stream. stream is the stream's normalized configuration. If pedantic is set, values that
// would be corrected are rejected instead. Metadata is converted to its stored form. After an error the content of c is unspecified.
func (c *ConsumerConfig) Normalize(stream *StreamConfig, limits *Limits, pedantic bool) *Error {
	return c.NormalizeWith(stream, limits, pedantic, c.FilterCheck())
}

// NormalizeWith is like Normalize. filters is the result of FilterCheck.
func (c *ConsumerConfig) NormalizeWith(stream *StreamConfig, limits *Limits, pedantic bool, filters *ListCheck) *Error {
	level := c.requiredLevel() // as the client wrote it, before any correction
	if err := c.clearNegatives(pedantic); err != nil {
		return err
	}
	if err := c.fillDefaults(stream, limits, pedantic); err != nil {
		return err
	}
	for _, check := range []func(*StreamConfig, *Limits) *Error{
		c.checkNames, c.checkListBounds, c.checkAcks, c.checkPush, c.checkPull, c.checkStreamLimits, c.checkFilters,
		func(*StreamConfig, *Limits) *Error { return filters.result() },
		c.checkStart, c.checkMisc, c.checkPriority, c.checkNameLength, c.checkExtensions,
	} {
		if err := check(stream, limits); err != nil {
			return err
		}
	}
	c.Metadata = storedMetadata(c.Metadata, level)
	return nil
}

func (c *ConsumerConfig) clearNegatives(pedantic bool) *Error {
	heartbeat, expires := int(c.IdleHeartbeat), int(c.MaxExpires)
	inactive, pinned := int(c.InactiveThreshold), int(c.PriorityTimeout)
	for _, field := range []struct {
		value *int
		floor int
		text  string
	}{
		{&c.MaxDeliver, -1, "max_deliver must be set to -1"},
		{&c.MaxWaiting, 0, "max_waiting must not be negative"},
		{&c.MaxAckPending, -1, "max_ack_pending must be set to -1"},
		{&c.MaxBatch, 0, "max_batch must not be negative"},
		{&expires, 0, "max_expires must not be negative"},
		{&c.MaxBytes, 0, "max_bytes must not be negative"},
		{&heartbeat, 0, "idle_heartbeat must not be negative"},
		{&inactive, 0, "inactive_threshold must not be negative"},
		{&pinned, 0, "priority_timeout must not be negative"},
	} {
		if *field.value < field.floor {
			if pedantic {
				return pedanticError(field.text)
			}
			*field.value = field.floor
		}
	}
	c.IdleHeartbeat, c.MaxExpires = time.Duration(heartbeat), time.Duration(expires)
	c.InactiveThreshold, c.PriorityTimeout = time.Duration(inactive), time.Duration(pinned)
	if c.MaxDeliver == 0 {
		c.MaxDeliver = -1
	}
	return nil
}

func (c *ConsumerConfig) fillDefaults(stream *StreamConfig, limits *Limits, pedantic bool) *Error {
	if !c.Push() && c.MaxWaiting == 0 {
		c.MaxWaiting = maxWaitingDefault
	}
	if c.AckWait == 0 && (c.AckPolicy == AckExplicit || c.AckPolicy == AckAll) {
		c.AckWait = ackWaitDefault
	}
	if len(c.BackOff) > 0 {
		if pedantic && c.AckWait != c.BackOff[0] {
			return pedanticError("first backoff value has to equal batch AckWait")
		}
		// The first backoff value is the ack wait of the first delivery.
		c.AckWait = c.BackOff[0]
		if err := c.raiseBackOff(pedantic); err != nil {
			return err
		}
	}
	// An external copy sends no acknowledgements and cannot choose its options, so the stream's default would lock it out.
	copiesWithoutAcks := c.Direct && c.Durable == "" && c.DeliverSubject != "" && c.AckPolicy == AckNone
	if c.MaxAckPending == 0 && !copiesWithoutAcks {
		if pedantic && stream.ConsumerLimits.MaxAckPending > 0 {
			return pedanticError("max_ack_pending must be set if it's configured in stream limits")
		}
		c.MaxAckPending = stream.ConsumerLimits.MaxAckPending
	}
	if c.InactiveThreshold == 0 {
		if pedantic && stream.ConsumerLimits.InactiveThreshold > 0 {
			return pedanticError("inactive_threshold must be set if it's configured in stream limits")
		}
		c.InactiveThreshold = stream.ConsumerLimits.InactiveThreshold
	}
	// The default must not exceed a limit, or a configuration that sets nothing would be rejected.
	if c.MaxAckPending == 0 && c.AckPolicy != AckNone {
		c.MaxAckPending = lowestLimit(maxAckPendingDefault, limits.ServerMaxAckPending, limits.Account.MaxAckPending)
	}
	if !c.Push() && c.MaxBatch == 0 && limits.MaxRequestBatch > 0 {
		if pedantic {
			return pedanticError("max_request_batch must be set if it's JetStream limits are set")
		}
		c.MaxBatch = limits.MaxRequestBatch
	}
	if c.PriorityPolicy == PriorityPinnedClient && c.PriorityTimeout == 0 {
		c.PriorityTimeout = pinnedTTLDefault
	}
	if c.AckPolicy == AckFlowControl && !pedantic {
		c.FlowControl, c.IdleHeartbeat = true, flowAckHeartbeat
	}
	return nil
}

// raiseBackOff replaces steps of 0 after the first by the shortest wait. nats-server redelivers at once after such a step, whereas a wait
// of 0 never ends in the replicated state. A first step of 0 turns off the ack wait in both.
func (c *ConsumerConfig) raiseBackOff(pedantic bool) *Error {
	for i := 1; i < len(c.BackOff); i++ {
		if c.BackOff[i] != 0 {
			continue
		}
		if pedantic {
			return pedanticError("backoff values after the first must not be zero")
		}
		c.BackOff[i] = time.Nanosecond
	}
	return nil
}

// FillInactiveThreshold applies the default inactive threshold to an ephemeral consumer. old is the current configuration, or nil for a new
// consumer. A consumer that was created durable never gets the default, so that an update cannot make it expire.
func (c *ConsumerConfig) FillInactiveThreshold(old *ConsumerConfig) {
	if c.Durable == "" && c.InactiveThreshold == 0 && (old == nil || old.Durable == "" && old.InactiveThreshold > 0) {
		c.InactiveThreshold = inactiveThresholdDefault
	}
}

// lowestLimit returns the minimum of value and the positive limits.
func lowestLimit(value int, limits ...int) int {
	for _, limit := range limits {
		if limit > 0 && limit < value {
			value = limit
		}
	}
	return value
}

// requiredLevel is the API level that the features of the configuration need (ADR-44).
func (c *ConsumerConfig) requiredLevel() int {
	switch {
	case c.AckPolicy == AckFlowControl:
		return 4
	case c.PauseUntil != nil && *c.PauseUntil != 0,
		c.PriorityPolicy != PriorityNone, c.PriorityTimeout != 0, len(c.PriorityGroups) > 0:
		return 1
	}
	return 0
}
