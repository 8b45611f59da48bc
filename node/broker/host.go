package broker

import (
	"weir/node/broker/exports"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/assert"
	"weir/spec/ident"
)

// host adapts the broker to the interfaces of packages session, exports and interest.
type host Broker

var (
	_ session.Host = (*host)(nil)
	_ exports.Host = (*host)(nil)
	_ exchangeEnv  = (*host)(nil)
)

// Now implements session.Host and exports.Host.
func (h *host) Now() event.Time { return h.world.Now() }

// Table implements session.Host.
func (h *host) Table(account string) *subs.Table {
	a := h.named[account]
	assert.True(a != nil, "every client is in an account of the server")
	return a.routes
}

// Members implements session.Host.
func (h *host) Members(account string, leaf bool, change int) int {
	a := h.named[account]
	members := &a.members
	if leaf {
		members = &a.leafs
	}
	*members += change
	assert.True(*members >= 0, "members of an account >= 0", a.number)
	// Sessions ask for the count only to enforce a limit. Other accounts cause no traffic between servers.
	if a.limited = a.limited || change == 0; !a.limited {
		return *members
	}
	return *members + h.interest.ShareConnections(account, leaf, *members)
}

// Traffic implements session.Host.
func (h *host) Traffic(account string) *session.Traffic { return &h.named[account].traffic }

// Sweep implements session.Host and interest.exchangeEnv.
func (h *host) Sweep(account string) { (*Broker)(h).sweepLater(h.named[account]) }

// Rename implements session.Host.
func (h *host) Rename(s *session.Session, to []byte) ([]byte, bool) {
	if !h.renames {
		return nil, false
	}
	mappings := h.named[s.Identity().Account].mappings
	if mappings == nil {
		return nil, false
	}
	return mappings.Append(nil, to, h.config.Random.Uint64())
}

// Session implements session.Host.
func (h *host) Session(id ident.Conn) *session.Session { return (*Broker)(h).Session(id) }

// Outbox implements session.Host.
func (h *host) Outbox() *session.Outbox { return &h.outbox }

// Stall implements interest.exchangeEnv.
func (h *host) Stall(publisher ident.Conn) {
	if c := h.clients[publisher]; c != nil {
		c.session.Stall()
	}
}

// Settled implements interest.exchangeEnv.
func (h *host) Settled(server ident.Server, done func()) { h.world.Settled(server, done) }

// Changed implements interest.exchangeEnv.
func (h *host) Changed() { h.mail.InterestChanged() }

// NoResponders implements interest.exchangeEnv.
func (h *host) NoResponders(account string, reply []byte) { h.named[account].SendNoResponders(reply) }

// Log implements interest.exchangeEnv.
func (h *host) Log(level event.Level, text string) { h.world.Log(level, text) }
