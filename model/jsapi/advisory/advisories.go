// Package advisory defines the subjects and JSON bodies of JetStream advisories and metrics.
package advisory

import (
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Subjects of advisories and metrics. Those that end in a dot are followed by stream, or by stream and consumer.
const (
	SubjectAPIAudit           = "$JS.EVENT.ADVISORY.API"
	SubjectStreamCreated      = "$JS.EVENT.ADVISORY.STREAM.CREATED."
	SubjectStreamUpdated      = "$JS.EVENT.ADVISORY.STREAM.UPDATED."
	SubjectStreamDeleted      = "$JS.EVENT.ADVISORY.STREAM.DELETED."
	SubjectBatchAbandoned     = "$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED."
	SubjectSnapshotCreate     = "$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_CREATE."
	SubjectSnapshotComplete   = "$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE."
	SubjectRestoreCreate      = "$JS.EVENT.ADVISORY.STREAM.RESTORE_CREATE."
	SubjectRestoreComplete    = "$JS.EVENT.ADVISORY.STREAM.RESTORE_COMPLETE."
	SubjectConsumerCreated    = "$JS.EVENT.ADVISORY.CONSUMER.CREATED."
	SubjectConsumerDeleted    = "$JS.EVENT.ADVISORY.CONSUMER.DELETED."
	SubjectConsumerMaxDeliver = "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES."
	SubjectConsumerNaked      = "$JS.EVENT.ADVISORY.CONSUMER.MSG_NAKED."
	SubjectConsumerTerminated = "$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED."
	SubjectConsumerPause      = "$JS.EVENT.ADVISORY.CONSUMER.PAUSE."
	SubjectConsumerPinned     = "$JS.EVENT.ADVISORY.CONSUMER.PINNED."
	SubjectConsumerUnpinned   = "$JS.EVENT.ADVISORY.CONSUMER.UNPINNED."
	SubjectConsumerAck        = "$JS.EVENT.METRIC.CONSUMER.ACK."
)

// Types of advisories and metrics.
const (
	TypeAPIAudit         = "io.nats.jetstream.advisory.v1.api_audit"
	TypeStreamAction     = "io.nats.jetstream.advisory.v1.stream_action"
	TypeBatchAbandoned   = "io.nats.jetstream.advisory.v1.stream_batch_abandoned"
	TypeConsumerAction   = "io.nats.jetstream.advisory.v1.consumer_action"
	TypeMaxDeliver       = "io.nats.jetstream.advisory.v1.max_deliver"
	TypeNaked            = "io.nats.jetstream.advisory.v1.nak"
	TypeTerminated       = "io.nats.jetstream.advisory.v1.terminated"
	TypePause            = "io.nats.jetstream.advisory.v1.consumer_pause"
	TypePinned           = "io.nats.jetstream.advisory.v1.consumer_group_pinned"
	TypeUnpinned         = "io.nats.jetstream.advisory.v1.consumer_group_unpinned"
	TypeConsumerAck      = "io.nats.jetstream.metric.v1.consumer_ack"
	TypeSnapshotCreate   = "io.nats.jetstream.advisory.v1.snapshot_create"
	TypeSnapshotComplete = "io.nats.jetstream.advisory.v1.snapshot_complete"
	TypeRestoreCreate    = "io.nats.jetstream.advisory.v1.restore_create"
	TypeRestoreComplete  = "io.nats.jetstream.advisory.v1.restore_complete"
)

// The actions of stream and consumer advisories.
const (
	AdvisoryCreate = "create"
	AdvisoryModify = "modify"
	AdvisoryDelete = "delete"
)

// Event holds the fields common to all advisories and metrics. ID is a random string of 22 characters.
type Event struct {
	Type string     `json:"type"`
	ID   string     `json:"id"`
	Time jsapi.Time `json:"timestamp"`
}

// APIAudit reports an answered API request.
type APIAudit struct {
	Event
	Server   string      `json:"server"`
	Client   *ClientInfo `json:"client"`
	Subject  string      `json:"subject"`
	Request  string      `json:"request,omitempty"`
	Response string      `json:"response"`
	Domain   string      `json:"domain,omitempty"`
}

// ClientInfo identifies the client that made a request.
type ClientInfo struct {
	Start     *jsapi.Time `json:"start,omitempty"`
	Stop      *jsapi.Time `json:"stop,omitempty"`
	Host      string      `json:"host,omitempty"`
	ID        ident.Conn  `json:"id,omitempty"`
	Account   string      `json:"acc,omitempty"`
	Service   string      `json:"svc,omitempty"`
	User      string      `json:"user,omitempty"`
	Name      string      `json:"name,omitempty"`
	Lang      string      `json:"lang,omitempty"`
	Version   string      `json:"ver,omitempty"`
	RTT       int64       `json:"rtt,omitempty"`
	Server    string      `json:"server,omitempty"`
	Cluster   string      `json:"cluster,omitempty"`
	JWT       string      `json:"jwt,omitempty"`
	IssuerKey string      `json:"issuer_key,omitempty"`
	NameTag   string      `json:"name_tag,omitempty"`
	// Tags are the client's tags, as set by its issuer.
	Tags       []string `json:"tags,omitempty"`
	Kind       string   `json:"kind,omitempty"`
	ClientType string   `json:"client_type,omitempty"`
	// MQTTClient is the client id of an MQTT client.
	MQTTClient string `json:"client_id,omitempty"`
}

// StreamAction reports that a stream was created, changed or deleted.
type StreamAction struct {
	Event
	Stream string `json:"stream"`
	Action string `json:"action"`
	Domain string `json:"domain,omitempty"`
}

// BatchAbandonedEvent reports that an atomic batch ended without a commit.
type BatchAbandonedEvent struct {
	Event
	Stream string `json:"stream"`
	Domain string `json:"domain,omitempty"`
	Batch  string `json:"batch"`
	Reason string `json:"reason"`
}

// ConsumerActionEvent reports that a consumer was created or deleted.
type ConsumerActionEvent struct {
	Event
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Action   string `json:"action"`
	Domain   string `json:"domain,omitempty"`
}

// MaxDeliverEvent reports that a message reached max_deliver.
type MaxDeliverEvent struct {
	Event
	Stream     string `json:"stream"`
	Consumer   string `json:"consumer"`
	StreamSeq  uint64 `json:"stream_seq"`
	Deliveries uint64 `json:"deliveries"`
	Domain     string `json:"domain,omitempty"`
}

// DeliveryEvent reports a negative acknowledgement or, with a reason, a terminated delivery.
type DeliveryEvent struct {
	Event
	Stream      string `json:"stream"`
	Consumer    string `json:"consumer"`
	ConsumerSeq uint64 `json:"consumer_seq"`
	StreamSeq   uint64 `json:"stream_seq"`
	Deliveries  uint64 `json:"deliveries"`
	Reason      string `json:"reason,omitempty"`
	Domain      string `json:"domain,omitempty"`
}

// PauseEvent reports that a consumer was paused, or that its pause ended.
type PauseEvent struct {
	Event
	Stream     string     `json:"stream"`
	Consumer   string     `json:"consumer"`
	Paused     bool       `json:"paused"`
	PauseUntil jsapi.Time `json:"pause_until"`
	Domain     string     `json:"domain,omitempty"`
}

// PinEvent reports that a client of a priority group was pinned (PinnedID) or unpinned (Reason).
type PinEvent struct {
	Event
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Domain   string `json:"domain,omitempty"`
	Group    string `json:"group"`
	PinnedID string `json:"pinned_id,omitempty"`
	Reason   string `json:"reason,omitempty"`
}

// ConsumerAckEvent is the metric of a sampled acknowledgement. Delay counts nanoseconds since the last delivery.
type ConsumerAckEvent struct {
	Event
	Stream      string `json:"stream"`
	Consumer    string `json:"consumer"`
	ConsumerSeq uint64 `json:"consumer_seq"`
	StreamSeq   uint64 `json:"stream_seq"`
	Delay       int64  `json:"ack_time"`
	Deliveries  uint64 `json:"deliveries"`
	Domain      string `json:"domain,omitempty"`
}

// SnapshotCreateEvent reports that a backup of a stream begins.
type SnapshotCreateEvent struct {
	Event
	Stream string            `json:"stream"`
	State  jsapi.StreamState `json:"state"`
	Client *ClientInfo       `json:"client"`
	Domain string            `json:"domain,omitempty"`
}

// SnapshotCompleteEvent reports that a backup of a stream has ended, with Error when it has failed.
type SnapshotCompleteEvent struct {
	Event
	Stream string      `json:"stream"`
	Start  jsapi.Time  `json:"start"`
	End    jsapi.Time  `json:"end"`
	Client *ClientInfo `json:"client"`
	Domain string      `json:"domain,omitempty"`
	Error  string      `json:"error,omitempty"`
}

// RestoreCreateEvent reports that a restore of a stream begins.
type RestoreCreateEvent struct {
	Event
	Stream string      `json:"stream"`
	Client *ClientInfo `json:"client"`
	Domain string      `json:"domain,omitempty"`
}

// RestoreCompleteEvent reports that a restore of a stream has ended. Bytes is the size of the archive.
type RestoreCompleteEvent struct {
	Event
	Stream string      `json:"stream"`
	Start  jsapi.Time  `json:"start"`
	End    jsapi.Time  `json:"end"`
	Bytes  int64       `json:"bytes"`
	Client *ClientInfo `json:"client"`
	Domain string      `json:"domain,omitempty"`
}
