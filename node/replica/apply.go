package replica

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/model/effect"
	"weir/spec/assert"
)

// All replicas must reach the same state, so each applies the committed entries to its state machine in the order of the log, and applies
// nothing else (Raft thesis, section 3.5). The machine does no I/O. It returns effects, such as "store this message" or the result of a
// command, which the Sink carries out. A PubAck is sent for such a result, so no client is acknowledged before its entry is committed.
//
// Only the replica that proposed an entry knows who waits for the results. So applyNext looks for the Batch from which the entry was made,
// and passes it to the Sink together with the effects.

// applier owns the state machine and the committed entries that it has yet to apply. Entries stay in the queue only if
// Config.Postpones asks for that.
type applier struct {
	machine   Machine
	term      uint64 // of the machine's last entry, which the log may no longer have
	raftIndex uint64 // applied index as reported to Raft; below the machine's while a snapshot is installed

	queue  []committed // oldest first
	next   int         // position of the next entry in queue[0]
	urgent bool        // nothing is postponed
}

// committed is a run of committed entries, with the messages that tell Raft once they are applied.
type committed struct {
	entries   []*pb.Entry
	responses []*pb.Message
}

func (a *applier) index() uint64 { return a.machine.Applied() }

func (a *applier) mark() checkpoint.Mark { return checkpoint.Mark{Index: a.index(), Term: a.term} }

func (a *applier) enqueue(run committed) {
	first := run.entries[0].GetIndex()
	assert.True(len(a.queue) > 0 || first == a.raftIndex+1, "Raft hands out committed entries without gaps", first, a.raftIndex)
	a.queue = append(a.queue, run)
}

// dequeue removes the oldest run, all of whose entries are applied.
func (a *applier) dequeue() {
	run := shift(&a.queue)
	a.next = 0
	a.raftIndex = run.entries[len(run.entries)-1].GetIndex()
}

// commands returns the encoded commands of an entry. A membership change has none, and reaches the state machine as an empty entry.
func commands(e *pb.Entry) []byte {
	if e.GetType() == pb.EntryNormal {
		return e.GetData()
	}
	assert.True(e.GetType() == pb.EntryConfChangeV2, "entries are commands or membership changes", uint64(e.GetType()))
	return nil
}

// execute applies e to the machine, and fills effects. It turns a panic into a Fault, because the process serves other groups too.
func (a *applier) execute(e *pb.Entry, effects *effect.List, panicked func(*Fault)) (fault *Fault) {
	data := commands(e)
	defer func() {
		if cause := recover(); cause != nil {
			fault = &Fault{Index: e.GetIndex(), Command: a.machine.Applying(), Cause: cause}
			if panicked != nil {
				panicked(fault)
			}
		}
	}()

	effects.Reset()
	a.term = e.GetTerm()
	a.machine.Apply(e.GetIndex(), data, effects)
	return nil
}

// takeEffects lends out a list for the effects of one entry. All replicas use the same list, which therefore stays in the processor's cache.
// A Sink may apply entries of another group while it has the list, and those get a second one.
func (l *Load) takeEffects() *effect.List {
	if effects := l.effects.Take(); effects != nil {
		return effects
	}
	return new(effect.List)
}

// releasedBytesMin is the size from which an applied entry is worth the time that it takes to clear its effects.
const releasedBytesMin = 16 << 10

// releaseEffects takes the list back after the effects of e have been delivered. They point into e, and would keep it in memory.
func (l *Load) releaseEffects(effects *effect.List, e *pb.Entry) {
	if len(e.GetData()) >= releasedBytesMin {
		clear(effects.Effects)
	}
	l.effects.Put(effects)
}

// Fault is the error of a replica whose state machine panicked. A command may be half applied, so the state cannot be trusted. The
// log is intact.
type Fault struct {
	// Index and Command identify the entry and the command that were being applied.
	Index   uint64
	Command string
	// Cause is the value of the panic.
	Cause any
}

