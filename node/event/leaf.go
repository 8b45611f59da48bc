package event

import (
	"weir/transport/wire"
)

// LeafNodes configures the leaf connections of a server.
type LeafNodes struct {
	// Endpoint describes the leaf node port.
	Endpoint
	// PingsOut is how many pings may be unanswered; 0 selects the server's setting.
	PingsOut int
	// Compression applies to accepted connections.
	Compression wire.Compression
	// MinVersion is the oldest server version that is accepted; empty accepts all.
	MinVersion string
	// Isolate withholds the interest of each leaf connection from the others.
	Isolate bool
	// Limits bounds the accepted leaf connections by account name. Accounts without an entry have no limit.
	Limits map[string]int64
	// MigrateAfterNanos holds the delay of jetstream_cluster_migrate for each account that has the option.
	MigrateAfterNanos map[string]int64
	// SharedAPI holds the accounts whose JetStream subjects cross leaf connections without a domain.
	SharedAPI map[string]bool
}

// Uplink describes a leaf connection that this server has dialed.
type Uplink struct {
	// Account is the local account that the connection is bound to.
	Account string
	// Remote identifies the entry of the configuration among those of the account. HasSiblings is set if the account has further entries.
	Remote      string
	HasSiblings bool
	// User, Password, Token and JWT are sent in CONNECT unless empty. Seed signs the other server's nonce.
	User, Password, Token, JWT, Seed string
	// DenyImports and DenyExports are subject patterns that do not cross the connection inwards and outwards.
	DenyImports, DenyExports []string
	// Hub reverses the roles: this server is the hub although it dialed.
	Hub bool
	// Isolate withholds the interest of other leaf connections from this one; RequestIsolation asks the other server to do so.
	Isolate, RequestIsolation bool
	// Compression is the configured setting, Negotiated the outcome of the negotiation.
	Compression wire.Compression
	Negotiated  wire.CompressionMode
}

// LeafOrder is the part of a ConnOut that only leaf connections use.
type LeafOrder struct {
	// Linked reports that the remote has accepted a dialed connection.
	Linked bool
	// Compress, unless empty, is the S2 level for the bytes of this ConnOut and all later ones. Input is S2 from then on as well.
	Compress wire.CompressionMode
	// URLs, unless empty, are the addresses ("host:port") of all servers of the dialed cluster.
	URLs []string
	// BackoffNanos delays the next attempt to dial, after a failure that an immediate retry would repeat.
	BackoffNanos int64
	// Replaced says that the remote has closed the connection in favour of another one from a server of the same name.
	Replaced bool
	// Warning, unless empty, is a line for the log.
	Warning string
}
