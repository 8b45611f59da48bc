package jsapi

import "strconv"

// An account may have separate limits for each replica count, called tiers ("R1", "R3"). Within its tier a stream counts once, not once per
// replica.

// TierName returns the name of the tier for a replica count.
func TierName(replicas int) string { return "R" + strconv.Itoa(max(replicas, 1)) }

// For returns the limits for a stream with a replica count. That is l itself unless the account has tiers.
func (l *Limits) For(replicas int) (*Limits, *Error) {
	if l.Account.Tiers == nil {
		return l, nil
	}
	account, there := l.Account.Tiers[TierName(replicas)]
	if !there {
		return nil, CodeNoLimits.Err()
	}
	tier := *l
	tier.Account, tier.Tier = account, max(replicas, 1)
	return &tier, nil
}

// TierOn returns the replica count by which a consumer of the stream is charged.
func (c *ConsumerConfig) TierOn(stream *StreamConfig) int {
	if c.Replicas > 0 && c.Replicas < stream.Replicas {
		return c.Replicas
	}
	return max(stream.Replicas, 1)
}
