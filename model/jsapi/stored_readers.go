package jsapi

import "time"

// Most client libraries read a bucket through a consumer with mem_storage, which is Ordered. Two leave that option out. Their consumers have
// to be stored, because these clients notice late or never that a consumer is gone. Yet they need what ordered consumers get: a list that
// shows one moment, and the deliveries that were lost with a leader.
//
// Nothing but the configuration tells these consumers from those that applications define, and those must keep their usual heartbeats and
// flow control. So this file compares every option that the libraries fix, including their intervals.

// StoredReader names the client library whose configuration for reading a bucket a consumer without mem_storage has.
type StoredReader string

const (
	// NoStoredReader stands for all other consumers.
	NoStoredReader StoredReader = ""
	// NatsJSReader is the ordered push consumer of nats.js 3, which lists, watches and downloads. The library takes any heartbeat for the end
	// of a list. It sees a gap only in a delivery, and then replaces the consumer.
	NatsJSReader StoredReader = "nats.js"
	// JavaKeysReader is the consumer with which the Java client lists keys. The library reads as many messages as the consumer's info shows
	// delivered and pending. It has no heartbeats, and checks no sequences.
	JavaKeysReader StoredReader = "Java"
)

const (
	natsJSHeartbeat         = 30 * time.Second
	natsJSInactiveThreshold = 5 * time.Minute
)

// StoredReader returns the library that uses this configuration. The defaults need not be filled in.
func (c *ConsumerConfig) StoredReader() StoredReader {
	paced := c.RateLimitBitsSec > 0 || c.ReplayPolicy != ReplayInstant
	switch {
	case c.MemoryStorage || !c.Push() || !c.onlyReads() || paced:
		return NoStoredReader
	case c.isOfNatsJS():
		return NatsJSReader
	case c.isOfJavaKeys():
		return JavaKeysReader
	}
	return NoStoredReader
}

// IsStoredReader reports whether StoredReader names a library.
func (c *ConsumerConfig) IsStoredReader() bool { return c.StoredReader() != NoStoredReader }

func (c *ConsumerConfig) isOfNatsJS() bool {
	hasIntervals := c.IdleHeartbeat == natsJSHeartbeat && c.InactiveThreshold == natsJSInactiveThreshold
	return hasIntervals && c.FlowControl && c.MaxDeliver == 1 && c.Replicas == 1
}

func (c *ConsumerConfig) isOfJavaKeys() bool {
	defaultThreshold := c.InactiveThreshold == 0 || c.InactiveThreshold == inactiveThresholdDefault
	hasDefaults := defaultThreshold && c.IdleHeartbeat == 0 && !c.FlowControl && c.MaxDeliver <= 0 && c.Replicas == 0
	return hasDefaults && c.HeadersOnly && c.DeliverPolicy == DeliverLastPerSubject
}
