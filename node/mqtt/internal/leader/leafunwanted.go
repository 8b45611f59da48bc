package leader

import (
	"weir/model/fields"
	"weir/model/mqtt"
)

// This file keeps MQTT messages that no session wants out of the Raft log of the session table, which is the replicated
// state of an account's MQTT sessions.
//
// A hub typically gets its sites' readings only for a stream. The server with the leaf connection cannot be sure that
// no MQTT session wants them too, because only the leader of the session table knows all subscriptions. So that server
// submits each message to the table, as an operation PublishFromLink, and the leader strips the content before it
// proposes the operation:
//
//	PublishFromLink  position 907, subject readings.17, 2 kB of payload
//	SkipFromLink     position 907
//
// The table still records the position, the message's number at its sender, so the messages after 907 are taken in
// order. But the reading is written only to its stream, and not to a second log.
//
// Clients are not the only ones that may want a message. For each leaf connection, the table has a leaf queue of the
// messages for the far end. A leaf queue is stored as a session, and subscribes by the filters that its far end sends.

// stripping is the state of stripUnwantedMessages for one session table.
type stripping struct {
	// lastFilterProposal numbers the last proposal that may add filters to a leaf queue, or is 0 before the first.
	lastFilterProposal uint64
	// buffer holds the last result, and is reused for the next.
	buffer []byte
}

// stripUnwantedMessages returns the encoded operations of a batch, with a SkipFromLink in the place of each
// PublishFromLink whose message nobody wants. The result is valid until the next call.
func (ls *ledStream) stripUnwantedMessages(batch *mqtt.Batch, ops []byte) []byte {
	// The table has a record of each gateway, the part of a server that submits batches. A gateway gets a new epoch
	// whenever it restarts.
	table := ls.group.Stream.MQTT()
	gateway := table.Gateway(batch.Server)
	switch {
	case gateway == nil || gateway.Epoch != batch.Epoch:
		return ops // the table has yet to learn of this gateway, so it cannot say which queues the connections have
	case batch.Server == ls.leader.Self:
		return ops // the gateway on this server reads the table itself, and has not submitted such messages
	case ls.hasUndecidedFilters():
		return ops // a new filter will be applied before this batch, and may want one of its messages
	}

	stripped := ls.stripping.buffer[:0]
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		if isUnwantedFromLink(table, gateway, &op) {
			op.Kind = mqtt.SkipFromLink // for this kind, Append leaves out the message
		}
		stripped = op.Append(stripped)
	}
	ls.stripping.buffer = stripped
	return stripped
}

// hasUndecidedFilters reports whether filters for a leaf queue have been proposed, and not applied yet.
func (ls *ledStream) hasUndecidedFilters() bool {
	last, replica := ls.stripping.lastFilterProposal, ls.group.Replica
	return last != 0 && !replica.Proposals.Decided(last)
}

// isUnwantedFromLink reports whether an operation brings a message from a leaf connection that nobody wants.
func isUnwantedFromLink(table *mqtt.Table, gateway *mqtt.Gateway, op *mqtt.Op) bool {
	if op.Kind != mqtt.PublishFromLink {
		return false
	}
	// The source matters, because a message is not passed on to every leaf queue. It never goes back to its source.
	source := gateway.Session(op.Conn)
	return source != nil && source.IsLeafQueue() && table.NobodyWants(source, &op.Message, &op.Envelope)
}
