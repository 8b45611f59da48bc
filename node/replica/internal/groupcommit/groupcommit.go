// Package groupcommit decides when a leader proposes its open batch, and when it holds the batch back so that more commands share
// one sync. It affects latency and throughput only, never durability. A lone publisher is never delayed.
//
// There is one policy for a group with a single voter (local.go) and one for several voters (replicated.go). All times are
// monotonic nanoseconds.
package groupcommit

import (
	"slices"

	"weir/node/event"
	"weir/spec/ident"
)

// Disk tracks the progress and the latency of the write-ahead log. All groups of a server share one.
type Disk struct {
	begun     event.Ticket // newest append that the disk is assumed to have started
	syncNanos int64        // moving average of the duration of an append
	syncedAt  int64        // when the last append completed
}

// NoteSync records that an append submitted at began completed now, and that the disk continues with all appends up to next.
func (d *Disk) NoteSync(began, now int64, next event.Ticket) {
	d.syncNanos += (now - began - d.syncNanos) / 8
	d.syncedAt = now
	d.NoteBegun(next)
}

// NoteBegun records that the disk has started all appends up to newest.
func (d *Disk) NoteBegun(newest event.Ticket) { d.begun = max(d.begun, newest) }

// SyncNanos returns the average duration of an append.
func (d *Disk) SyncNanos() int64 { return d.syncNanos }

// publishersMax bounds the publishers that are tracked for one batch. A batch with that many is not held back.
const publishersMax = 128

// Publishers is the set of local clients that have a message in a batch.
type Publishers []ident.Conn

// Add adds a client, unless the set is full or the id is 0.
func (p *Publishers) Add(id ident.Conn) {
	if id != 0 && len(*p) < publishersMax && !slices.Contains(*p, id) {
		*p = append(*p, id)
	}
}

// remove removes a client and reports whether it was in the set.
func (p *Publishers) remove(id ident.Conn) bool {
	i, last := slices.Index(*p, id), len(*p)-1
	if i >= 0 {
		(*p)[i] = (*p)[last]
		*p = (*p)[:last]
	}
	return i >= 0
}

// Backlog describes the unfinished work of a leader.
type Backlog struct {
	// Large is set if enough bytes are waiting to justify an append of their own.
	Large bool
	// Messages is set if the open batch holds a published message.
	Messages bool
	// Commands and Publishers count the messages, confirmed acks and pull requests of the open batch, and the local clients that sent them.
	Commands, Publishers int
	// Uncommitted is set if an earlier batch is proposed and not yet applied.
	Uncommitted bool
	// Appending is the ticket of the group's newest append that is not yet durable, or 0.
	Appending event.Ticket
	// Volatile is set if the group's log is not written to disk.
	Volatile bool
}

// Delay holds the group commit state of one leader.
type Delay struct {
	disk       *Disk
	deadline   int64
	wasteUntil int64 // when the waits that timed out are paid off; see wasteDivisor

	// With a single voter:
	awaited    Publishers // acknowledged by the last append, and have not published since
	overdue    Publishers // the same for earlier appends
	appends    int        // that have been synced
	returned   int64      // publishers that have returned since the last call of sampleReturns
	returnedAt int64      // when the last of them returned, or else when they were acknowledged
	gapNanos   int64      // moving average of the time between two returning publishers

	// With several voters:
	proposedAt int64  // time of the newest proposal
	syncedBy   int64  // when it is expected to be synced
	counts     [2]int // number of commands in the two newest proposals
	overlap    int    // commands that arrived before the newest proposal was committed
	mergingAt  int64  // when awaitsAll began to wait, or 0
}

// NewDelay returns the commit delay of a group that writes to disk.
func NewDelay(disk *Disk) Delay { return Delay{disk: disk} }

// Deadline returns when a batch that was held back must be proposed even if nothing else happens, or 0.
func (p *Delay) Deadline() int64 { return p.deadline }

// Begun reports whether the disk has started an append. The ticket 0 stands for no append.
func (p *Delay) Begun(ticket event.Ticket) bool { return ticket != 0 && ticket <= p.disk.begun }

// Proposed records that the leader has proposed the given number of commands, counted as in Backlog.
func (p *Delay) Proposed(commands int, now int64) {
	p.proposedAt, p.deadline, p.overlap, p.mergingAt = now, 0, 0, 0
	p.syncedBy = now + min(p.disk.syncNanos, slowSyncNanos)
	p.counts[0], p.counts[1] = commands, p.counts[0]
}
