package leafqueue

import (
	"weir/model/fields"
	"weir/model/mqtt"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file sends an operation on an account's MQTT session table to all other servers of the cluster.
//
// Operations normally go through a gateway, which brings each to the table's leader exactly once. A broadcast is for
// two cases in which that does not work. A server without JetStream has no gateway, and does not know the leader
// (nojetstream.go). And a message for which there is no storage has to reach each server with a leaf connection,
// without passing through the log (unqueued.go). A broadcast is neither confirmed nor repeated.

// broadcast sends an operation to each other server that has JetStream.
func (srv *Server) broadcast(kind gatewaywire.Kind, account string, op *mqtt.Op) {
	m := &gatewaywire.Message{Kind: kind, Account: []byte(account), Body: op.Append(nil)}
	for _, peer := range srv.Peers.All() {
		if peer.Hello.JetStream {
			srv.SendToPeer(peer, m)
		}
	}
}

// decodeBroadcast returns the operation that broadcast has sent, which must be of the given kind.
func decodeBroadcast(m *gatewaywire.Message, kind mqtt.OpKind) (op mqtt.Op, err error) {
	r := fields.NewReader(m.Body)
	op.Read(&r)
	if r.Failed() || op.Kind != kind {
		return op, gatewaywire.Malformed("operation")
	}
	return op, nil
}
