// Package config defines the options of a server and their defaults, reads them from a parsed configuration file, and validates them.
//
// Unknown and unsupported options are rejected with file, line and column, and each option without effect gives a notice. The package
// reads no files, environment or command line; the caller parses the file and passes the tree.
package config

import (
	"math"
	"time"

	"weir/disk/cryptfs"
	"weir/node/broker/exports"
	"weir/node/broker/msgtrace"
)

// Dynamic is a limit that is derived from the machine at startup, or no limit where an option documents that.
const Dynamic = -1

// The defaults of options, and limits on them.
const (
	DefaultPort                = 4222
	DefaultHost                = "0.0.0.0"
	DefaultMaxControlLineBytes = 4096
	DefaultMaxPayloadBytes     = 1 << 20
	DefaultMaxPendingBytes     = 64 << 20
	DefaultMaxConnections      = 64 << 10
	DefaultPingMax             = 2
	DefaultMaxClosedClients    = 10_000
	DefaultMaxConsumers        = 1_000
	DefaultSystemAccount       = "$SYS"
	DefaultTLSTimeoutNanos     = int64(2 * time.Second)
	DefaultAuthTimeoutNanos    = int64(2 * time.Second)

	// LargePayloadBytes is the max_payload above which the server warns.
	LargePayloadBytes = 8 << 20
	// LameDuckDurationMinNanos is the minimum lame_duck_duration.
	LameDuckDurationMinNanos = int64(30 * time.Second)
	// PortMax is the highest port.
	PortMax = math.MaxUint16
)

// Config holds all options. Times are in nanoseconds, sizes in bytes.
type Config struct {
	// Host and Port are the address of the client listener. Port -1 picks a free port. Complete fills in an empty host.
	Host string
	Port int
	// hostIsDefault says that nobody has chosen Host.
	hostIsDefault bool
	// HostNamesLoopback says that Host is a name which the caller has resolved to loopback addresses.
	HostNamesLoopback bool `json:"-"`
	// ClusterHostNamesLoopback says the same of Cluster.Host. It matters only if the cluster port has no login.
	ClusterHostNamesLoopback bool `json:"-"`
	// HostFromEnvironment, unless empty, is the address of every port that has none. It counts as a written address.
	HostFromEnvironment string `json:"-"`
	// SystemLoginFromEnvironment says that the environment defines a user of the system account.
	SystemLoginFromEnvironment bool `json:"-"`
	// ServerName defaults to the server's id.
	ServerName string
	// ClientAdvertise is the host or host:port that INFO names in place of the listening address.
	ClientAdvertise string
	// ServerTags and ServerMetadata are shown in monitoring.
	ServerTags     []string
	ServerMetadata map[string]string

	// Monitoring configures the HTTP endpoints.
	Monitoring Monitoring
	// Log configures the server log.
	Log Log
	// PidFile receives the process id, and a file in PortsFileDir the addresses that the server listens on.
	PidFile      string
	PortsFileDir string

	// MaxControlLineBytes limits a protocol line, MaxPayloadBytes the header and body of a message, and MaxPendingBytes the unsent output
	// of one client.
	MaxControlLineBytes int
	MaxPayloadBytes     int
	MaxPendingBytes     int64
	// MaxConnections limits the number of clients; 0 or less rejects all.
	MaxConnections int
	// MaxSubscriptions limits the subscriptions of one client; 0 means no limit.
	MaxSubscriptions int
	// MaxSubTokens limits the tokens in the subject of a subscription; 0 means no limit.
	MaxSubTokens int
	// MaxClosedClients is how many closed connections monitoring remembers.
	MaxClosedClients int
	// MaxConnectLineBytes is the configured limit for CONNECT, or 0; see ConnectLineBytes.
	MaxConnectLineBytes int `json:",omitempty"`
	// PingIntervalNanos is the time between pings to an idle client, which is closed after PingMax unanswered ones.
	PingIntervalNanos int64
	PingMax           int
	// WriteDeadlineNanos bounds a write to a client.
	WriteDeadlineNanos int64
	// WriteTimeout says what happens when that time is up.
	WriteTimeout WriteTimeout `json:",omitempty"`
	// ProxyProtocol takes the addresses of clients from a header of the PROXY protocol.
	ProxyProtocol bool `json:",omitempty"`
	// In lame duck mode, clients are closed over LameDuckDurationNanos, starting after LameDuckGraceNanos.
	LameDuckDurationNanos int64
	LameDuckGraceNanos    int64
	// NoHeaderSupport refuses messages with headers.
	NoHeaderSupport bool
	// HoldVersion, unless 0, is the highest version to which this server lets its cluster and its data directory be raised.
	HoldVersion int

	// TLS enables TLS for clients if it is not nil. AllowNonTLS makes it optional.
	TLS         *TLS
	AllowNonTLS bool

	// Authorization is the authorization block.
	Authorization Authorization
	// NoAuthUser is the user of clients without credentials, if any.
	NoAuthUser string
	// Accounts is sorted by name. Without accounts, all clients share the global account.
	Accounts []Account
	// Mappings are the subject mappings of the global account.
	Mappings []exports.Mapping
	// SystemAccount names the account for $SYS requests and events.
	SystemAccount string

	// Trust configures operators and the account resolver.
	Trust Trust

	// JetStream is the jetstream block.
	JetStream JetStream
	// Cluster is the cluster block.
	Cluster Cluster
	// WebSocket is the websocket block.
	WebSocket WebSocket
	// MQTT is the mqtt block.
	MQTT MQTT
	// LeafNodes is the leafnodes block.
	LeafNodes LeafNodes

	// positions gives refusals their lines.
	positions positions
}

