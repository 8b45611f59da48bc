package broker

import (
	"time"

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
		ids = b.ids()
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

// keepInboxes ends the subscriptions of a client that is sent to another server. The mailbox takes over those that are inboxes.
func (b *Broker) keepInboxes(c *client) {
	for _, sub := range c.session.Subs() {
		b.mail.keep(c.session.Table(), sub.Pattern, b.step.Mono)
	}
	c.session.Part()
}

// Parted reports whether all disconnected clients have reconnected elsewhere.
func (b *Broker) Parted(now event.Time) bool {
	return now.Mono-b.mailAt >= quietNanos && b.mail.allArrived()
}

// Busy reports whether any client has a backlog.
func (b *Broker) Busy() bool { return len(b.behind) > 0 }
