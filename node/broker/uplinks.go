package broker

import "weir/spec/ident"

// MigrateAfterNanos returns, by account, how long this server may be without its link to a hub before it gives up leading streams.
func (b *Broker) MigrateAfterNanos() map[string]int64 {
	return b.config.Sessions.LeafNodes.MigrateAfterNanos
}

// Hubs returns the number of hubs that a server of the cluster, this one or another, is linked to in an account.
func (b *Broker) Hubs(account string, server ident.Server) int {
	if a := b.named[account]; a != nil {
		return a.routes.Leafs.Hubs(server)
	}
	return 0
}