// WriteTimeout is the option write_timeout, the policy for a connection that reads slowly.
type WriteTimeout string

// The policies, which tcp.WritePolicy describes.
const (
	WriteTimeoutDefault WriteTimeout = ""
	WriteTimeoutClose   WriteTimeout = "close"
	WriteTimeoutRetry   WriteTimeout = "retry"
)

// Monitoring holds the options of the monitoring and profiling listeners. Port 0 disables a listener, -1 picks a free port.
type Monitoring struct {
	// Host and Port are the address of the monitoring listener. An empty host means Config.Host.
	Host string
	Port int
	// TLS serves monitoring over HTTPS, with the certificate of Config.TLS.
	TLS bool
	// BasePath is the prefix of all monitoring paths.
	BasePath string
	// AllowedOrigins lists the web pages of other machines that may read the answers.
	AllowedOrigins []string `json:",omitempty"`
	// ProfHost and ProfPort are the address of the pprof listener. An empty host means Config.Host.
	ProfHost string `json:",omitempty"`
	ProfPort int
	// ProfBlockRate is passed to runtime.SetBlockProfileRate.
	ProfBlockRate int
}

// Log holds the logging options.
type Log struct {
	// Debug and Trace enable the log levels of these names.
	Debug, Trace bool
	// TraceVerbose only implies Trace, which already covers the system account. TraceHeaders omits the payloads of traced messages.
	TraceVerbose, TraceHeaders bool
	// MaxTracedBytes truncates traced payloads; 0 means no limit.
	MaxTracedBytes int
	// Time adds a timestamp to each line, in UTC if TimeUTC is set.
	Time, TimeUTC bool
	// JSON makes each line a JSON object, except for syslog.
	JSON bool
	// File is the path of the log; "" means standard error.
	File string
	// Syslog logs to the local syslog daemon, RemoteSyslog to the one at a URL. File takes precedence.
	Syslog       bool
	RemoteSyslog string
	// SizeLimitBytes is the size at which the file is rotated; 0 disables rotation.
	SizeLimitBytes int64
	// FilesMax is the number of files that rotation keeps; 0 keeps all.
	FilesMax int
}

