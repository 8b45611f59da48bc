package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/handover"
	"weir/node/multiraft"
)

// This file finds the replicated state that the leaf connections of an account work with. Nothing here changes it.
//
// An account's MQTT sessions and the queues of its links are in its session table. The table is the state machine of a
// Raft group, the session stream. In a cluster, a server may be the leader of that group, have a replica that lags, or
// have no replica at all. So each caller says how current a table it needs, and has to expect nil.

// sessionStream returns the stream that holds the account's session table, or nil if the catalog has none.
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
		return g.Stream.MQTT()
	}
	return nil
}

// capturingStream returns the stream that captures a subject, or nil. The account must have its gateway.
func (a *Account) capturingStream(subject []byte) *multiraft.Group {
	return handover.Capturer(a.server.Groups, a.gateway.BrokerAccount, subject)
}
