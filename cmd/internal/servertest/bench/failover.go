//go:build unix

package bench

import (
	"slices"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

const failovers = 5

// driveFailover kills the leader of the stream several times. It yields the median times until a message that was published after the
// kill is acknowledged, and until such a message reaches a Consume that was already waiting.
func driveFailover(t *trial) (sample, error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	var pubAcks, deliveries []time.Duration
	for range failovers {
		took, err := t.failOver()
		if err != nil {
			return nil, err
		}
		pubAcks = append(pubAcks, took.PubAck)
		deliveries = append(deliveries, took.Delivery)
	}

	slices.Sort(pubAcks)
	slices.Sort(deliveries)
	return sample{
		{work: failover, unit: "ms", value: pubAcks[failovers/2].Seconds() * 1e3},
		{work: nextDelivery, unit: "ms", value: deliveries[failovers/2].Seconds() * 1e3},
	}, nil
}

// failOver kills the leader, measures what a client of another server notices, and starts the killed server again.
func (t *trial) failOver() (testbed.Failover, error) {
	js, err := t.jetStream()
	if err != nil {
		return testbed.Failover{}, err
	}
	leader, err := t.leader(js, streamName)
	if err != nil {
		return testbed.Failover{}, err
	}
	t.first = leader + 1
	nc, err := t.connect()
	if err != nil {
		return testbed.Failover{}, err
	}

	took, err := testbed.TimeFailover(t.ctx, nc, streamName, subject, t.nodes[leader].Kill)
	if err != nil {
		return testbed.Failover{}, err
	}
	t.first = leader + 1 // the next round asks at a server that lives
	return took, t.nodes[leader].Start()
}