// Error implements error.
func (f *Fault) Error() string {
	return fmt.Sprintf("entry %d of its log cannot be applied, because of a defect (%s: %v)", f.Index, f.Command, f.Cause)
}

// Behind reports whether committed entries have been postponed.
func (r *Replica) Behind() bool { return len(r.applier.queue) > 0 && r.broken == nil }

// CatchUp applies all postponed entries.
func (r *Replica) CatchUp(sink Sink) {
	r.applier.urgent = true
	r.Advance(sink)
	r.applier.urgent = false
}

// apply applies committed entries in order, until none is left or one is postponed.
func (r *Replica) apply(sink Sink) {
	a := &r.applier
	for r.Behind() {
		run := a.queue[0]
		for ; a.next < len(run.entries); a.next++ {
			e := run.entries[a.next]
			if r.BeforeApply != nil && !r.BeforeApply() {
				r.BeforeApply = nil
			}
			if r.postpones(e) {
				return
			}
			r.applyNext(e, sink)
			if r.broken != nil {
				return
			}
		}

		a.dequeue()
		r.compactLog()
		r.respond(run.responses, sink)
	}
}

// postpones reports whether e must wait for a later step. The owner asks for that so that one group cannot hold up the whole server.
func (r *Replica) postpones(e *pb.Entry) (waits bool) {
	mayPostpone := r.config.Postpones != nil && r.started && !r.applier.urgent
	if !mayPostpone || e.GetIndex() <= r.applier.index() {
		return false
	}

	r.Guard(func() { waits = r.config.Postpones(commands(e)) })
	return waits || r.broken != nil
}

// Guard runs work on the state machine between two entries. A panic stops the replica, as it does while an entry is applied.
func (r *Replica) Guard(work func()) {
	defer func() {
		if cause := recover(); cause != nil {
			fault := &Fault{Index: r.applier.index() + 1, Command: "work before the entry", Cause: cause}
			if r.config.Panicked != nil {
				r.config.Panicked(fault)
			}
			r.Fail(fault)
		}
	}()
	work()
}

// applyNext applies one entry and delivers its effects.
func (r *Replica) applyNext(e *pb.Entry, sink Sink) {
	applied := r.applier.index()
	assert.True(e.GetIndex() <= applied+1, "entries are applied one after the other", e.GetIndex(), applied)

	// If the state machine was loaded from a snapshot, Raft may still hand out entries that the snapshot covers. Such an entry must not be
	// executed a second time.
	inSnapshot := e.GetIndex() <= applied
	var effects *effect.List
	if !inSnapshot {
		effects = r.config.Load.takeEffects()
		if fault := r.applier.execute(e, effects, r.config.Panicked); fault != nil {
			r.Fail(fault)
			return
		}
		r.Checkpoints.noteApplied(e)
	}

	// A new leader has every committed entry in its log (section 3.6.1), ahead of the entries of its own term. So once it has applied one
	// of its own, its state machine includes everything that any earlier leader has acknowledged, and it may serve clients (section 6.4).
	ownTerm := r.leader && e.GetTerm() == r.term
	r.serving = r.serving || ownTerm

	// This replica may have proposed the entry in a term that has ended, or in the term that it leads now. Otherwise there is no batch.
	batch := r.Proposals.resolveLate(e, func(b *Batch) { sink.ProposalDropped(r, b) })
	if batch == nil && ownTerm {
		batch = r.Proposals.resolve(e)
	}

	r.members.noteApplied(e.GetIndex())
	if e.GetType() != pb.EntryNormal {
		r.applyChange(e, sink)
	}

	switch {
	case !inSnapshot:
		sink.Applied(r, batch, effects)
		r.config.Load.releaseEffects(effects, e)
	case batch != nil:
		batch.abandon() // a snapshot has no results
	}
	if batch != nil {
		r.Proposals.recycle(batch)
	}

	// Reads may have been waiting for this entry.
	r.Reads.answerReady()
}
