package snap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"weir/disk/msgstore"
	"weir/disk/snapshot"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// sending is a snapshot that another server is fetching.
type sending struct {
	group ident.Group
	to    ident.Server
	// member is the replica that Raft offered the snapshot to; 0: it did not.
	member uint64
	pin    event.PinID
	// pinning says that a Pin is under way, saving that a checkpoint has to be made first.
	pinning, saving bool
	until           int64
	comparison      comparison
	poll            poll
	// erased says that a message of the group has been erased meanwhile.
	erased bool
	// asked are the requested pieces not yet sent. The next one is read no earlier than freeAt.
	asked  []read
	freeAt int64
}

// read is a piece that a receiver has asked for.
type read struct {
	to           ident.Server
	group        ident.Group
	pin          event.PinID
	part, offset uint64
	size         int
	question     []byte // if not nil, the piece is the answer to it
	verify       bool   // the block at the position offset is only verified
}

// Snapshots are rate-limited while clients publish: a snapshot byte costs about as much as a published one, and only publishers are
// waiting.
const (
	// busyBytesPerSecond bounds what one receiver gets while something was proposed within busyNanos.
	busyBytesPerSecond = 192 << 20
	busyNanos          = int64(20e6)
	// paceSlackNanos is the burst allowance of the rate limit.
	paceSlackNanos = int64(4e6)
	// askedMax bounds the pieces that a receiver may have asked for.
	askedMax = 4 * piecesMax
)

// Offer notes that Raft offers a snapshot to a member on another server.
func (t *Transfers) Offer(group ident.Group, to ident.Server, member uint64) {
	s := t.sendingTo(group, to)
	if s == nil {
		s = t.send(group, to)
	}
	s.member, s.until = member, t.step.Mono+IdleNanos
}

// Busy notes that clients publish.
func (t *Transfers) Busy() { t.busyUntil = t.step.Mono + busyNanos }

// Erased notes that a message of a group is overwritten in its block.
func (t *Transfers) Erased(group ident.Group) {
	for _, s := range t.sendings {
		if s.group == group {
			s.erased = true
		}
	}
}

// Saved notes that a checkpoint of a group has become durable.
func (t *Transfers) Saved(group ident.Group) {
	if r := t.receivingOf(group); r != nil && r.sealBy != 0 {
		t.begin(r)
	}
	for _, s := range t.sendings {
		if s.group == group && s.saving {
			s.saving = false
			t.pin(s)
		}
	}
}

// SaveFailed notes that a checkpoint of a group could not be made.
func (t *Transfers) SaveFailed(group ident.Group, err error) {
	for _, s := range slices.Clone(t.sendings) {
		if s.group == group && s.saving {
			t.refuse(s.to, group, err.Error())
			t.endSending(s, false)
		}
	}
}

// Wake sends the pieces that the rate limit delayed. Call it at the Deadline.
func (t *Transfers) Wake() {
	t.piecesAt = 0
	for _, s := range t.sendings {
		t.readRequested(s)
	}
}

func (t *Transfers) send(group ident.Group, to ident.Server) *sending {
	s := &sending{group: group, to: to}
	t.sendings = append(t.sendings, s)
	return s
}

func (t *Transfers) sendingTo(group ident.Group, to ident.Server) *sending {
	for _, s := range t.sendings {
		if s.group == group && s.to == to {
			return s
		}
	}
	return nil
}

// get answers a request of a receiver.
func (t *Transfers) get(from ident.Server, group ident.Group, f *peerwire.Frame) {
	s := t.sendingTo(group, from)
	if s == nil {
		if !t.env.Leads(group) {
			t.refuse(from, group, "the server does not lead the group")
			return
		}
		s = t.send(group, from)
	}
	s.until = t.step.Mono + IdleNanos
	if string(f.Topic) == string(textManifest) {
		if !t.refusedAsStopped(s) {
			t.manifest(s)
		}
		return
	}
	size, n := binary.Uvarint(f.Payload)
	switch {
	case s.pin == 0 || uint64(s.pin) != f.Token:
		t.refuse(from, group, "the snapshot is no longer there")
	case len(s.asked) >= askedMax:
		t.refuse(from, group, "too many pieces requested")
	case string(f.Topic) == string(textCompare) && len(f.Payload) > 0:
		s.asked = append(s.asked, read{to: from, group: group, pin: s.pin, question: slices.Clone(f.Payload)})
		t.readRequested(s)
	case string(f.Topic) == string(textVerify):
		s.asked = append(s.asked, read{to: from, group: group, pin: s.pin, offset: f.Snapshot.Offset, verify: true})
		t.readRequested(s)
	case string(f.Topic) == string(textMajority):
		t.beginPoll(s)
	case n <= 0 || size == 0 || size > event.PieceBytesMax:
		t.refuse(from, group, "invalid piece size")
	default:
		s.asked = append(s.asked, read{to: from, group: group, pin: s.pin, part: f.Snapshot.Part, offset: f.Snapshot.Offset, size: int(size)})
		t.readRequested(s)
	}
}

// refuse ends a transfer at the receiver.
func (t *Transfers) refuse(to ident.Server, group ident.Group, why string) {
	t.env.Send(to, &peerwire.Frame{Kind: peerwire.SnapEnd, Group: group, Reason: []byte(why)})
}

// refusedAsStopped ends a transfer, and returns true, if the replica has stopped since the transfer began.
func (t *Transfers) refusedAsStopped(s *sending) bool {
	if t.env.Replica(s.group).Broken() == nil {
		return false
	}
	t.refuse(s.to, s.group, "the replica has stopped")
	t.endSending(s, false)
	return true
}

