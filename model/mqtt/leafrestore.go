package mqtt

import (
	"slices"

	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// This file tells whether a Table, the replicated state of an account's MQTT sessions, has any data of its own.
//
// A site that has lost its disk may open its leaf connection (its link) before an operator has restored it. It then
// creates a new table, with a queue for its hub and copies of the hub's retained messages. That table must not stand in
// the way of the restore, because the link would bring all of it again.
//
// A retained message is the table's own (isOwnValue) if no link would bring it again. The table also records the
// removals of retained messages, so that it can pass them on to other systems.

// ServesOnlyLinks reports whether the table has no session of a client, and no retained message of its own. The record
// of a removal is not a message, and does not count.
func (t *Table) ServesOnlyLinks() bool {
	isOwnMessage := func(v *retained.Value) bool { return isOwnValue(v) && !v.Removal }
	return !t.HasClients() && !slices.ContainsFunc(t.retained.Slots(), isOwnMessage)
}

// IsReplaceableByRestore reports whether a restore may replace the table without losing anything.
func (t *Table) IsReplaceableByRestore() bool {
	if !t.has(rules.MQTTLeafQueues) || !t.leafQueues.hasLinkQueues() {
		return false // the table was not created for a link
	}
	if t.HasClients() {
		return false
	}
	// charged counts the bytes of a queue's messages, except for retained messages that are merely sent again.
	hasBacklog := func(q *leafQueue) bool { return q.session.charged() > 0 }
	if slices.ContainsFunc(t.leafQueues.all(), hasBacklog) {
		return false
	}
	// Here the record of a removal counts too, because the other systems may not have got it yet.
	return !slices.ContainsFunc(t.retained.Slots(), isOwnValue)
}
