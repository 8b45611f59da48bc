package mqtt

import (
	"slices"

	"weir/model/header"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// This file removes a retained message at the request of an operator, in this system and in all systems that its leaf
// connections (links) reach.
//
// Deleting the message here would not be enough, because another system would send it back. So the message is replaced
// by a tombstone, an empty retained message with a newer version, which wins wherever the two meet.

// removeEverywhere replaces a retained message by a tombstone. The queues of connected links get the tombstone at once,
// and the others when their link is up again.
func (set *leafQueues) removeEverywhere(v *retained.Value) {
	t := set.table
	const headerOfQoS0 = header.MQTTStart + "0\r\n\r\n"
	tombstone := &Message{Subject: []byte(v.Subject), Header: []byte(headerOfQoS0), Retain: true}

	// The tombstone's version is derived from that of v, so it has to be chosen before v is dropped.
	var localSource source
	removal := t.retainedVersions.next(tombstone, &localSource)
	t.retained.Drop(v)

	publisher := held.OperatorPublisher
	if !t.has(rules.MQTTSuccessorsFollow) {
		publisher = ForeignPublisher // the log entries of older releases have to replay as they did then
	}
	stored := t.store(tombstone, publisher)
	t.retained.Put(v.Subject, stored.Seq, stored.QoS, stored.Expires, removal)
	for _, q := range slices.Concat(set.hubs, set.leafNodes) {
		_, mayRetain := q.farEnd.Permissions.Permit(tombstone.Subject, &set.scratchSubject)
		if mayRetain && q.session.Connected() {
			// As a resent message, the tombstone is not stored by streams at the far end.
			q.enqueueResent(stored.Seq, Origin(removal.Origin))
		}
	}
	t.held.Release(stored.Seq) // stored messages count their references, and t.retained and the queues have their own
}
