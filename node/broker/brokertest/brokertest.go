// Package brokertest lets tests outside of node join brokers into a cluster.
package brokertest

import "weir/node/internal/peers"

type (
	// Peers is the table of the servers that one broker is connected to.
	Peers = peers.Table
	// Peer is one of those servers.
	Peer = peers.Peer
	// PeersConfig says where a table logs, gets its buffers and delivers frames.
	PeersConfig = peers.Config
)

// NewPeers returns an empty table.
func NewPeers(c PeersConfig) *Peers { return peers.New(c) }
