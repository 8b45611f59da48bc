package leafqueue

import (
	"slices"

	"weir/model/marks"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/imports"
)

// This file delays the acknowledgements on a leaf connection until importing accounts have the messages too.
//
// The system at the far end deletes a message from its queue when we acknowledge it. Usually we do that as soon as the
// link's own account has committed the message. But another account may import the subject, and its MQTT sessions are
// in a separate Raft group, which gets the message a moment later. Suppose that FLEET has the link, and that ANALYTICS
// imports from FLEET:
//
//  1. Message 7 arrives, and FLEET's session table commits it.
//  2. The server hands the message to ANALYTICS.
//  3. ANALYTICS's session table commits it.
//
// If we acknowledged after step 1 and crashed before step 3, ANALYTICS would never get the message. So the ack waits
// for step 3. One account must not be able to stop the link of another, however, so the ack waits for two seconds at
// most (imports.Fence). The price is that ANALYTICS can miss a message if it cannot commit for longer, and this server
// then crashes.

// pendingAcks holds the acks of a receiver, the incoming half of a leaf connection, until the importers have their
// messages. Without importers, an ack leaves at once.
type pendingAcks struct {
	// importers are the accounts that have been given messages since the last ack was added, each once.
	importers []*Account
	// waiting are the acks that are not sent yet, oldest first.
	waiting []pendingAck
}

// pendingAck is an acknowledgement that has not been sent yet.
type pendingAck struct {
	// through is the position, in the far end's queue, of the last message that the ack covers.
	through marks.Position
	// forbiddenCount is how many messages since the previous ack the far end has to count as dropped, because the
	// link's permissions have denied them.
	forbiddenCount uint64
	// fences has one element for each importer that has been given any of the messages.
	fences []importFence
}

// importFence stands for the messages that an importing account had been given when an ack was added. The fence is
// pending until the account has committed those messages, or the two seconds are over.
type importFence struct {
	importer *Account
	fence    imports.Fence
}

// awaitImporter makes the next ack wait for an account that has just been given a message.
func (p *pendingAcks) awaitImporter(a *Account) {
	if !slices.Contains(p.importers, a) {
		p.importers = append(p.importers, a)
	}
}

// add appends the ack for messages that the link's own session table and all streams have committed.
func (p *pendingAcks) add(through marks.Position, forbidden uint64) {
	ack := pendingAck{through: through, forbiddenCount: forbidden}
	for _, a := range p.importers {
		ack.fences = append(ack.fences, importFence{importer: a, fence: a.imports.NewFence()})
	}
	p.importers, p.waiting = p.importers[:0], append(p.waiting, ack)
}

// sendDue sends the acks that need not wait any longer. This is the only place that sends an ack, after which the far
// end deletes the messages. While acks wait, receiver.flush calls sendDue periodically, which notices an expired fence.
func (p *pendingAcks) sendDue(l *link) {
	sent := 0
	for _, ack := range p.waiting {
		if importer := ack.firstPendingImporter(); importer != nil {
			importer.wakeWhenUnblocked(l) // sendDue runs again when that account has committed something
			break
		}
		l.send(&crossing.Frame{Kind: crossing.AckFrame, AckedThrough: ack.through, ForbiddenCount: ack.forbiddenCount})
		sent++
	}
	p.waiting = slices.Delete(p.waiting, 0, sent)
}

// firstPendingImporter returns an account for which the ack still has to wait, or nil.
func (ack *pendingAck) firstPendingImporter() *Account {
	for i := range ack.fences {
		if f := &ack.fences[i]; f.fence.IsPending() {
			return f.importer
		}
	}
	return nil
}
