package broker

import (
	"slices"

	"weir/node/internal/peers"
)

// advertiseURLs sends clients the cluster's URLs if they have changed. With no_advertise it sends none.
func (b *Broker) advertiseURLs() {
	s := &b.config.Sessions
	urls, web, leaf := s.Info.ConnectURLs, s.WebURLs, s.LeafURLs
	b.updateURLs()
	if slices.Equal(urls, s.Info.ConnectURLs) && slices.Equal(web, s.WebURLs) && slices.Equal(leaf, s.LeafURLs) {
		return
	}
	for _, id := range b.ids() {
		b.clients[id].session.SendInfo()
	}
}

// updateURLs puts the current URLs into the configuration of the sessions.
func (b *Broker) updateURLs() {
	b.config.Sessions.Info.ConnectURLs = b.connectURLs(b.config.ClientURLs, func(p *peers.Peer) []string { return p.ClientURLs })
	b.config.Sessions.WebURLs = b.connectURLs(b.config.WebURLs, func(p *peers.Peer) []string { return p.WebURLs })
	b.config.Sessions.LeafURLs = b.connectURLs(b.config.LeafURLs, func(p *peers.Peer) []string { return p.LeafURLs })

	// Like nats-server, a single hub names its own port.
	if !b.together {
		b.config.Sessions.LeafURLs = b.config.LeafURLs
	}
}

// connectURLs returns this server's URLs, unless its clients are to leave, followed by those of the other servers, sorted.
func (b *Broker) connectURLs(own []string, of func(*peers.Peer) []string) []string {
	if !b.together || len(own) == 0 {
		return nil
	}
	servers := b.peers.All()
	if b.config.Sessions.TurnsAway {
		servers = b.alternatives
	}

	var urls []string
	for _, p := range servers {
		urls = append(urls, of(p)...)
	}
	slices.Sort(urls)
	urls = slices.Compact(urls)
	if b.config.Sessions.Info.LameDuck || b.config.Sessions.TurnsAway {
		return urls
	}
	others := slices.DeleteFunc(urls, func(url string) bool { return slices.Contains(own, url) })
	return append(slices.Clone(own), others...)
}
