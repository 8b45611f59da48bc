package broker

import (
	"math"

	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/peers"
	"weir/spec/ident"
)

// The connection limits of an account apply to the whole cluster. Each server announces its connections as the members of a queue
// group that no client can name, so the counts share the ordering and the lifetime of other interest.
const connectionsGroup = " connections"

// connectionPatterns distinguishes the counts of clients and of leaf nodes.
var connectionPatterns = [...]string{"$SYS.CONNECTIONS.CLIENT", "$SYS.CONNECTIONS.LEAF"}

// connectionCountsMax bounds the counts that are kept for one server.
const connectionCountsMax = 1 << 17

// connectionKey names one count of another server.
type connectionKey struct{ account, pattern string }

// shareConnections announces the local number of an account's clients, or of its leaf nodes, and returns the number at the other
// servers. Connections that arrive at two servers within one round trip do not see each other.
func (x *exchange) shareConnections(account string, leaf bool, local int) (remote int) {
	a, kind := x.named[account], 0
	if a == nil {
		return 0 // not clustered
	}
	if leaf {
		kind = 1
	}
	changed := a.connections[kind] != local
	a.connections[kind] = local
	for _, p := range x.peers.All() {
		if changed {
			a.announceConnections(p.ID, kind)
		}
		remote += x.connections[p.ID][connectionKey{account, connectionPatterns[kind]}]
	}
	return remote
}

func (a *meshAccount) announceConnections(to ident.Server, kind int) {
	a.announce(to, &subs.Interest{Pattern: connectionPatterns[kind], Queue: connectionsGroup, Count: uint64(a.connections[kind])})
}

// announceAllConnections announces all shared counts to a server whose session has begun.
func (x *exchange) announceAllConnections(p *peers.Peer) {
	for _, a := range x.accounts {
		for kind, n := range a.connections {
			if n > 0 {
				a.announceConnections(p.ID, kind)
			}
		}
	}
}

// learnConnections records a count of another server.
func (x *exchange) learnConnections(from ident.Server, key connectionKey, count uint64) {
	if x.connections[from] == nil {
		x.connections[from] = map[connectionKey]int{}
	}
	counts := x.connections[from]
	delete(counts, key)
	switch {
	case count == 0:
	case len(counts) >= connectionCountsMax:
		x.step.Reached(limits.PeerInterest, key.account)
	default:
		counts[key] = int(min(count, math.MaxInt32))
	}
}
