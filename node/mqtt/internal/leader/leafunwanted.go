package leader

import (
	"weir/model/fields"
	"weir/model/mqtt"
)

// This file keeps MQTT messages that no session wants out of the Raft log of the session table.
//
// A hub typically gets its sites' readings only for a stream. The server with the leaf connection cannot be sure that
// no MQTT session wants them too, because only the leader of the session table knows all subscriptions. So that server
// submits each message to the table, as an operation PublishFromLink, and the leader strips the content before it
// proposes the operation:
//
//	PublishFromLink  position 907, subject readings.17, 2 kB of payload
//	SkipFromLink     position 907
//
// The table still records the position, so the messages behind 907 are taken in order. But the reading is written only
// to its stream, and not to a second log.

// stripUnwantedMessages returns a gateway's encoded operations, with a SkipFromLink in the place of each
// PublishFromLink whose message nobody wants. A gateway is the part of a server that submits operations, and a
// ledStream is a session stream of which this server is the leader. The result is valid until the next call.
func (ls *ledStream) stripUnwantedMessages(b *mqtt.Batch, ops []byte) []byte {
	table := ls.group.Stream.MQTT()
	gateway := table.Gateway(b.Server)
	switch {
	case gateway == nil || gateway.Epoch != b.Epoch:
		return ops // the table has yet to learn of this gateway, so it cannot say which queues the connections have
	case b.Server == ls.leader.Self:
		return ops // the gateway on this server reads the table itself, and has not submitted such messages
	case ls.hasUndecidedFilters():
		return ops // one of those filters may want a message that the table does not want yet
	}

	stripped := ls.interest.ops[:0]
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		if isUnwantedFromLink(table, gateway, &op) {
			op.Kind = mqtt.SkipFromLink
		}
		stripped = op.Append(stripped)
	}
	ls.interest.ops = stripped // keeps the buffer for the next call
	return stripped
}

// hasUndecidedFilters reports whether a change of filters has been proposed, and not applied yet.
func (ls *ledStream) hasUndecidedFilters() bool {
	last, replica := ls.interest.lastFilterProposal, ls.group.Replica
	return last != 0 && !replica.Proposals.Decided(last)
}

// isUnwantedFromLink reports whether an operation brings a message from a leaf connection that nobody wants.
func isUnwantedFromLink(table *mqtt.Table, gateway *mqtt.Gateway, op *mqtt.Op) bool {
	if op.Kind != mqtt.PublishFromLink {
		return false
	}
	queue := gateway.Session(op.Conn)
	return queue != nil && queue.IsLeafQueue() && table.NobodyWants(queue, &op.Message, &op.Envelope)
}
