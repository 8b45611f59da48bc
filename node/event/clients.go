package event

import (
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/auth"
	"weir/spec/ident"
)

//go:generate go tool stringer -type=Start,InputKind,Reading,Vigil,Level,OpKind,LogErasure -output=enum_string.go

// Start describes how a connection begins with respect to TLS.
type Start uint8

// The ways in which connections begin.
const (
	// Plain is a connection without TLS.
	Plain Start = iota
	// TLSAfterInfo sends INFO and then nothing until the Secured input.
	TLSAfterInfo
	// TLSFirst sends nothing, not even INFO, until the Greet or Secured input.
	TLSFirst
)

// TLS describes the TLS session of a connection, as monitoring reports it.
type TLS struct {
	// Version and Cipher are the names of the version and of the cipher suite.
	Version, Cipher string
	// First is set if the handshake preceded INFO.
	First bool
	// Certificate is the verified client certificate, or nil.
	Certificate *auth.Certificate
}

// TLSPolicy holds the TLS fields of INFO.
type TLSPolicy struct {
	// Required means that clients must start a handshake after INFO, Available that they may. Verify requires a client certificate.
	Required, Available, Verify bool
}

// Endpoint describes an additional listener, for WebSocket clients or leaf nodes, as INFO advertises it.
type Endpoint struct {
	// Host and Port are the listening address.
	Host string
	Port int
	// Protected requires TLS; Verify requires a client certificate.
	Protected, Verify bool
	// AuthTimeoutNanos is the time allowed for sending credentials; 0 selects the server's setting.
	AuthTimeoutNanos int64
	// PingIntervalNanos is the ping interval; 0 selects the server's setting.
	PingIntervalNanos int64
}

// Advertised holds the addresses, "host:port", that a server announces to its cluster.
type Advertised struct {
	// Address is for other servers.
	Address string
	// ClientURLs and WebURLs are for clients.
	ClientURLs, WebURLs []string
}

// Reload holds the client settings that a configuration reload can change. They take effect immediately.
type Reload struct {
	// Users authenticates clients; nil keeps the current authenticator. Connected clients are checked again, using their original CONNECT.
	Users *auth.Authenticator
	// Accounts, unless nil, says that only these accounts have changed. Users must be set, and of the rest only Judgements is read.
	Accounts []string
	// Storage maps account names to JetStream limits. Accounts that are not listed keep their limits.
	Storage map[string]*jsapi.AccountLimits
	// Judgements are authentication results for connected clients, computed outside the engine with Users. The engine checks the other
	// clients.
	Judgements map[ident.Conn]*auth.AuthResult
	// ControlLineBytes and PayloadBytes limit one operation; PendingBytes limits the unsent output of one client.
	ControlLineBytes, PayloadBytes, PendingBytes int
	// ConnectLineBytes replaces ControlLineBytes for CONNECT unless it is 0.
	ConnectLineBytes int
	// Connections limits the number of clients. The newest connections beyond the limit are closed.
	Connections int
	// PingIntervalNanos is the time between two pings of an idle connection, PingsOut how many may be unanswered.
	PingIntervalNanos int64
	PingsOut          int
	// AuthTimeoutNanos is how long new clients may take to send credentials.
	AuthTimeoutNanos int64
	// AdvertiseHost and AdvertisePort are the address in INFO, as in the configuration of the engine.
	AdvertiseHost string
	AdvertisePort int
	// Advertised replaces what the server announces to its cluster; nil keeps it.
	Advertised *Advertised
	// Tags are the server's placement tags.
	Tags []string
	// HoldVersion is as in the configuration of the engine.
	HoldVersion rules.Version
	// Metadata is shown in the server's events.
	Metadata map[string]string
	// Subscriptions limits the subscriptions of one client; 0 means no limit. Existing subscriptions stay.
	Subscriptions int
	// SubTokens limits the tokens in the subject of a client's subscription; 0 means no limit.
	SubTokens int
	// TLSPolicy holds the TLS fields of INFO.
	TLSPolicy TLSPolicy
	// WebSockets describes the WebSocket listener. Its address cannot change.
	WebSockets Endpoint
	// LeafNodes configures leaf connections; the address does not change.
	LeafNodes LeafNodes
	// MQTT configures MQTT connections. Those that are open keep the limits that they were told.
	MQTT MQTT
}
