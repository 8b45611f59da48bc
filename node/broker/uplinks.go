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

// LeafReceivedAt implements bridge.Account.
func (a *Account) LeafReceivedAt() int64 { return a.routes.Leafs.ReceivedAt }

// countServers tells the links of all accounts whether this server is in a minority, after a route has come or gone.
func (x *exchange) countServers() {
	x.servers = max(x.servers, 1+len(x.peers.All()))
	for _, a := range x.accounts {
		a.routes.Leafs.SetMinority(x.inMinority())
	}
}

// inMinority reports whether this server reaches less than half of its cluster, or has not met any of it yet.
func (x *exchange) inMinority() bool { return x.servers <= 1 || 2*(1+len(x.peers.All())) < x.servers }