// JetStream is the jetstream block.
type JetStream struct {
	// Enabled turns JetStream on.
	Enabled bool
	// StoreDir is the parent of the data directory; "" selects the default.
	StoreDir string
	// MaxMemoryBytes and MaxFileBytes limit the total size of streams. They may be Dynamic; 0 forbids the storage type.
	MaxMemoryBytes int64
	MaxFileBytes   int64
	// SyncIntervalNanos is unsafe_ack_before_sync: how long acknowledged messages may stay without a sync. 0 acknowledges after the sync.
	SyncIntervalNanos int64
	// RequestQueueLimit and InfoQueueLimit are the sizes of the two request queues of nats-server; see RequestQueue.
	RequestQueueLimit, InfoQueueLimit int `json:",omitempty"`
	// Strict refuses unknown fields in API requests.
	Strict bool
	// Domain is the JetStream domain, if any.
	Domain string
	// NoExtend is set by "extension_hint: no_extend". It only turns a notice off, since a leaf node never extends the JetStream of its hub.
	NoExtend bool `json:",omitempty"`
	// DefaultDomains maps accounts to the domain that serves their requests without one. The domain "" lets such requests cross leaf
	// connections unchanged.
	DefaultDomains map[string]string `json:",omitempty"`
	// ScopedReplies is the feature flag js_ack_fc_v2: the subjects for acks and flow control name the domain and the account.
	ScopedReplies bool
	// ReadLease lets leaders serve reads under a lease, without confirming each with a quorum. Package replica documents the assumptions.
	ReadLease bool
	// Adopt converts the streams of nats-server in StoreDir at the first start. AdoptDamaged does so even if parts of them cannot be read.
	Adopt, AdoptDamaged bool
	// UniqueTag is the prefix of a server tag that must differ between the replicas of a stream.
	UniqueTag string
	// Key enables encryption at rest. PreviousKey is the key that it replaces.
	Key, PreviousKey string
	// Cipher encrypts the data if there is a Key.
	Cipher cryptfs.Cipher
	// Limits is the limits block.
	Limits JetStreamLimits
}

// JetStreamLimits is the limits block of JetStream. Zero fields are unset.
type JetStreamLimits struct {
	// MaxAckPending limits max_ack_pending of consumers.
	MaxAckPending int64
	// MaxHAAssets bounds the replicated streams on each server.
	MaxHAAssets int64
	// MaxRequestBatch bounds the batch of a pull request.
	MaxRequestBatch int64
	// MaxConsumers is the consumer limit of streams that set none; -1 means no limit.
	MaxConsumers int64
	// DuplicateWindowNanos bounds the dedup window of a stream.
	DuplicateWindowNanos int64
	// BatchesPerStream and Batches limit the open batches of a stream and of the server, and BatchMessages the size of an atomic batch. A
	// batch that is idle for BatchTimeoutNanos is abandoned.
	BatchesPerStream, Batches, BatchMessages int64
	BatchTimeoutNanos                        int64
}

// Authorization holds the authorization block and the corresponding flags.
type Authorization struct {
	// Given reports that the block is present, even if empty.
	Given bool `json:"-"`
	// User and Password configure a single user.
	User, Password string
	// Token configures token authentication.
	Token string
	// Users are the users of the global account.
	Users []User
	// Permissions apply to all clients of the global account without their own; nil permits everything.
	Permissions *Permissions
	// Callout delegates authentication to a service if it is not nil.
	Callout *Callout
	// TimeoutNanos bounds authentication. Complete replaces 0 with the default.
	TimeoutNanos int64
}

// User is one user of a list.
type User struct {
	// Name and Password are the credentials. A password that starts with "$2" is a bcrypt hash.
	Name, Password string
	// Permissions is nil if the default permissions apply.
	Permissions *Permissions
	// ConnectionTypes lists the permitted connection types in upper case; empty permits all.
	ConnectionTypes []string
	// Nkey reports that Name is the ID of a public key, and that the user authenticates by signature.
	Nkey bool
}

