package leafqueue

import (
	"weir/model/fields"
	"weir/model/mqtt"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file sends an operation on an account's MQTT session table to all other servers that have JetStream. Only such
// servers can lead the table, or send from the queues that it keeps for leaf connections.
//
// An operation normally goes only to the table's Raft leader, which confirms it. A broadcast is for two other cases:
//
//   - IdleLeaf, which stops a queue from collecting messages, when it comes from a server without JetStream. That
//     server does not know the leader. The request is repeated every second, so a lost broadcast does no harm
//     (nojetstream.go).
//   - Import, with a message that the queues could not take because the account's storage is full. Each server sends
//     the message over its own leaf connections, as a best effort (unqueued.go).
//
// A broadcast is not confirmed, and this file never repeats one.

// broadcast sends an operation to each other server that has JetStream.
func (srv *Server) broadcast(wireKind gatewaywire.Kind, account string, op *mqtt.Op) {
	m := &gatewaywire.Message{Kind: wireKind, Account: []byte(account), Body: op.Append(nil)}
	for _, peer := range srv.Peers.All() {
		if peer.Hello.JetStream {
			srv.SendToPeer(peer, m)
		}
	}
}

// decodeBroadcast returns the operation that broadcast has sent, which must be of the kind wantOpKind.
func decodeBroadcast(m *gatewaywire.Message, wantOpKind mqtt.OpKind) (op mqtt.Op, err error) {
	r := fields.NewReader(m.Body)
	op.Read(&r)
	if r.Failed() || op.Kind != wantOpKind {
		return op, gatewaywire.Malformed("operation")
	}
	return op, nil
}
