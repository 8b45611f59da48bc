package leafqueue

import (
	"slices"

	"weir/model/marks"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/imports"
)

// The sessions of an importing account get a message from a link after the table of the link's own account has committed it (receiver.go).
// If the server failed before the importer's table had committed the message too, only the far end could bring it again. So the ack waits
// for the importers. An importer must not stop the link, so that wait is short (imports.Fence). doc.go defines the terms.

// pendingAcks holds the acks of a receiver until the importers have their messages. Without importers, an ack leaves at once.
type pendingAcks struct {
	// importers are the accounts that have been given messages since the last ack was added, each once.
	importers []*Account
	// waiting are the acks that are not sent yet, oldest first.
	waiting []pendingAck
}

// pendingAck has the fields of a frame Ack, and the imports that have to be committed before it is sent.
type pendingAck struct {
	through   marks.Position
	forbidden uint64
	awaited   []awaitedImports
}

// awaitedImports stands for the messages that an importer had been given when an ack was added.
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
	ack := pendingAck{through: through, forbidden: forbidden}
	for _, a := range p.importers {
		ack.awaited = append(ack.awaited, awaitedImports{importer: a, fence: a.imports.NewFence()})
	}
	p.importers, p.waiting = p.importers[:0], append(p.waiting, ack)
}

// sendDue sends the acks that need not wait any longer. This is the only place that sends an ack, after which the far end deletes the messages.
func (p *pendingAcks) sendDue(e *end) {
	sent := 0
	for _, ack := range p.waiting {
		if importer := ack.missingImporter(); importer != nil {
			importer.block(e)
			break
		}
		e.send(&crossing.Frame{Kind: crossing.Ack, Through: ack.through, Forbidden: ack.forbidden})
		sent++
	}
	p.waiting = slices.Delete(p.waiting, 0, sent)
}

// missingImporter returns an account for which the ack still has to wait, or nil.
func (ack *pendingAck) missingImporter() *Account {
	for i := range ack.awaited {
		if awaited := &ack.awaited[i]; awaited.fence.Holds() {
			return awaited.importer
		}
	}
	return nil
}
