package archive

import (
	"fmt"

	"weir/model/jsapi"
)

// An update of a stream, or a new limit, does not affect the consumers that exist. So an archive can hold configurations with which no
// consumer could be created, and a restore has to accept them.

// FitReplicas returns the configuration of a consumer with a number of replicas that its stream allows. If that takes a change, it is
// a copy that inherits the stream's number.
func FitReplicas(c *jsapi.ConsumerConfig, stream *jsapi.StreamConfig) *jsapi.ConsumerConfig {
	if c.Replicas <= 0 || c.Replicas == stream.Replicas || c.Replicas < stream.Replicas && stream.Retention == jsapi.LimitsRetention {
		return c
	}
	fitted := *c
	fitted.Replicas = 0
	return &fitted
}

// NormalizeConsumer is jsapi.ConsumerConfig.Normalize for a consumer of an archive. It checks nothing that an update of the stream
// can change. Values above the limits of server and account are lowered; lowered describes each of them.
func NormalizeConsumer(c *jsapi.ConsumerConfig, stream *jsapi.StreamConfig, limits *jsapi.Limits) (lowered []string, err *jsapi.Error) {
	*c = *FitReplicas(c, stream)
	lower := func(name string, value *int, limit int) {
		if limit > 0 && *value > limit {
			lowered = append(lowered, fmt.Sprintf("%s from %d to %d", name, *value, limit))
			*value = limit
		}
	}
	lower("max_ack_pending", &c.MaxAckPending, limits.ServerMaxAckPending)
	lower("max_ack_pending", &c.MaxAckPending, limits.Account.MaxAckPending)
	lower("max_batch", &c.MaxBatch, limits.MaxRequestBatch)

	lasting := jsapi.StreamConfig{Replicas: stream.Replicas, Retention: stream.Retention, AllowMsgCounter: stream.AllowMsgCounter}
	if to := c.DeadLetterSubject(); jsapi.ValidPattern(to) {
		lasting.Subjects = []string{to}
	}
	return lowered, c.Normalize(&lasting, limits, false)
}
