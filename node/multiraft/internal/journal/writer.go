package journal

import (
	"errors"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/replica"
)

// Owner is the holder of the replicas that write to the journal.
type Owner interface {
	replica.Sink
	// Dirty reports that the replica has commands or reads for its next Flush.
	Dirty(r *replica.Replica)
}

// Group describes the group of a Writer. The results may change between calls.
type Group interface {
	// Index returns the index of the group's messages, or nil for the catalog.
	Index() *msgstore.Index
	// Account returns the account that is charged for the group's syncs, if any, and whether accounts compete for syncs.
	Account() (a *SyncAccount, shared bool)
}

// Writer connects one replica to the journal. It implements replica.Journal, and notifies the replica when its writes are durable.
type Writer struct {
	journal    *Journal
	replica    *replica.Replica
	group      Group
	owner      Owner
	draftBytes int
	done       func(event.Ticket) // persisted, bound once to save an allocation per write

	compressing []compressing // oldest first
}

// NewWriter returns the Writer of a replica. draftBytes is the threshold of planPrewrite.
func (j *Journal) NewWriter(r *replica.Replica, group Group, owner Owner, draftBytes int) *Writer {
	w := &Writer{journal: j, replica: r, group: group, owner: owner, draftBytes: draftBytes}
	w.done = w.persisted
	return w
}

// Persist implements replica.Journal. All writes of one step share one ticket.
func (w *Writer) Persist(write wal.Write) event.Ticket {
	if account, shared := w.group.Account(); shared {
		w.journal.Share(account, &write)
	}
	if w.replica.Proposals.Async() {
		w.journal.background = true // and no draft, which must be durable before its entries are applied
		return w.journal.Persist(write, w.done)
	}
	w.journal.AddPrewritten(planPrewrite(w.replica, w.group.Index(), write.Entries, w.draftBytes))
	ticket := w.journal.Persist(write, w.done)
	w.beginCompressing(ticket, write.Entries)
	return ticket
}

func (w *Writer) persisted(ticket event.Ticket) {
	if errors.Is(w.replica.Broken(), replica.ErrRetired) {
		return // the group was deleted, or its replica replaced, during the sync
	}
	w.endCompressing(ticket)
	w.replica.Persisted(ticket, w.owner)
	if w.replica.Dirty() {
		w.owner.Dirty(w.replica)
	}
}
