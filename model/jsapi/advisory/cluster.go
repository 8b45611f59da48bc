package advisory

import "weir/model/jsapi"

// Subjects of advisories about groups. Those that end in a dot are followed by stream, or by stream and consumer.
const (
	SubjectStreamLeaderElected   = "$JS.EVENT.ADVISORY.STREAM.LEADER_ELECTED."
	SubjectStreamQuorumLost      = "$JS.EVENT.ADVISORY.STREAM.QUORUM_LOST."
	SubjectStreamLost            = "$JS.EVENT.ADVISORY.STREAM.LOST."
	SubjectConsumerLeaderElected = "$JS.EVENT.ADVISORY.CONSUMER.LEADER_ELECTED."
	SubjectConsumerQuorumLost    = "$JS.EVENT.ADVISORY.CONSUMER.QUORUM_LOST."
	SubjectDomainLeaderElected   = "$JS.EVENT.ADVISORY.DOMAIN.LEADER_ELECTED"
	SubjectServerRemoved         = "$JS.EVENT.ADVISORY.SERVER.REMOVED"
	SubjectMetaRescue            = "$JS.EVENT.ADVISORY.SERVER.META_RESCUE"
)

// Types of advisories about groups.
const (
	TypeStreamLeaderElected   = "io.nats.jetstream.advisory.v1.stream_leader_elected"
	TypeStreamQuorumLost      = "io.nats.jetstream.advisory.v1.stream_quorum_lost"
	TypeStreamLost            = "io.nats.jetstream.advisory.v1.stream_lost"
	TypeConsumerLeaderElected = "io.nats.jetstream.advisory.v1.consumer_leader_elected"
	TypeConsumerQuorumLost    = "io.nats.jetstream.advisory.v1.consumer_quorum_lost"
	TypeDomainLeaderElected   = "io.nats.jetstream.advisory.v1.domain_leader_elected"
	TypeServerRemoved         = "io.nats.jetstream.advisory.v1.server_removed"
	TypeMetaRescue            = "io.nats.jetstream.advisory.v1.meta_rescue"
)

// GroupEvent reports that the group of a stream, or of a consumer, elected a leader or lost its quorum. Account is set in
// the copy for the system account only; a lost quorum has no leader.
type GroupEvent struct {
	Event
	Account  string            `json:"account,omitempty"`
	Stream   string            `json:"stream"`
	Consumer string            `json:"consumer,omitempty"`
	Leader   string            `json:"leader,omitempty"`
	Replicas []*jsapi.PeerInfo `json:"replicas"`
	Domain   string            `json:"domain,omitempty"`
}

// DomainLeaderEvent reports that the catalog has a new leader.
type DomainLeaderEvent struct {
	Event
	Leader   string            `json:"leader"`
	Replicas []*jsapi.PeerInfo `json:"replicas"`
	Cluster  string            `json:"cluster"`
	Domain   string            `json:"domain,omitempty"`
}

// ServerRemovedEvent reports that a server was taken out of the cluster.
type ServerRemovedEvent struct {
	Event
	Server   string `json:"server"`
	ServerID string `json:"server_id"`
	Cluster  string `json:"cluster"`
	Domain   string `json:"domain,omitempty"`
}

// MetaRescueEvent reports that the catalog continues without a majority of its former members.
type MetaRescueEvent struct {
	Event
	Server     string `json:"server"`
	ServerID   string `json:"server_id"`
	PrevQuorum int    `json:"prev_quorum"`
	NewQuorum  int    `json:"new_quorum"`
	Cluster    string `json:"cluster"`
	Domain     string `json:"domain,omitempty"`
}
