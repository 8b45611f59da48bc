package jsapi

import (
	"slices"
)

// ConsumerOn returns the configuration that a consumer shows on a stream. Without limits retention it has the stream's replicas, also if the
// stream has changed since. Another number would be refused when a client sends the configuration back.
func ConsumerOn(stream *StreamConfig, config *ConsumerConfig) *ConsumerConfig {
	if stream.Retention == LimitsRetention || config.Replicas == 0 || config.Replicas == stream.Replicas {
		return config
	}
	shown := *config
	shown.Replicas = stream.Replicas
	return &shown
}

// ConsumerMembers derives a consumer's cluster info from that of its stream, whose group it shares. Clients compare the member count with
// num_replicas, so only that many are shown: the leader first, then current members.
func ConsumerMembers(stream *ClusterInfo, of *StreamConfig, config *ConsumerConfig) *ClusterInfo {
	replicas := config.Replicas
	if replicas == 0 && (config.Durable != "" || of.Retention != LimitsRetention) {
		replicas = of.Replicas
	}
	if replicas <= 1 {
		return &ClusterInfo{Name: stream.Name, Leader: stream.Leader}
	}
	shown := *stream
	if others := replicas - 1; others < len(stream.Replicas) {
		shown.Replicas = slices.Clone(stream.Replicas)
		slices.SortStableFunc(shown.Replicas, func(a, b *PeerInfo) int {
			switch {
			case a.Current == b.Current:
				return 0
			case a.Current:
				return -1
			}
			return 1
		})
		shown.Replicas = shown.Replicas[:others]
	}
	return &shown
}
