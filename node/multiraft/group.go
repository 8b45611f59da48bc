package multiraft

import (
	"weir/disk/msgstore"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/multiraft/internal/clock"
	"weir/node/multiraft/internal/repair"
	"weir/node/replica"
	"weir/spec/ident"
)

// CatalogID is the Raft group of the catalog.
const CatalogID ident.Group = 1

// Group is one Raft group that this server knows: the catalog, or a stream with the index of its messages. A stream that
// other servers hold has no replica here.
type Group struct {
	// Only this package changes the exported fields.
	ID      ident.Group
	Replica *replica.Replica // nil when this server has none, or none yet
	// Entry is the stream's current catalog entry, Stream its state machine and Index the locations of its messages. All are nil for the
	// catalog.
	Entry  *meta.Stream
	Stream *stream.Machine
	Index  *msgstore.Index
	// Account is the stream's account; nil when it is not configured.
	Account *Account
	Health  *repair.Health // of its data on this server

	dirty    bool  // in proposals.dirty
	lazy     bool  // a timer is set for lazy proposals
	gatherAt int64 // monotonic time of the group commit timer; 0: none
	armed    int64 // monotonic time of the deadline timer; 0: none
	ticking  int   // about the number of Ticks that are proposed and not yet applied
	lastTick int64 // monotone time at which the last Tick was proposed

	cached       int          // bytes of Index in memory that saver.cached counts
	touched      bool         // in saver.touched: the index may have pending writes
	saving       bool         // a checkpoint is under way
	saveDue      bool         // in saver.due
	active       bool         // in saver.active
	lastActive   int64        // monotone time at which it last applied something
	saveFailed   error        // why the last checkpoint failed
	rewrite      event.Ticket // of the block rewrite in flight; 0: none
	rewriteDue   bool         // in saver.copies
	unwritten    int          // bytes of Index not yet submitted for writing
	keepDue      bool         // write them at the end of this step
	moved        bool         // the state needs a checkpoint even without new entries
	firstUnsaved int64        // saver.logBytes at the first entry that no checkpoint covers; 0: none

	use       groupUse // the storage that it uses
	serving   bool     // this server leads the group and has announced it
	captured  uint64   // the configuration version whose subjects are captured
	following uint64   // the configuration version that is proposed to the stream
	newest    clock.Floor

	kept        *event.Group // recovered state, retained while the account has no JetStream
	stoppedID   uint64       // Raft id of the stopped replica, valid while Health.Stopped
	opened      *bool        // lifecycle.opened, for the streams of a cluster
	ledSince    int64        // monotonic time at which this server became leader
	createdTick uint64       // tick of the group's creation, while this server campaigns as preferred leader; else 0
	orphaned    uint64       // 1 + the tick at which the leader's server disconnected; 0: it has a leader
	awake       bool         // in ticker.awake: Raft ticks drive it
	// LastSave is the time and the duration of the last checkpoint since the start, for monitoring.
	LastSave struct{ Wall, Nanos int64 }
}

// Durable reports whether the group's messages are on the disk.
func (g *Group) Durable() bool { return g.Replica != nil && !g.Replica.Volatile() }

// Offline reports whether the stream can not be used through this server: its replica here is stopped, and no other server has one.
func (g *Group) Offline() bool { return g.Health.Stopped() && len(g.Entry.Replicas) < 2 }

// Serving reports whether this server leads the group and has announced it.
func (g *Group) Serving() bool { return g.serving }

// SaveFailed returns the error of the last checkpoint, or nil.
func (g *Group) SaveFailed() error { return g.saveFailed }
