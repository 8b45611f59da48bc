package jsapi

// The types of the responses about MQTT sessions. Only Weir has these requests.
const (
	TypeMQTTSessions = "io.weir.mqtt.api.v1.session_list_response"
	TypeMQTTRetained = "io.weir.mqtt.api.v1.retained_list_response"
	TypeMQTTDelete   = "io.weir.mqtt.api.v1.delete_response"
)

// MQTTSessionRequest is the body of MQTT.SESSION.LIST and MQTT.SESSION.DELETE.
type MQTTSessionRequest struct {
	// ClientID selects one session. A delete needs it.
	ClientID string `json:"client_id,omitempty"`
	// After is the Next of the previous page.
	After uint64 `json:"after,omitempty"`
}

// MQTTSessionsResponse answers MQTT.SESSION.LIST with the oldest sessions.
type MQTTSessionsResponse struct {
	Response
	Sessions []MQTTSession `json:"sessions"`
	// Next is 0 on the last page.
	Next uint64 `json:"next,omitempty"`
	// Expendable says that the sessions hold nothing but what leaf connections have brought, and will bring again.
	Expendable bool `json:"expendable,omitempty"`
}

// MQTTSession describes the session of a ClientID, or the common queue of the Shared subscription with that filter.
type MQTTSession struct {
	ClientID  string `json:"client_id,omitempty"`
	Shared    string `json:"shared,omitempty"`
	Connected bool   `json:"connected"`
	// Leaf is nil unless the session is the queue of a leaf connection.
	Leaf *MQTTLeaf `json:"leaf,omitempty"`
	// Disconnected is when its last connection ended, and Expires when the session will.
	Disconnected Time `json:"disconnected,omitempty"`
	Expires      Time `json:"expires,omitempty"`
	// Filters has those of the first Subscriptions.
	Subscriptions int      `json:"subscriptions"`
	Filters       []string `json:"filters,omitempty"`
	// Queued messages wait, those InFlight are not acknowledged, and Dropped ones were lost to a limit. QueuedBytes is the size of
	// those that wait, and for the queue of a leaf connection also of those in flight.
	Queued      int    `json:"queued"`
	QueuedBytes int64  `json:"queued_bytes"`
	InFlight    int    `json:"in_flight"`
	Dropped     uint64 `json:"dropped"`
}

// MQTTLeaf says what a leaf queue waits for.
type MQTTLeaf struct {
	// Name is that of the cluster or server at the other end of the link.
	Name string `json:"name,omitempty"`
	// Stream is set instead if the queue has messages that links have brought, and that this stream has refused.
	Stream string `json:"stream,omitempty"`
}

// MQTTRetainedRequest is the body of MQTT.RETAINED.LIST and MQTT.RETAINED.DELETE.
type MQTTRetainedRequest struct {
	// Filter is a topic filter. A delete needs it.
	Filter string `json:"filter,omitempty"`
	// After is the Next of the previous page.
	After uint64 `json:"after,omitempty"`
}

// MQTTRetainedResponse answers MQTT.RETAINED.LIST.
type MQTTRetainedResponse struct {
	Response
	Retained []MQTTRetained `json:"retained"`
	// Next is 0 on the last page.
	Next uint64 `json:"next,omitempty"`
}

// MQTTRetained describes a retained message.
type MQTTRetained struct {
	Topic string `json:"topic"`
	QoS   uint8  `json:"qos"`
	// Seq is its sequence in the stream of the sessions, and Bytes the size of its header and payload there.
	Seq     uint64 `json:"seq"`
	Bytes   int    `json:"bytes"`
	Time    Time   `json:"time"`
	Expires Time   `json:"expires,omitempty"`
}

// MQTTDeleteResponse answers MQTT.SESSION.DELETE and MQTT.RETAINED.DELETE.
type MQTTDeleteResponse struct {
	Response
	Deleted uint64 `json:"deleted"`
}
