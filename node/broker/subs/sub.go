package subs

import (
	"strings"

	"weir/spec/ident"
)

// Receiver takes messages for subscriptions: a client's session, or a part of the server.
type Receiver interface {
	// Deliver hands over a message for sub. It reports false when the subscription did not get it (own message without
	// echo, permission, end of the subscription); a queue group then tries its next member. Deliver may subscribe,
	// unsubscribe and route.
	Deliver(sub *Sub, m *Message) bool
}

// Sub is a subscription. The fields above the line are set by the creator and do not change while it is in a table.
type Sub struct {
	// Conn is the client connection, 0 for a subscription of the server itself.
	Conn ident.Conn
	// Receiver gets the messages.
	Receiver Receiver
	// Pattern is the subscribed subject. It is valid.
	Pattern string
	// Queue is the queue group; empty for a plain subscription.
	Queue string
	// Sid is the client's name for the subscription, or nil.
	Sid []byte
	// Handler tells subscriptions of one server part apart; the table does not look at it.
	Handler uint64
	// Holder ends the subscription together with others; nil if that never happens.
	Holder *Holder
	// Home subscriptions receive only messages published on this server and are not propagated. Streams and the API use them.
	Home bool
	// NoImports excludes messages from imported streams, so that another account cannot send requests in the name of this one.
	NoImports bool
	// Link marks the interest at the far end of a leaf connection of this server. Upstream is set, along with Home, if that is a hub.
	Link, Upstream bool
	// Origin is the Link.Origin of the leaf connection, on any server, that brought the interest; empty for clients.
	Origin string
	// Isolated is set if that connection leads to a leaf node that gets no messages of other leaf nodes; see Message.FromLeafNode.
	Isolated bool
	// MQTT marks the subscription of an MQTT client.
	MQTT bool
	// Unannounced hides the subscription from links.
	Unannounced bool
	// Screen is for the receiver, which keeps it.
	Screen Screen
	// Members is how many subscriptions it stands for, 0 for one.
	Members uint32
	// Through is set when the receiver hands messages on to another table.
	Through Forwarder

	// Delivered counts the messages that the receiver took. The receiver keeps it.
	Delivered uint64
	// Max is the count of messages at which the receiver ends the subscription, 0 without one. The receiver keeps it.
	Max uint64
	// Slot is for the receiver's own bookkeeping.
	Slot int
	// Worker says that the receiver has taken a delivery with FewAttempts as its reader. The receiver keeps it.
	Worker bool

	// table is where the subscription is, nil outside of any.
	table *Table
	// remote is set when this is the interest of another server. Then there is no receiver.
	remote *remote
	// shadow says that it stands for a subscription of another table.
	shadow bool
	// lag is how well its client keeps up.
	lag Lag
}

// Holder is a client or server whose subscriptions end together. They stop matching immediately but are removed in batches, since there may
// be too many for one step.
type Holder struct{ ended bool }

//go:generate go tool stringer -type=Lag,Form,Audience,Destination,Screen,ListCheck -output=enum_string.go

// Lag is how well the client of a subscription keeps up with what it is sent.
type Lag uint8

// The lags, each worse than the one before.
const (
	KeepsUp Lag = iota
	Behind
	Slow
)

// Lag is how well its client was said to keep up.
func (s *Sub) Lag() Lag { return s.lag }

// Active reports whether the subscription is in a table.
func (s *Sub) Active() bool { return s.table != nil }

// gone reports whether the subscription has ended.
func (s *Sub) gone() bool { return s.table == nil || s.Holder != nil && s.Holder.ended }

// OfConnection reports whether the subscription belongs to a connection of this server and has not ended.
func (s *Sub) OfConnection() bool { return s.Conn != 0 && !s.gone() }

// ofClient reports whether the subscription is that of a NATS client, for messages of its own account.
func (s *Sub) ofClient() bool {
	return s.Conn != 0 && !s.Link && !s.MQTT && !s.shadow && s.Through == nil
}

// ofServer reports whether the subscription is a plain one of this server itself.
func (s *Sub) ofServer() bool { return s.Conn == 0 && s.remote == nil && s.Queue == "" }

// internal reports whether the subscription belongs to a stream, the API or another service of a server, and not to a client or link.
func (s *Sub) internal() bool {
	return s.Queue == HomeGroup || s.remote == nil && (s.Conn == 0 || s.Home && !s.Upstream)
}

// WeightMax bounds the number of queue members that one interest stands for.
const WeightMax = 1 << 29

// weight returns the number of subscriptions that s stands for.
func (s *Sub) weight() int {
	switch {
	case s.Queue == "":
		return 1
	case s.remote != nil:
		return int(min(s.remote.count, WeightMax))
	default:
		return max(int(min(s.Members, WeightMax)), 1)
	}
}

// observes reports whether the pattern has nothing but wildcards.
func (s *Sub) observes() bool { return strings.Trim(s.Pattern, "*.>") == "" }

// MayBeService reports whether a stream, the API or another service of a server may be behind the subscription, also in another account.
// Interest from a leaf connection does not show that, so it counts unless it observes everything or comes from the given origin.
func (s *Sub) MayBeService(exceptOrigin string) bool {
	if h, imported := s.Receiver.(*shadow); imported {
		return h.of.MayBeService("")
	}
	return s.internal() || s.Origin != "" && s.Origin != exceptOrigin && !s.observes()
}
