package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/handover"
	"weir/node/multiraft"
)

// This file finds the replicated state that the leaf connections of an account work with. Nothing here changes it.
//
// An account's session table holds its MQTT sessions, and the queues of messages for its leaf connections. Each stream
// is a Raft group. One internal stream of the account, the session stream, has the table as its state machine.
//
// In a cluster, a server may lead that group, have a replica that lags, or have no replica at all. A caller that can
// live with stale data uses localTable, and any other uses tableIfLeader. Both may return nil.

// sessionStream returns the Raft group of the account's session stream, or nil if the account has no such stream. The
// group's field Stream is this server's replica, and is nil if the server has none.
func (a *Account) sessionStream() *multiraft.Group {
	return a.server.Groups.Named(a.name, gateway.StreamName)
}

// localTable returns this server's replica of the session table, or nil. It may be behind that of the leader.
func (a *Account) localTable() *mqtt.Table {
	if g := a.sessionStream(); g != nil && g.Stream != nil {
		return g.Stream.MQTT()
	}
	return nil
}

// tableIfLeader returns the session table if this server is its leader, and otherwise nil.
func (srv *Server) tableIfLeader(account string) *mqtt.Table {
	if g := srv.Groups.Named(account, gateway.StreamName); g != nil && g.Leads() {
		return g.Stream.MQTT() // a leader always has a replica
	}
	return nil
}

// capturingStream returns the stream that captures a subject, or nil. The caller must have called
// Account.ensureGateway, because a.gateway is nil until then.
func (a *Account) capturingStream(subject []byte) *multiraft.Group {
	return handover.Capturer(a.server.Groups, a.gateway.BrokerAccount, subject)
}
