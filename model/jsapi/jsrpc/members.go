package jsrpc

import (
	"slices"

	"weir/model/jsapi"
)

// ConsumerMembers derives a consumer's cluster info from that of its stream, whose group it shares. Clients compare the member count with
// num_replicas, so only that many are shown: the leader first, then current members.
func ConsumerMembers(stream *jsapi.ClusterInfo, of *jsapi.StreamConfig, config *jsapi.ConsumerConfig) *jsapi.ClusterInfo {
	replicas := config.Replicas
	if replicas == 0 && (config.Durable != "" || of.Retention != jsapi.LimitsRetention) {
		replicas = of.Replicas
	}
	if replicas <= 1 {
		return &jsapi.ClusterInfo{Name: stream.Name, Leader: stream.Leader}
	}
	shown := *stream
	if others := replicas - 1; others < len(stream.Replicas) {
		shown.Replicas = slices.Clone(stream.Replicas)
		slices.SortStableFunc(shown.Replicas, func(a, b *jsapi.PeerInfo) int {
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
