package subs

import (
	"bytes"
	"slices"
)

// A client whose messages are expensive to route is simply not read for a while. That is no option for the messages of the server itself
// and of other servers. Once they have used up a slice of the step, further ones wait in the table's backlog, in order.

const (
	// BacklogBytesMax bounds the memory of a backlog. Messages beyond it are dropped.
	BacklogBytesMax = 128 << 20
	// A backlog is crowded from crowdedBytes until it falls below a quarter of that.
	crowdedBytes = 4 << 20
	// keptBytes is the memory that a waiting message needs beside its content.
	keptBytes = 512
	// ordinaryWork is the part of a message's work that does not count, so that bursts with few receivers are never copied.
	ordinaryWork = 16
	// slowedMax bounds the interests that are announced as slow because of the backlog.
	slowedMax = 4096
)

// Pacer is the owner of a table whose messages may wait.
type Pacer interface {
	// Step returns a number that changes with each step.
	Step() uint64
	// Backlogged reports that a message has begun to wait. Drain must be called in later steps until it returns false.
	Backlogged()
	// Overflowed reports the first message that a backlog drops.
	Overflowed()
}

// backlog holds the messages that wait, and what the others have cost.
type backlog struct {
	pacer       Pacer // nil if nothing may wait
	step, spent uint64
	waiting     []*Fanout
	bytes       int
	// crowded is set while the senders should hold back, overflowed from the first drop until then.
	crowded, overflowed bool
	// slowed are the local interests that are announced as slow while the backlog is crowded.
	slowed []originKey
}

// Pace lets Send and RouteLocal put messages off.
func (t *Table) Pace(p Pacer) { t.backlog.pacer = p }

// Crowded reports whether so many messages wait that their senders should hold back.
func (t *Table) Crowded() bool { return t.backlog.crowded }

// Send is Route for a message of the server itself. A message that has to wait counts as taken once if it has any receiver.
func (t *Table) Send(to []byte, m *Message) int {
	if t.tooDeep() {
		return 0
	}
	before, taken := t.work, 0
	if result := t.lookupNow(to); result != nil {
		var rest *Fanout
		if taken, rest = t.handInParts(result, to, m); rest != nil && t.postpone(rest, 0) {
			taken = max(taken, 1)
		}
	} else if t.HasInterest(to) && t.postpone(t.keep(to, m), 0) {
		taken = 1
	}
	t.backlog.charge(t.work - before)
	return taken
}

// lookupNow returns the matches of a message that can be handed out at once, and otherwise nil.
func (t *Table) lookupNow(to []byte) *Result {
	switch b := &t.backlog; {
	case b.pacer == nil:
		return t.Match(to)
	case len(b.waiting) > 0, b.spent > FanoutMax && b.step == b.pacer.Step():
		return nil
	}
	return t.lookup(to, GroupsMax)
}

// charge counts the work for one message against the step.
func (b *backlog) charge(work uint64) {
	if work <= ordinaryWork || b.pacer == nil {
		return
	}
	if step := b.pacer.Step(); step != b.step {
		b.step, b.spent = step, 0
	}
	b.spent += work - ordinaryWork
}

// postpone queues a message that holds extra bytes beside its content. It reports false if the message is dropped instead.
func (t *Table) postpone(f *Fanout, extra int) bool {
	b := &t.backlog
	f.bytes = f.size() + extra
	if b.bytes >= BacklogBytesMax {
		if !b.overflowed {
			b.overflowed = true
			b.pacer.Overflowed()
		}
		return false
	}
	b.waiting, b.bytes = append(b.waiting, f), b.bytes+f.bytes
	if b.crowded = b.crowded || b.bytes > crowdedBytes; len(b.waiting) == 1 {
		b.pacer.Backlogged()
	}
	return true
}

// size returns the memory of a waiting message, with its copies for other tables.
func (f *Fanout) size() int {
	m := &f.message
	size := keptBytes + len(m.To) + len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
	for _, rest := range f.rests {
		size += rest.size()
	}
	return size
}

// Drain hands out a slice of the backlog and reports whether messages still wait.
func (t *Table) Drain() (more bool) {
	b, before := &t.backlog, t.work
	for len(b.waiting) > 0 && t.work-before < FanoutMax {
		// The message stays at the head meanwhile, so that what its receivers send queues up behind it.
		f := b.waiting[0]
		if t.work += ordinaryWork; f.resume() {
			break
		}
		b.waiting[0] = nil
		b.waiting, b.bytes = b.waiting[1:], b.bytes-f.bytes
	}
	if b.crowded && b.bytes < crowdedBytes/4 {
		for _, key := range b.slowed {
			t.mesh.setCrowded(key, false)
		}
		b.crowded, b.overflowed, b.slowed = false, false, nil
	}
	return len(b.waiting) > 0
}

// resume hands out a message that has waited, or a slice of it, and reports whether there is more.
func (f *Fanout) resume() (more bool) {
	if f.matched {
		return f.Continue()
	}
	t, m := f.table, &f.message
	t.depth = f.depth
	switch result := t.lookup(m.To, GroupsMax); {
	case result == nil:
		f.match()
		more = true
	case f.arrival != nil:
		t.handLocal(result, &f.arrival.Outgoing)
	default:
		base := m.allowRests(t)
		t.hand(result, m.To, m)
		f.matched, f.rests = true, t.rests.take(base)
		more = len(f.rests) > 0
	}
	t.depth = 0
	return more
}

// arrival is the part of a waiting message from another server that says whom it is for.
type arrival struct {
	Outgoing
	named map[string]bool // the Queues; nil until needed
}

// postponeLocal queues a message from another server.
func (t *Table) postponeLocal(in *Outgoing) {
	const sliceBytes = 24
	f, extra := t.keep(in.To, in.Message), 0
	f.arrival = &arrival{Outgoing: Outgoing{To: f.message.To, Plain: in.Plain, Queues: slices.Clone(in.Queues), Message: &f.message}}
	for i, queue := range in.Queues {
		f.arrival.Queues[i], extra = bytes.Clone(queue), extra+sliceBytes+len(queue)
	}
	t.postpone(f, extra)
	if !t.backlog.crowded {
		return
	}
	// The other servers slow down the publishers and consumers that send to a slow interest.
	for _, s := range t.matchSome(in.To, quickMax) {
		key := originKey{interestKey{s.Pattern, s.Queue}, s.Origin}
		if b := &t.backlog; len(b.slowed) < slowedMax && t.mesh.setCrowded(key, true) {
			b.slowed = append(b.slowed, key)
		}
	}
}

// reaches reports whether the message is for a subscription or its queue group, as handLocal decides it.
func (a *arrival) reaches(s *Sub) bool {
	if a.named == nil {
		a.named = make(map[string]bool, len(a.Queues))
		for _, queue := range a.Queues {
			a.named[string(queue)] = true
		}
	}
	if s.Queue != "" {
		return s.remote == nil && a.named[s.Queue]
	}
	return s.remote == nil && (a.Plain && !s.Home || s.Upstream && a.named[HubGroup])
}

// setCrowded announces whether messages for a local interest meet a crowded backlog. It reports whether that is a change.
func (m *mesh) setCrowded(key originKey, crowded bool) bool {
	at, known := m.at[key]
	if !known || m.local[at].crowded == crowded {
		return false
	}
	l := &m.local[at]
	before := l.shown()
	l.crowded = crowded
	if m.shown = l.shown(); m.shown != before {
		m.Announce(&m.shown)
	}
	return true
}
