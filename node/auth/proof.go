package auth

import (
	"slices"
	"strings"
)

// ConnType is a connection type.
type ConnType uint8

// The connection types.
const (
	// Standard is a plain NATS client connection.
	Standard ConnType = iota
	// WebSocket is a client connection over WebSocket.
	WebSocket
	// LeafNode is a link between a leaf node and its hub.
	LeafNode
	// LeafWebSocket is a leaf connection over a WebSocket.
	LeafWebSocket
	// MQTT is an MQTT client on the MQTT port.
	MQTT
	// MQTTWebSocket is an MQTT client on the WebSocket port.
	MQTTWebSocket

	connTypes = iota
)

// String names the way as operators do in allowed_connection_types.
func (w ConnType) String() string {
	return [connTypes]string{"STANDARD", "WEBSOCKET", "LEAFNODE", "LEAFNODE_WS", "MQTT", "MQTT_WS"}[w]
}

// Short returns the label of connection ids in the log.
func (w ConnType) Short() string {
	return [connTypes]string{"cid", "wid", "lid", "lid_ws", "mid", "mid_ws"}[w]
}

// Leaf reports whether the other side is a leaf node or a hub.
func (w ConnType) Leaf() bool { return w == LeafNode || w == LeafWebSocket }

// MQTT reports whether the other side is an MQTT client.
func (w ConnType) MQTT() bool { return w == MQTT || w == MQTTWebSocket }

// Cookies are credentials from a WebSocket handshake. Each is the default for the corresponding CONNECT field.
type Cookies struct {
	JWT, User, Password, Token string
}

// Proof holds the inputs of authentication other than CONNECT.
type Proof struct {
	// ConnType is the connection type.
	ConnType ConnType
	// InProcess is set for a Standard connection of the program that embeds the server.
	InProcess bool
	// Certificate is the verified client certificate, or nil.
	Certificate *Certificate
	// ForeignPage is the origin of a web page of another site that has connected to its visitor's own machine, or "". Such a page is never
	// admitted as a guest.
	ForeignPage string
	// Stranger, unless empty, refuses the client if it proves no secret.
	Stranger Stranger
	// Nonce is the text that the client was asked to sign.
	Nonce string
	// ClientID is the id of an MQTT client, which a callout service is told.
	ClientID string
	// Address is its address without port.
	Address string
	// Wall is the time in unix nanoseconds.
	Wall int64
	// Connected is set if the client has logged in earlier, and is checked again because the users have changed.
	Connected bool
	// Refusal receives the reason for a rejection, for the log. It may stay nil.
	Refusal error
}

// isOfType reports whether a list of allowed connection types admits the client; an empty one admits all. A client in the server's process
// has both IN_PROCESS and STANDARD.
func (p *Proof) isOfType(allowed []string) bool {
	return len(allowed) == 0 || slices.ContainsFunc(allowed, func(name string) bool {
		return strings.EqualFold(name, p.ConnType.String()) || p.InProcess && strings.EqualFold(name, "IN_PROCESS")
	})
}

// Limits restrict a client. Negative values mean unlimited.
type Limits struct {
	// Subscriptions and PayloadBytes bound the client, Connections all clients of its account on one server.
	Subscriptions, PayloadBytes, Connections int64
}

// Stranger is the refusal for a client of another machine, at a port that admits only its own machine without a login.
type Stranger string

// Error returns the sentence.
func (s Stranger) Error() string { return string(s) }
