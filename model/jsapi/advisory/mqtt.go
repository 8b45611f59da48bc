package advisory

// The subject and the type of an MQTTDroppedEvent.
const (
	SubjectMQTTDropped = "$JS.EVENT.ADVISORY.MQTT.DROPPED"
	TypeMQTTDropped    = "io.weir.mqtt.advisory.v1.dropped"
)

// MQTTDroppedEvent says that an MQTT session, or a shared subscription, has lost messages. Only Weir has it.
type MQTTDroppedEvent struct {
	Event
	ClientID string `json:"client_id,omitempty"`
	Shared   string `json:"shared,omitempty"`
	// Messages counts those since its last advisory. Reason is "storage", "memory", "max_queued", "slow_consumer" or "permissions".
	Messages uint64 `json:"messages"`
	Reason   string `json:"reason"`
}
