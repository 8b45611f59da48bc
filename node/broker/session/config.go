package session

import (
	"cmp"

	"weir/node/auth"
	"weir/node/event"
	"weir/node/internal/budget"
	"weir/spec/ident"
	"weir/transport/wire"
)

// Config is shared by the sessions of a server. After a reload each session gets SetConfig.
type Config struct {
	// Info is the template of INFO; the session adds the per-client fields.
	Info wire.Info
	// Auth authenticates clients.
	Auth *auth.Authenticator
	// Limits are the server's parser limits.
	Limits wire.Limits
	// PendingBytesMax bounds the bytes that wait to be sent; a client that falls further behind is closed.
	PendingBytesMax int
	// Budget lowers the output from which a client is Behind.
	Budget budget.Budget
	// SubscriptionsMax bounds the subscriptions of a connection; 0 means no limit.
	SubscriptionsMax int
	// SubTokensMax limits the tokens in the subject of a client's subscription; 0 means no limit.
	SubTokensMax int
	// AuthTimeoutNanos is how long a client may take to send credentials.
	AuthTimeoutNanos int64
	// PingIntervalNanos is the time between pings of a silent client.
	PingIntervalNanos int64
	// PingOutstandingMax is how many pings may be unanswered when the next one is due.
	PingOutstandingMax int
	// SystemAccount is the name of the system account.
	SystemAccount string
	// WebSockets holds the overrides for WebSocket clients, whose INFO lists WebURLs instead of ConnectURLs.
	WebSockets event.Endpoint
	WebURLs    []string
	// LeafNodes configures leaf connections.
	LeafNodes event.LeafNodes
	// MQTT configures MQTT connections.
	MQTT event.MQTT
	// LeafURLs are the leaf node ports of the cluster.
	LeafURLs []string
	// Server identifies this server in its cluster.
	Server ident.Server
	// TurnsAway is set while the server is no member of its cluster, and serves only the system account.
	TurnsAway bool
}

// Params describes one connection.
type Params struct {
	// ID identifies the connection, never 0.
	ID ident.Conn
	// Address is the client's address without port, as INFO and monitoring show it.
	Address string
	// Port is the client's port.
	Port int
	// Random jitters the first ping.
	Random uint64
	// Start determines whether INFO waits for a TLS or WebSocket handshake.
	Start event.Start
	// Way is the connection type.
	Way auth.ConnType
	// InProcess is set for a client of the program that embeds the server.
	InProcess bool
	// Nonce is the challenge for nkey authentication.
	Nonce string
	// Proxied is set until Address is known to be the client's and not that of a proxy.
	Proxied bool
	// ForwardedFor and ForeignPage are those of event.Input.
	ForwardedFor, ForeignPage string
	// Stranger is auth.Proof.Stranger.
	Stranger auth.Stranger
	// Uplink is set if this server dialed the connection.
	Uplink *event.Uplink
}

// authTimeout returns the time allowed for CONNECT, or 0 for no limit. Leaf and MQTT connections always have a limit.
func (c *Config) authTimeout(p *Params) int64 {
	if p.Uplink != nil {
		return uplinkHandshakeNanos
	}
	if p.Way.Leaf() {
		return cmp.Or(c.LeafNodes.AuthTimeoutNanos, c.AuthTimeoutNanos)
	}
	if p.Way.MQTT() && !c.Auth.Secured(p.Way) {
		return int64(cmp.Or(c.MQTT.AuthTimeout, mqttConnectTimeout))
	}
	if p.Way.MQTT() {
		return cmp.Or(int64(c.MQTT.AuthTimeout), c.AuthTimeoutNanos)
	}
	if !c.Auth.Secured(p.Way) {
		return 0
	}
	if own := c.WebSockets.AuthTimeoutNanos; own != 0 && p.Way == auth.WebSocket {
		return own
	}
	return c.AuthTimeoutNanos
}

// pingInterval returns the time between pings.
func (c *Config) pingInterval(p *Params) int64 {
	if own := c.WebSockets.PingIntervalNanos; own != 0 && p.Way == auth.WebSocket {
		return own
	}
	if own := c.LeafNodes.PingIntervalNanos; own > 0 && p.Way.Leaf() {
		return own
	}
	return c.PingIntervalNanos
}

// pingsOut returns how many pings may be unanswered.
func (c *Config) pingsOut(p *Params) int {
	if own := c.LeafNodes.PingsOut; own > 0 && p.Way.Leaf() {
		return own
	}
	return c.PingOutstandingMax
}

// subscriptionsMax returns the subscription limit of a connection; negative means none.
func (c *Config) subscriptionsMax(l *auth.Limits) int64 {
	most := int64(c.SubscriptionsMax)
	if most == 0 {
		most = -1
	}
	if l != nil && l.Subscriptions >= 0 && (most < 0 || l.Subscriptions < most) {
		most = l.Subscriptions
	}
	return most
}

// connectionsMax returns how many clients, or leaf connections, the account of an identity may have; negative means no limit.
func (c *Config) connectionsMax(identity *auth.Identity, leaf bool) int64 {
	if limit, set := c.LeafNodes.Limits[identity.Account]; leaf && set {
		return limit
	}
	// With operators, the identity of a leaf node carries the account's limit for leaf nodes.
	if identity.Limits == nil || leaf && !c.Auth.HasOperators() {
		return -1
	}
	return identity.Limits.Connections
}
