package broker

import (
	"weir/node/internal/violations"
	"weir/spec/ident"
)

// guard is an account as a subs.Guard.
type guard Account

func (g *guard) AliasesRequest(to []byte) bool {
	return g.broker.services.AliasesRequest(g.routes, g.mappings, to)
}

func (g *guard) Withheld(rule violations.Rule, subject []byte) {
	g.broker.step.Withheld(rule, g.name, subject)
}

// permits is an exports.Permits.
func (b *Broker) permits(client ident.Conn, to []byte) bool {
	c := b.clients[client]
	return c != nil && c.session.MayPublish(to)
}
