package session

import (
	"cmp"

	"weir/node/auth"
	"weir/node/event"
	"weir/transport/wire"
)

// Config is what sessions of one server share. It does not change; a reload hands sessions another one.
type Config struct {
	// Info is what INFO says to every client; the session fills in what is the client's own.
	Info wire.Info
	// Auth decides who clients are.
	Auth *auth.Authenticator
	// Limits are the parser's.
	Limits wire.Limits
	// PendingBytesMax bounds the bytes that wait to be sent; a client that falls further behind is closed.
	PendingBytesMax int
	// SubscriptionsMax bounds the subscriptions of a connection; 0 means no limit.
	SubscriptionsMax int
	// AuthTimeoutNanos is how long a client may take to send credentials.
	AuthTimeoutNanos int64
	// PingIntervalNanos is the time between pings of a silent client.
	PingIntervalNanos int64
	// PingOutstandingMax is how many pings may be unanswered when the next one is due.
	PingOutstandingMax int
	// SystemAccount is the name of the system account.
	SystemAccount string
	// WebSockets is what differs for clients that connect by WebSocket, WebURLs what their INFO says in place of ConnectURLs.
	WebSockets event.Door
	WebURLs    []string
	// LeafNodes is what leaf nodes are told.
	LeafNodes event.LeafNodes
	// LeafURLs are the leaf node ports of the cluster.
	LeafURLs []string
	// Server identifies this server in its cluster.
	Server event.ServerID
}

// Params is what distinguishes a session from others of the server.
type Params struct {
	// ID identifies the connection, never 0.
	ID event.ConnID
	// Address is the client's address without port, as INFO and monitoring show it.
	Address string
	// Port is the client's port.
	Port int
	// Random spreads the first ping; any number will do.
	Random uint64
	// Start is how the connection begins.
	Start event.Start
	// Way is how the client connects.
	Way auth.Way
	// Nonce is what the client has to sign, when it has to.
	Nonce string
	// Uplink is set when this server has connected, as the leaf node of a hub.
	Uplink *event.Uplink
}

// authTimeout is how long the client may take to send credentials; 0 for ever. A leaf node always has to say who it is.
func (c *Config) authTimeout(p *Params) int64 {
	if p.Uplink != nil {
		return uplinkHandshakeNanos
	}
	if p.Way.Leaf() {
		return cmp.Or(c.LeafNodes.AuthTimeoutNanos, c.AuthTimeoutNanos)
	}
	if !c.Auth.Secured(p.Way) {
		return 0
	}
	if own := c.WebSockets.AuthTimeoutNanos; own != 0 && p.Way == auth.WebSocket {
		return own
	}
	return c.AuthTimeoutNanos
}

// pingInterval is the time between two pings.
func (c *Config) pingInterval(p *Params) int64 {
	if own := c.WebSockets.PingIntervalNanos; own != 0 && p.Way == auth.WebSocket {
		return own
	}
	return c.PingIntervalNanos
}

// subscriptionsMax is how many subscriptions the client may have; negative: any number.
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
