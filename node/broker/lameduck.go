package broker

import "weir/node/event"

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

// part disconnects all clients. Pending replies are forwarded to their new servers.
func (b *Broker) part() {
	for _, id := range b.ids() {
		s := b.clients[id].session
		for _, sub := range s.Subs() {
			b.mail.keep(s.Table(), sub.Pattern)
		}
		s.Part()
	}
	b.mail.interestChanged()
}

// Parted reports whether all disconnected clients have reconnected elsewhere.
func (b *Broker) Parted(now event.Time) bool {
	return now.Mono-b.mailAt >= quietNanos && b.mail.allArrived()
}

// Busy reports whether any client has a backlog.
func (b *Broker) Busy() bool { return len(b.behind) > 0 }