// Permissions restricts the subjects that a user may use.
type Permissions struct {
	// Publish and Subscribe are the rules for each action. An entry of Subscribe may be "subject queue".
	Publish, Subscribe Rule
	// Responses, if not nil, permits publishing to the reply subjects of received messages.
	Responses *Responses
	// CheckReads applies Subscribe to the stored messages that the user reads.
	CheckReads bool
}

// Rule allows and denies subjects.
type Rule struct {
	// Allow lists the permitted patterns. Without any, everything is permitted, or only replies if there are Responses.
	Allow []string
	// Deny lists forbidden patterns, and overrides Allow.
	Deny []string
}

// Responses bounds the use of reply subjects.
type Responses struct {
	// Max limits the messages to one reply subject; -1 means no limit.
	Max int
	// ExpiresNanos is how long a reply subject stays usable; 0 means forever.
	ExpiresNanos int64
}

// Account is one account of the accounts block.
type Account struct {
	// Name is unique among the accounts.
	Name string
	// Users are the account's users.
	Users []User
	// Permissions apply to users without their own, also to those that a callout admits; nil permits everything.
	Permissions *Permissions `json:"-"`
	// JetStream is nil if JetStream is disabled for the account.
	JetStream *AccountJetStream
	// Limits is nil if the account's connections are unlimited.
	Limits *AccountLimits
	// Exports, Imports and Mappings are described in package exports.
	Exports  []exports.Export
	Imports  []exports.Import
	Mappings []exports.Mapping
	// Trace configures the tracing of messages with a traceparent header.
	Trace msgtrace.Sampling `json:",omitzero"`
}

// AccountLimits limits the connections of an account. A negative value means no limit.
type AccountLimits struct {
	// MaxConnections limits the clients in the whole cluster.
	MaxConnections int64
	// MaxSubscriptions and MaxPayloadBytes apply to each client.
	MaxSubscriptions, MaxPayloadBytes int64
	// MaxLeafNodes limits the leaf node connections in the whole cluster.
	MaxLeafNodes int64
}

// AccountJetStream holds the JetStream limits of an account; -1 means no limit.
type AccountJetStream struct {
	MaxMemoryBytes, MaxFileBytes int64
	MaxStreams, MaxConsumers     int64
	// MaxAckPending limits max_ack_pending of consumers.
	MaxAckPending int64
	// MemoryMaxStreamBytes and FileMaxStreamBytes bound max_bytes of a stream.
	MemoryMaxStreamBytes, FileMaxStreamBytes int64
	// MaxBytesRequired refuses streams that do not set max_bytes.
	MaxBytesRequired bool
}

// Unlimited returns JetStream limits that restrict nothing.
func Unlimited() AccountJetStream {
	return AccountJetStream{
		MaxMemoryBytes: -1, MaxFileBytes: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1,
		MemoryMaxStreamBytes: -1, FileMaxStreamBytes: -1,
	}
}

// Default returns the default configuration.
func Default() Config {
	return Config{
		Port:                  DefaultPort,
		Log:                   Log{Time: true},
		MaxControlLineBytes:   DefaultMaxControlLineBytes,
		MaxPayloadBytes:       DefaultMaxPayloadBytes,
		MaxPendingBytes:       DefaultMaxPendingBytes,
		MaxConnections:        DefaultMaxConnections,
		MaxClosedClients:      DefaultMaxClosedClients,
		PingIntervalNanos:     int64(2 * time.Minute),
		PingMax:               DefaultPingMax,
		WriteDeadlineNanos:    int64(10 * time.Second),
		LameDuckDurationNanos: int64(2 * time.Minute),
		LameDuckGraceNanos:    int64(10 * time.Second),
		SystemAccount:         DefaultSystemAccount,
		Cluster:               Cluster{TimeoutNanos: int64(2 * time.Second)},
		WebSocket:             WebSocket{HandshakeTimeoutNanos: DefaultHandshakeTimeoutNanos},
		JetStream: JetStream{
			MaxMemoryBytes: Dynamic,
			MaxFileBytes:   Dynamic,
			Strict:         true,
			Limits:         JetStreamLimits{MaxConsumers: DefaultMaxConsumers},
		},
	}
}
