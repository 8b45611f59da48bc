package scenario

// The options with which client libraries read a bucket through a push consumer, as members of a JSON object.
const (
	NatsGoReader = `"ack_policy":"none","mem_storage":true,"num_replicas":1,"flow_control":true,"idle_heartbeat":5000000000,` +
		`"inactive_threshold":30000000000`
	NatsJSReader = `"ack_policy":"none","max_deliver":1,"num_replicas":1,"flow_control":true,"idle_heartbeat":30000000000,` +
		`"inactive_threshold":300000000000`
	// JavaKeysReader goes with the deliver policy last_per_subject.
	JavaKeysReader = `"ack_policy":"none","headers_only":true`
)
