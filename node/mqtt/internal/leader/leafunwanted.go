package leader

import (
	"weir/model/fields"
	"weir/model/mqtt"
)

// This file keeps MQTT messages that no session wants out of the Raft log of the session table.
//
// A hub typically gets its sites' readings only for a stream. The server with the leaf connection cannot be sure that
// no MQTT session wants them too, because only the leader of the session table knows all subscriptions. So that server
// submits each message to the table, as an operation Cross, and the leader strips the content before it proposes the
// operation:
//
//	Cross    position 907, subject readings.17, 2 kB of payload
//	CrossBy  position 907
//
// The table still records the position, so the messages behind 907 are taken in order. But the reading is written only
// to its stream, and not to a second log.

// withoutUnwanted returns a gateway's encoded operations, with a CrossBy in the place of each Cross whose message
// nobody wants. A gateway is the part of a server that submits operations. The result is valid until the next call.
func (ls *ledStream) withoutUnwanted(b *mqtt.Batch, ops []byte) []byte {
	interest, table := &ls.interest, ls.group.Stream.MQTT()
	gateway := table.Gateway(b.Server)
	// The table has yet to learn of this run of the gateway, so it cannot say which queues the connections have.
	unknownEpoch := gateway == nil || gateway.Epoch != b.Epoch
	// The gateway on the leader's server reads the table itself, and has not submitted such messages.
	alreadyFiltered := b.Server == ls.leader.Self
	// A filter that is proposed and not yet applied may want a message that the table does not want yet.
	tableIsBehind := interest.lastChange != 0 && !ls.group.Replica.Proposals.Decided(interest.lastChange)
	if unknownEpoch || alreadyFiltered || tableIsBehind {
		return ops
	}

	interest.ops = interest.ops[:0]
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		queue := gateway.Session(op.Conn)
		fromLink := op.Kind == mqtt.Cross && queue != nil && queue.IsLeafQueue()
		if fromLink && table.Ignores(queue, &op.Message, &op.Crossing) {
			op.Kind = mqtt.CrossBy
		}
		interest.ops = op.Append(interest.ops)
	}
	return interest.ops
}
