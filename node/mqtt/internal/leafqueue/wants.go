package leafqueue

import "weir/node/event"

// This file decides whether an account asks the far ends of its leaf connections (links) for all MQTT messages.
//
// A far end normally queues only the messages for which we have sent it a filter. If only streams read MQTT messages
// here, their subjects say exactly what we need. But clients and further links can subscribe to something new at any
// moment, and the new filter would need a round trip. For their sake, the account asks for everything while a link is
// up.

// updateWantsEverything makes the account's greeting ask for all messages if that is needed. It never withdraws that
// request.
func (a *Account) updateWantsEverything() {
	if !a.greetingTemplate.WantsEverything {
		a.greetingTemplate.WantsEverything = a.server.listensForClients() || a.hasClients() || a.mayRelay()
	}
}

// listensForClients reports whether the configuration has an mqtt block.
func (srv *Server) listensForClients() bool { return srv.Broker.Sessions().MQTT != (event.MQTT{}) }

// hasClients reports whether MQTT clients use the account, as far as this server knows. They may connect to other
// servers of the cluster.
func (a *Account) hasClients() bool {
	// The gateway, our client of the session table, has a connection for each MQTT client and each claim to a queue.
	if a.gateway != nil && a.gateway.ConnCount() > a.activeHandles {
		return true
	}
	table := a.localTable()
	return table != nil && table.HasClients()
}

// mayRelay reports whether a message from one link of the account may have to enter the queue of another link.
func (a *Account) mayRelay() bool {
	if table := a.localTable(); table != nil && table.RelaysBetweenLinks() {
		return true
	}

	// The table knows only the queues that exist, and the answer is needed before the second one does. So the links
	// count too. A link is isolated if its far end must not get the messages of other leaf nodes.
	var linksWithQueues int
	var anyNotIsolated, isHub bool
	for _, l := range a.links {
		if l.supportsQueues() {
			linksWithQueues++
			anyNotIsolated = anyNotIsolated || !l.conn.Isolated()
			isHub = isHub || !l.conn.Spoke()
		}
	}
	otherServersMayHaveLinks := isHub && a.server.clustered
	return anyNotIsolated && (linksWithQueues > 1 || otherServersMayHaveLinks)
}
