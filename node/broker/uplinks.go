package broker

import "weir/spec/ident"

// Uplinks shows the leaf connections of a broker to package placement.
type Uplinks struct{ Broker *Broker }

// MigrateAfterNanos implements placement.Uplinks.
func (u Uplinks) MigrateAfterNanos() map[string]int64 {
	return u.Broker.Sessions().LeafNodes.MigrateAfterNanos
}

// Hubs implements placement.Uplinks.
func (u Uplinks) Hubs(account string, server ident.Server) int {
	if a := u.Broker.Account(account); a != nil {
		return a.Routes().Hubs(server)
	}
	return 0
}
