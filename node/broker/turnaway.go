package broker

import (
	"weir/node/internal/peers"
	"weir/transport/peerwire"
)

// TurnAway sends all clients, present and future, to the other servers, because their messages would miss the cluster's streams from here.
// Users of the system account stay. A call with on unset ends that.
func (b *Broker) TurnAway(on bool, others []*peerwire.Hello) {
	begins := on && !b.config.Sessions.TurnsAway
	b.config.Sessions.TurnsAway = on
	b.together = true

	b.alternatives = nil
	for _, h := range others {
		b.alternatives = append(b.alternatives, &peers.Peer{ClientURLs: h.ClientURLs, WebURLs: h.WebURLs, LeafURLs: h.LeafURLs})
	}
	b.advertiseURLs()

	if begins {
		for _, id := range b.ids() {
			b.clients[id].session.TurnAway()
		}
	}
}