// readRequested reads the requested pieces as far as the rate limit allows.
func (t *Transfers) readRequested(s *sending) {
	n, now := 0, t.step.Mono
	for ; n < len(s.asked) && s.freeAt <= now; n++ {
		r := s.asked[n]
		ticket := t.env.Submit(event.Op{
			Kind: event.ReadPart, Group: r.group,
			Snapshot: event.Snapshot{Pin: r.pin, Part: r.part, Offset: r.offset, Max: r.size, Question: r.question, Verify: r.verify},
		})
		t.reads[ticket] = r
		if now < t.busyUntil {
			s.freeAt = max(s.freeAt, now-paceSlackNanos) + int64(r.size)*1e9/busyBytesPerSecond
		}
	}
	s.asked = slices.Delete(s.asked, 0, n)
	if len(s.asked) > 0 && (t.piecesAt == 0 || s.freeAt < t.piecesAt) {
		t.piecesAt = s.freeAt
	}
}

// manifest pins a checkpoint for a receiver. It first has the state confirmed, and makes a current checkpoint, so that all later entries
// are still in memory.
func (t *Transfers) manifest(s *sending) {
	if s.pinning || s.saving || s.comparison.state == comparing {
		return
	}
	if s.member != 0 {
		t.env.Replica(s.group).SnapshotBegun(s.member)
	}
	if s.comparison.state == notCompared {
		t.beginComparison(s)
		return
	}

	if s.member == 0 {
		t.env.SealLongTail(s.group) // a snapshot that Raft has not offered is for a repair
	}
	if s.saving = t.env.Save(s.group); !s.saving {
		t.pin(s)
	}
}

func (t *Transfers) pin(s *sending) {
	t.unpin(s)
	s.pinning = true
	t.pins[t.env.Submit(event.Op{Kind: event.Pin, Group: s.group})] = s
}

func (t *Transfers) unpin(s *sending) {
	if s.pin != 0 {
		t.env.Submit(event.Op{Kind: event.Unpin, Group: s.group, Snapshot: event.Snapshot{Pin: s.pin}})
		s.pin, s.asked, s.poll = 0, nil, poll{}
	}
}

// pinned sends the manifest to the receiver.
func (t *Transfers) pinned(c *event.Completion) {
	s := t.pins[c.Ticket]
	delete(t.pins, c.Ticket)
	s.pinning = false
	over := !slices.Contains(t.sendings, s) // given up meanwhile, by either server
	if c.Err != nil {
		if !errors.Is(c.Err, event.ErrNoCheckpoint) && !errors.Is(c.Err, event.ErrPinned) {
			t.step.Log(event.Error, fmt.Sprintf("A snapshot of %s cannot be sent: %v", t.env.Name(s.group), c.Err))
			t.env.ReadFailed(s.group, c.Err)
		}
		if !over {
			t.refuse(s.to, s.group, c.Err.Error())
			t.endSending(s, false)
		}
		return
	}
	if s.pin = c.Pinned.Pin; over {
		t.unpin(s)
		return
	}
	t.env.Send(s.to, &peerwire.Frame{
		Kind: peerwire.SnapPart, Group: s.group, Token: uint64(s.pin), Topic: textManifest,
		Payload: snapshot.AppendManifest(nil, &c.Pinned.Manifest),
	})
}

// partRead sends a piece that was read.
func (t *Transfers) partRead(c *event.Completion) {
	r := t.reads[c.Ticket]
	delete(t.reads, c.Ticket)
	if r.verify {
		t.verified(r, c.Err)
		return
	}
	if c.Err != nil {
		t.env.ReadFailed(r.group, c.Err)
	}
	// The receiver verifies each block, and may have what is missing from it.
	if partial := len(c.Data) > 0 && errors.Is(c.Err, msgstore.ErrCorrupt); c.Err != nil && !partial {
		t.env.Send(r.to, &peerwire.Frame{Kind: peerwire.SnapEnd, Group: r.group, Token: uint64(r.pin), Reason: []byte(c.Err.Error())})
		return
	}

	topic := textPart
	if r.question != nil {
		topic = textCompare
	}
	t.env.Send(r.to, &peerwire.Frame{
		Kind: peerwire.SnapPart, Group: r.group, Token: uint64(r.pin),
		Snapshot: peerwire.SnapshotRange{Part: r.part, Offset: r.offset}, Topic: topic, Payload: c.Data,
	})
}

// ended handles the receiver's final frame.
func (t *Transfers) ended(s *sending, p *peers.Peer, f *peerwire.Frame) {
	t.endSending(s, f.OK)
	switch name := t.env.Name(s.group); {
	case string(f.Reason) == string(textDamaged):
		// An erasure between two pieces leaves the receiver with half of a message, which looks like damage. The verification tells.
		if !s.erased {
			t.step.Log(event.Warn, fmt.Sprintf("Server %q finds the snapshot of %s damaged; verifying the local copy", p.Hello.Name, name))
		}
		t.env.Refused(s.group, Damaged)
	case string(f.Reason) == string(textUnusable) && t.env.Leads(s.group):
		t.step.Log(event.Error, fmt.Sprintf("Server %q can not restore the state of %s from here", p.Hello.Name, name))
		t.env.Refused(s.group, Unusable)
	}
}

// endSending ends a transfer and reports its outcome to Raft.
func (t *Transfers) endSending(s *sending, ok bool) {
	t.unpin(s)
	t.sendings = slices.DeleteFunc(t.sendings, func(o *sending) bool { return o == s })
	if r := t.env.Replica(s.group); r != nil && s.member != 0 {
		r.SnapshotDone(s.member, ok)
	}
}
