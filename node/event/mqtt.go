package event

import "time"

// MQTT configures the MQTT connections of a server. A field that is 0 selects its default. A server without an mqtt block has the
// zero value, and leaves the limits of stored sessions to the other servers.
type MQTT struct {
	// AuthTimeout is the time allowed for CONNECT. The default is the server's setting.
	AuthTimeout time.Duration
	// Timeout is how long clients wait for a leader of their sessions, or for a stream that captures their message, before they are
	// disconnected. The default is five seconds.
	Timeout time.Duration
	// Replicas is the number of replicas with which an account's session stream is created. The default is that of the servers, up to three.
	Replicas int
	// MaxAckPending bounds the unacknowledged deliveries of a session, up to 65,535. The default is 1,024.
	MaxAckPending int
	// MaxAckPendingBytes bounds the size of those deliveries, up to 1 GiB. The default is 2 MiB.
	MaxAckPendingBytes int64
	// AckWait is the time after which a client of 3.1 or 3.1.1 is sent again what it has not acknowledged. By default only its next
	// connection is.
	AckWait time.Duration
	// MaxQueued bounds the messages that wait for a session; the oldest gives way to a new one. It also lets absent sessions pay
	// when storage is short. By default a session keeps its messages, and publishes are refused instead.
	MaxQueued int
	// InactiveThreshold ends a session of MQTT 3.1.1 that has had no connection for so long, and limits the session expiry interval of
	// version 5. By default there is no limit.
	InactiveThreshold time.Duration
	// RejectQoS2 closes a client that publishes at QoS 2. DowngradeQoS2 grants QoS 1 to a subscription that asks for 2.
	RejectQoS2, DowngradeQoS2 bool
}
