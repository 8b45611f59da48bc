package backup

import (
	"cmp"
	"fmt"
	"slices"

	"weir/node/event"
	"weir/node/internal/budget"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A client may ask for a stream long after the moment. The stream must not wait for that, so it is captured just before it applies the
// entry after its mark, and its blocks are pinned. A stream that stays idle is captured only when the client asks, and costs nothing.
//
// A capture keeps the messages that the stream has removed since. Writers matter more than a moment, so a mark is dropped before that
// takes too much room. The client then learns that the stream is no longer kept.

const (
	// diskRoomShare is the part of the disk's remaining room that captures may keep. If 90 MB were free and nothing else grows, they give
	// way at 30 MB, when 60 MB are left.
	diskRoomShare = 2
	// unlimitedMemoryBytes is what captures may keep on a server without a memory limit.
	unlimitedMemoryBytes = 1 << 30
)

// Logs is the part of the server that Moments use.
type Logs interface {
	// HoldProposals keeps the commands of the account's streams out of their logs until a monotonic time. 0 ends that.
	HoldProposals(account string, until int64)
	// Position describes the log of a group, and reports whether this server leads the group.
	Position(group ident.Group) (_ Position, leads bool)
	// BeforeApply has a group that is led here call f before each entry that it applies, until f returns false. It replaces an earlier f.
	BeforeApply(group ident.Group, f func() (again bool))
	// Locate sets the View, Current and RemovedBytes of a backup.
	Locate(order *Backup)
	// DiskRoom returns how many more bytes of messages the disk can take, or -1 if that is unknown.
	DiskRoom() int64
	// Submit is that of Env.
	Submit(op *event.Op, done func(*event.Completion))
}

// Position is how far the log of a leader has got. Applied <= Last.
type Position struct{ Term, Applied, Last uint64 }

// CaptureFunc describes a stream as it is now, without locating its messages. It returns nil if it cannot.
type CaptureFunc func(ident.Group) *Backup

// markState is how a mark keeps its stream. A mark only moves on to later states.
type markState uint8

const (
	// noted: the stream has applied no entry after the mark, so it needs no copy.
	noted markState = iota
	// capturedInMemory: the capture shares the messages of a stream that has no blocks on disk.
	capturedInMemory
	// capturedOnDisk: the capture's blocks are pinned, or the operation that pins them is under way.
	capturedOnDisk
	// dropped: the mark has left its moment.
	dropped
)

// mark is the place of one stream in a moment.
type mark struct {
	moment *moment
	group  ident.Group
	// term is that in which this server led the group at the hold, and index that of the last entry then.
	term, index uint64

	state markState
	order *Backup     // nil unless the stream is captured
	pin   event.PinID // 0 until the blocks are pinned
}

// mark adds a group to a moment, and reports false if another server leads it.
func (ms *Moments) mark(m *moment, group ident.Group) bool {
	at, leads := ms.logs.Position(group)
	if leads {
		m.marks[group] = &mark{moment: m, group: group, term: at.Term, index: at.Last}
		ms.logs.BeforeApply(group, func() bool { return ms.beforeApply(group) })
	}
	return leads
}

// beforeApply captures a stream that is about to move past a mark. It reports whether the stream has further marks to reach.
func (ms *Moments) beforeApply(group ident.Group) (again bool) {
	for _, m := range ms.open {
		k := m.marks[group]
		if k == nil || k.state != noted {
			continue
		}
		switch at, ok := ms.position(k); {
		case !ok:
			ms.drop(k)
		case at.Applied == k.index:
			ms.capture(k)
		default:
			again = true
		}
	}
	return again
}

// position returns that of a marked group, or false if this server has lost the lead since the mark.
func (ms *Moments) position(k *mark) (_ Position, ok bool) {
	at, leads := ms.logs.Position(k.group)
	ok = leads && at.Term == k.term
	assert.True(!ok || k.state != noted || at.Applied <= k.index, "a stream is captured before it passes its mark", at.Applied, k.index)
	return at, ok
}

// capture records a stream as it is now, and pins its blocks. It drops the mark if that fails.
func (ms *Moments) capture(k *mark) {
	if k.order = k.moment.capture(k.group); k.order == nil {
		ms.drop(k)
		return
	}

	ms.logs.Locate(k.order)
	blocks := k.order.View.Blocks()
	if len(blocks) == 0 {
		k.state = capturedInMemory
		return
	}

	k.state = capturedOnDisk
	ms.logs.Submit(&event.Op{Kind: event.Hold, Group: k.group, Save: event.Checkpoint{Blocks: blocks}}, func(c *event.Completion) {
		k.pin = c.Pinned.Pin
		if c.Err != nil || k.state == dropped {
			ms.drop(k)
		}
	})
}

// drop takes a mark out of its moment, and frees what it keeps. It may be called again.
func (ms *Moments) drop(k *mark) {
	delete(k.moment.marks, k.group)
	if k.pin != 0 {
		ms.logs.Submit(unpin(k.group, k.pin), nil)
	}
	k.state, k.order, k.pin = dropped, nil, 0
}

// Take passes a stream as it was at a moment to send, and reports false if the moment does not have it, or no longer. send must pin the
// blocks that it needs.
//
// The caller has just passed a read barrier of the group. If this server still leads in the term of the mark, then no other server led
// the group at the moment, so nothing was acknowledged that the marked log lacks.
func (ms *Moments) Take(account, id string, group ident.Group, send func(*Backup)) bool {
	m := ms.find(account, id)
	if m == nil || m.phase != released || m.marks[group] == nil {
		return false
	}
	k := m.marks[group]
	defer ms.drop(k)
	if _, ok := ms.position(k); !ok {
		return false
	}

	order := k.order
	if k.state == noted {
		// The stream may not even have reached its mark, as on a full disk. But after the barrier, it has all that was acknowledged.
		order = m.capture(group)
	}
	if order != nil {
		send(order)
	}
	return order != nil
}

// keeping is what one mark keeps on the disk or in memory.
type keeping struct {
	mark  *mark
	bytes int64
}

// reviewMarks drops the captures that no client can get any more, and those for which there is no room.
func (ms *Moments) reviewMarks() {
	var onDisk, inMemory []keeping
	for _, k := range ms.captured() {
		if _, ok := ms.position(k); !ok || !k.order.Current() {
			ms.drop(k)
			continue
		}
		removed, copied := int64(k.order.RemovedBytes()), int64(k.order.CapturedBytes)
		for _, shared := range k.order.SharedBytes {
			copied -= int64(shared())
		}
		if k.state == capturedOnDisk {
			onDisk, inMemory = append(onDisk, keeping{k, removed}), append(inMemory, keeping{k, copied})
		} else {
			inMemory = append(inMemory, keeping{k, removed + copied})
		}
	}

	if room := ms.logs.DiskRoom(); room >= 0 {
		ms.giveWay(onDisk, room/diskRoomShare, "disk space")
	}
	ms.giveWay(inMemory, cmp.Or(ms.step.Budget.Part(budget.Moments), unlimitedMemoryBytes), "memory")
}

// captured returns the marks that have a capture, by the age of their moments and then by group.
func (ms *Moments) captured() (marks []*mark) {
	for _, m := range ms.open {
		first := len(marks)
		for _, k := range m.marks { // order-free: sorted below
			if k.state != noted {
				marks = append(marks, k)
			}
		}
		slices.SortFunc(marks[first:], func(a, b *mark) int { return cmp.Compare(a.group, b.group) })
	}
	return marks
}

// giveWay drops the marks that keep the most, until the others keep no more than the allowed bytes of a resource.
func (ms *Moments) giveWay(all []keeping, allowed int64, resource string) {
	all = slices.DeleteFunc(all, func(kept keeping) bool { return kept.mark.state == dropped })
	var total int64
	for _, kept := range all {
		total += kept.bytes
	}
	if total <= allowed {
		return
	}

	slices.SortStableFunc(all, func(a, b keeping) int { return cmp.Compare(b.bytes, a.bytes) })
	for ; total > allowed; all = all[1:] {
		largest := all[0]
		ms.step.Log(event.Warn, fmt.Sprintf("Stream '%s > %s' is no longer kept as it was when a backup began, because that took %d KiB of %s. "+
			"The backup saves a later state, and tries again", largest.mark.order.Account, largest.mark.order.Stream, largest.bytes>>10, resource))
		total -= largest.bytes
		ms.drop(largest.mark)
	}
}
