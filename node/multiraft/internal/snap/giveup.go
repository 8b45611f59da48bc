package snap

import (
	"errors"
	"fmt"

	"weir/disk/snapshot"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// A replica that stands in the way of its own snapshot is replaced by an empty one. Raft needs none of its data, because it lacks committed
// entries anyway. But it has copies of live messages, and they may be the last intact ones. So it is given up only on three conditions:
//
//   - The snapshot then fits. If something else has filled the disk, the stream would lose a copy for nothing.
//   - The other replicas are a current majority. They prove that by committing an entry, with which the receiver cannot help them.
//   - The leader has just read all its own messages from the device.
//
// That reading can take minutes. So the receiver asks about the majority before, in order not to have the leader read in vain, and checks
// the first two conditions again afterwards.

// pollElections is for how many election timeouts the leader waits for an entry to be committed.
const pollElections = 2

// reservation keeps the room that a replica has given up for its successor. Without it, two streams that lack room would both count on
// the same free space. It ends when the successor has its snapshot, or stops fetching.
type reservation struct {
	group ident.Group
	until int64 // monotonic
}

func (v *reservation) excludes(group ident.Group, now int64) bool {
	return now < v.until && v.group != group
}

func (v *reservation) renew(group ident.Group, now int64) {
	if now < v.until && v.group == group {
		v.until = now + IdleNanos
	}
}

func (v *reservation) release(group ident.Group) {
	if v.group == group {
		*v = reservation{}
	}
}

// poll asks the leader whether the other replicas are a current majority.
func (t *Transfers) poll(r *receiving) {
	if r.relief.state == verified {
		r.relief.state = confirming
	} else {
		r.relief = relief{state: polling}
	}
	t.env.Send(r.from, &peerwire.Frame{Kind: peerwire.SnapGet, Group: r.group, Token: r.pin, Topic: textMajority})
}

// vouched continues after the leader's answer about its majority, or about one of its blocks.
func (t *Transfers) vouched(r *receiving, f *peerwire.Frame) {
	progress := &r.relief
	awaited := progress.state == polling || progress.state == confirming
	if string(f.Topic) == string(textVerify) {
		awaited = progress.state == verifying && f.Snapshot.Offset == progress.blocks
	}

	switch {
	case f.Token != r.pin || !awaited:
	case !f.OK:
		t.awaitRoom(r)
	case progress.state == confirming:
		t.giveUpReplica(r)
	case progress.state == verifying:
		progress.blocks++
		t.verifyNext(r)
	default:
		t.verifyNext(r)
	}
}

// verifyNext has the leader read its next block. After the last one, it measures the room again.
func (t *Transfers) verifyNext(r *receiving) {
	if r.relief.blocks == r.manifest.Blocks {
		r.relief.state = verified
		t.stage(r)
		return
	}
	r.relief.state = verifying
	t.env.Send(r.from, &peerwire.Frame{
		Kind: peerwire.SnapGet, Group: r.group, Token: r.pin, Topic: textVerify, Snapshot: peerwire.SnapshotRange{Offset: r.relief.blocks},
	})
}

// giveUpReplica asks for an empty replica. If that request is lost, a later fetch checks all conditions again.
func (t *Transfers) giveUpReplica(r *receiving) {
	stillNeeded := t.env.Replica(r.group).NeedsSnapshot(r.manifest.Index) && t.env.MayGiveUp(r.group)
	if stillNeeded && !t.reserved.excludes(r.group, t.step.Mono) {
		t.step.Log(event.Warn, fmt.Sprintf("The disk has no room for a snapshot of %s beside the outdated replica. The leader has verified "+
			"its messages and has a majority, so the replica is deleted and copied again", t.env.Name(r.group)))
		t.reserved = reservation{group: r.group, until: t.step.Mono + IdleNanos}
		t.env.GiveUp(r.group)
	}
	t.awaitRoom(r)
}

// poll is a leader's wait for an entry that was not committed when a receiver asked about the majority. The zero value is no wait.
type poll struct {
	term, index uint64
	until       int64 // monotonic
}

func (p *poll) open() bool { return p.index != 0 }

// beginPoll takes a receiver's question about the majority.
func (t *Transfers) beginPoll(s *sending) {
	own := t.env.Replica(s.group)
	s.poll = poll{term: own.Term(), index: own.Commit() + 1, until: t.step.Mono + pollElections*t.electionNanos}
	if !t.env.AwaitCommit(s.group) {
		t.endPoll(s, false)
	}
}

// advancePoll answers that question once the entry is committed or overdue.
func (t *Transfers) advancePoll(s *sending) {
	own := t.env.Replica(s.group)
	leads := t.env.Leads(s.group) && own.Term() == s.poll.term
	if committed := leads && own.Commit() >= s.poll.index; committed || !leads || t.step.Mono >= s.poll.until {
		t.endPoll(s, committed)
	}
}

func (t *Transfers) endPoll(s *sending, majority bool) {
	s.poll = poll{}
	t.env.Send(s.to, &peerwire.Frame{Kind: peerwire.SnapPart, Group: s.group, Token: uint64(s.pin), Topic: textMajority, OK: majority})
}

// verified tells a receiver whether a block is intact here.
func (t *Transfers) verified(r read, err error) {
	// A message that was erased after the pin looks like damage. A verification of the replica tells the two apart, and starts a repair.
	if errors.Is(err, snapshot.ErrCorrupt) && t.env.Replica(r.group) != nil {
		t.env.Refused(r.group, Damaged)
	}
	t.env.Send(r.to, &peerwire.Frame{
		Kind: peerwire.SnapPart, Group: r.group, Token: uint64(r.pin), Topic: textVerify, OK: err == nil,
		Snapshot: peerwire.SnapshotRange{Offset: r.offset},
	})
}
