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
// most.

// pendingAcks holds the acks of a receiver, the incoming half of a leaf connection, until the importers have their
// messages. Without importers, an ack leaves at once.
type pendingAcks struct {
	// importers are the accounts that have been given messages since the last ack was added, each once.
	importers []*Account
	// waiting are the acks that are not sent yet, oldest first.
	waiting []pendingAck
}

// pendingAck is an acknowledgement that has not been sent yet. It covers all messages through a position in the far
// end's queue, of which the link's permissions have kept out the number forbidden.
type pendingAck struct {
	through        marks.Position
	forbiddenCount uint64
	awaited        []awaitedImports
}

// awaitedImports stands for the messages that an importing account had been given when an ack was added. The fence
// holds until the account has committed them, or the two seconds are over.
type awaitedImports struct {
	importer *Account
	fence    imports.Fence
}

// awaitImporter makes the next ack wait for an account that has just been given a message.
func (p *pendingAcks) awaitImporter(a *Account) {
	if !slices.Contains(p.importers, a) {
		p.importers = append(p.importers, a)
	}
}

// add appends the ack for messages that all other destinations have committed.
func (p *pendingAcks) add(through marks.Position, forbidden uint64) {
	ack := pendingAck{through: through, forbiddenCount: forbidden}
	for _, a := range p.importers {
		ack.awaited = append(ack.awaited, awaitedImports{importer: a, fence: a.imports.NewFence()})
	}
	p.importers, p.waiting = p.importers[:0], append(p.waiting, ack)
}

// sendDue sends the acks that need not wait any longer. This is the only place that sends an ack, after which the far
// end deletes the messages.
func (p *pendingAcks) sendDue(l *link) {
	sent := 0
	for _, ack := range p.waiting {
		if importer := ack.missingImporter(); importer != nil {
			importer.block(l) // the link is flushed again when that account has committed something
			break
		}
		l.send(&crossing.Frame{Kind: crossing.AckFrame, AckedThrough: ack.through, ForbiddenCount: ack.forbiddenCount})
		sent++
	}
	p.waiting = slices.Delete(p.waiting, 0, sent)
}

// missingImporter returns an account for which the ack still has to wait, or nil.
func (ack *pendingAck) missingImporter() *Account {
	for i := range ack.awaited {
		if awaited := &ack.awaited[i]; awaited.fence.IsPending() {
			return awaited.importer
		}
	}
	return nil
}
