package broker

import (
	"slices"
	"time"

	"weir/node/broker/session"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// quietNanos is how long a stopping server waits after its clients have reconnected, since other servers may still send replies here.
const quietNanos = int64(30e6)

// lameDuck asks all clients to go to other servers.
func (b *Broker) lameDuck() {
	b.config.Sessions.Info.LameDuck = true
	b.updateURLs()
	for _, id := range b.ids() {
		b.clients[id].session.LameDuck()
	}
}

// moveTimeout is how long replies are forwarded to a client that was disconnected in lame duck mode. That mode lasts minutes, in which
// the client would get all replies to its new requests twice.
const moveTimeout = time.Second

// part disconnects a client, or with 0 all of them. Pending replies are forwarded to their new servers.
func (b *Broker) part(conn ident.Conn) {
	b.mail.expire(b.step.Mono - int64(moveTimeout))
	ids := []ident.Conn{conn}
	if conn == 0 {
		ids = slices.DeleteFunc(b.ids(), func(id ident.Conn) bool { return b.clients[id].session.IsLink() })
	}
	for _, id := range ids {
		c := b.clients[id]
		if c == nil || c.parted {
			continue
		}
		c.parted = true
		if c.session.MQTT() != nil { // its session waits for it at any server, and in version 5 it can be told why it has to go
			c.session.Close(wire.ServerShutdown, "")
			continue
		}
		b.keepInboxes(c)
	}
	b.mail.interestChanged()
}

// partLinks is part for the leaf connections.
func (b *Broker) partLinks() {
	b.mail.stopAwaiting() // the clients have had their time
	for _, id := range b.ids() {
		c := b.clients[id]
		if !c.session.IsLink() || c.parted {
			continue
		}
		c.parted = true
		// Without other servers nothing takes over, and a hub would only tell each of its leaf nodes that all the others have unsubscribed.
		if !b.Alone() {
			b.keepInboxes(c)
		}
	}
	b.mail.interestChanged()
}

// SentAway reports whether a connection was parted. Its owner must half-close it, and read on until the other side closes it too.
func (b *Broker) SentAway(conn ident.Conn) bool {
	c := b.clients[conn]
	return c != nil && c.parted
}

// Alone reports whether the server has no route, so that its clients have no other server to move to.
func (b *Broker) Alone() bool { return len(b.peers.All()) == 0 }

// ClientsNeed reports whether conn is a leaf connection without which this server's clients would be cut off from its far end. A leaf node
// that has dialed a cluster moves to another server, where they still reach it.
func (b *Broker) ClientsNeed(conn ident.Conn) bool {
	s := b.Session(conn)
	return s != nil && s.IsLink() && (s.Dialed() || b.Alone())
}

// Connections counts the clients and the leaf connections. One that has closed counts until its backlog is processed.
func (b *Broker) Connections() (clients, links int) {
	for _, c := range b.clients { // order-free: a count
		if c.session.IsLink() {
			links++
		}
	}
	return len(b.clients) - links, links
}

// Links returns the leaf connections that have completed their handshake and are open.
func (b *Broker) Links() (links []*session.Session) {
	for _, id := range b.ids() {
		if s := b.clients[id].session; s.Linked() && s.Closed() == 0 {
			links = append(links, s)
		}
	}
	return links
}

// keepInboxes ends the subscriptions of a client that is sent to another server. The mailbox takes over those that are inboxes.
func (b *Broker) keepInboxes(c *client) {
	// A hub does not move. Replies reach it over the links of the other servers.
	if !c.session.Dialed() {
		for _, sub := range c.session.Subs() {
			b.mail.keep(c.session.Table(), sub.Pattern, b.step.Mono)
		}
	}
	c.session.Part()
}

// Parted reports whether all disconnected clients have reconnected elsewhere.
func (b *Broker) Parted(now event.Time) bool {
	return now.Mono-b.mailAt >= quietNanos && b.mail.allArrived()
}

// Busy reports whether any client has a backlog.
func (b *Broker) Busy() bool { return len(b.behind) > 0 }

// Backlogged reports whether any account has messages that have yet to reach all of their subscriptions.
func (b *Broker) Backlogged() bool { return len(b.backlogged) > 0 }
