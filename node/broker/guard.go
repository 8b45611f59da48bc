package broker

import (
	"weir/model/jsapi"
	"weir/model/rights"
	"weir/node/broker/subs"
	"weir/node/internal/violations"
	"weir/spec/ident"
)

// guard is an account as a subs.Guard.
type guard Account

func (g *guard) AliasesRequest(to []byte) bool {
	return g.broker.services.AliasesRequest(g.routes, g.mappings, to)
}

func (g *guard) Account() string { return g.name }

func (g *guard) Destinations(to []byte) [][]byte { return g.mappings.Destinations(to) }

func (g *guard) Withheld(rule violations.Rule, subject []byte) {
	g.broker.step.Withheld(rule, g.name, subject)
}

func (g *guard) Unmet(claim subs.Claim) *rights.Need { return g.broker.services.Unmet(g.routes, claim) }

func (g *guard) UnmetByExporter(exporter *subs.Table, from ident.Conn, claim subs.Claim) *rights.Need {
	claim.Sender = g.broker.senderOf(from)
	return g.broker.services.UnmetByExporter(g.routes, exporter, claim)
}

func (b *Broker) hasCatalog() bool {
	return b.handlers.Catalog != nil && b.config.Sessions.Info.JetStream
}

func (g *guard) Capturer(to []byte) *jsapi.StreamConfig {
	if !g.broker.hasCatalog() {
		return nil
	}
	return g.broker.handlers.Catalog.Capturer(g.name, (*Account)(g).StreamOf(to), to)
}

func (g *guard) TakesAck(ack jsapi.AckReply) bool {
	inScope := ack.Domain == "" || ack.Domain+"."+ack.AccountHash+"." == jsapi.ReplyScope(g.broker.config.Sessions.Info.Domain, g.name)
	return inScope && g.broker.hasCatalog() && g.broker.handlers.Catalog.HasStream(g.name, ack.Stream)
}

func (g *guard) DomainAPI() string {
	info := &g.broker.config.Sessions.Info
	if g.routes.DomainPrefix != "" || !info.JetStream || !g.jetStream || info.Domain == "" {
		return g.routes.DomainPrefix
	}
	return "$JS." + info.Domain + ".API." // an import shares the prefix
}

// senderOf is an exports.Senders.
func (b *Broker) senderOf(client ident.Conn) subs.Sender {
	if c := b.clients[client]; c != nil {
		return c.session.Sender()
	}
	return nil
}
