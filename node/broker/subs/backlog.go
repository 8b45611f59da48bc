package subs

import (
	"bytes"
	"slices"

	"weir/node/internal/limits"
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

// BacklogOwner is the owner of a table whose messages may wait.
type BacklogOwner interface {
	// Step returns a number that changes with each step.
	Step() uint64
	// Backlogged reports that a message has begun to wait. Drain must be called in later steps until it returns false.
	Backlogged()
	// Reached reports that a limit drops a message or holds back its sender.
	Reached(limits.Limit)
}

// backlog holds the messages that wait, and what the others have cost.
type backlog struct {
	owner       BacklogOwner // nil if nothing may wait
	step, spent uint64
	waiting     []*Fanout
	bytes       int
	// crowded is set while the senders should hold back.
	crowded bool
	// slowed are the local interests that are announced as slow while the backlog is crowded.
	slowed []originKey
}

// EnableBacklog lets Send and RouteLocal put messages off.
func (r *router) EnableBacklog(owner BacklogOwner) { r.backlog.owner = owner }

// Crowded reports whether so many messages wait that their senders should hold back.
func (r *router) Crowded() bool { return r.backlog.crowded }

// Backlogged reports whether any message waits.
func (r *router) Backlogged() bool { return len(r.backlog.waiting) > 0 }

// AfterBacklog has Drain call done when the messages that wait now have been handed out. The table must be Backlogged.
func (r *router) AfterBacklog(done func()) {
	last := r.backlog.waiting[len(r.backlog.waiting)-1]
	last.then = append(last.then, done)
}

// Send is Route for a message of the server itself. A message that has to wait counts as taken once if it has any receiver.
func (r *router) Send(to []byte, m *Message) int {
	if r.tooDeep() {
		return 0
	}
	before, taken := r.Work(), 0
	if result := r.lookupNow(to); result != nil {
		var remainder *Fanout
		taken, remainder = r.deliverInParts(result, to, m)
		if remainder != nil && r.backlog.postpone(remainder, 0) {
			taken = max(taken, 1)
		}
	} else if r.index.HasInterest(to) && r.backlog.postpone(r.keep(to, m), 0) {
		taken = 1
	}
	if m.Relayed {
		r.announceIfCrowded(to)
	}
	r.backlog.charge(r.Work() - before)
	return taken
}

// lookupNow returns the matches of a message that can be handed out at once, and otherwise nil.
func (r *router) lookupNow(to []byte) *Result {
	switch b := &r.backlog; {
	case b.owner == nil:
		return r.index.Match(to)
	case len(b.waiting) > 0, b.spent > uint64(FanoutMax) && b.step == b.owner.Step():
		return nil
	}
	return r.index.lookup(to, GroupsMax)
}

// charge counts the work for one message against the step.
func (b *backlog) charge(work uint64) {
	if work <= ordinaryWork || b.owner == nil {
		return
	}
	if step := b.owner.Step(); step != b.step {
		b.step, b.spent = step, 0
	}
	b.spent += work - ordinaryWork
}

// postpone queues a message that holds extra bytes beside its content. It reports false if the message is dropped instead.
func (b *backlog) postpone(f *Fanout, extra int) bool {
	f.bytes = f.size() + extra
	if b.bytes >= BacklogBytesMax {
		b.owner.Reached(limits.AccountBacklogFull)
		return false
	}
	b.waiting = append(b.waiting, f)
	b.bytes += f.bytes
	if !b.crowded && b.bytes > crowdedBytes {
		b.crowded = true
		b.owner.Reached(limits.AccountBacklog)
	}
	if len(b.waiting) == 1 {
		b.owner.Backlogged()
	}
	return true
}

// size returns the memory of a waiting message, with its copies for other tables.
func (f *Fanout) size() int {
	m := &f.message
	size := keptBytes + len(m.To) + len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
	for _, remainder := range f.remainders {
		size += remainder.size()
	}
	return size
}

// Drain hands out a slice of the backlog and reports whether messages still wait.
func (r *router) Drain() (more bool) {
	b, before := &r.backlog, r.Work()
	for len(b.waiting) > 0 && r.Work()-before < uint64(FanoutMax) {
		// The message stays at the head meanwhile, so that what its receivers send queues up behind it.
		f := b.waiting[0]
		r.work += ordinaryWork
		if f.resume() {
			break
		}
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		b.bytes -= f.bytes
		for _, done := range f.then {
			done()
		}
	}
	if b.crowded && b.bytes < crowdedBytes/4 {
		for _, key := range b.slowed {
			r.cluster.setCrowded(key, false)
		}
		b.crowded = false
		b.slowed = nil
	}
	return len(b.waiting) > 0
}

// resume hands out a message that has waited, or a slice of it, and reports whether there is more.
func (f *Fanout) resume() (more bool) {
	if f.matched || f.waits > 0 {
		return f.Continue()
	}
	r, m := f.router, &f.message
	r.index.depth = f.depth
	switch result := r.index.lookup(m.To, GroupsMax); {
	case result == nil:
		// Listing the matches is a slice of its own, unless they are cached.
		cached := f.match()
		more = !cached || f.Continue()
	case f.arrival != nil:
		r.deliverLocal(result, &f.arrival.Outgoing)
	default:
		base := m.allowRemainders(r)
		r.deliver(result, m.To, m)
		f.matched = true
		f.remainders = r.remainders.take(base)
		more = len(f.remainders) > 0
	}
	r.index.depth = 0
	return more
}

// arrival is the part of a waiting message from another server that says whom it is for.
type arrival struct {
	Outgoing
	named map[string]bool // the Queues; nil until needed
}

// postponeLocal queues a message from another server.
func (r *router) postponeLocal(in *Outgoing) {
	const sliceBytes = 24
	f, extra := r.keep(in.To, in.Message), 0
	f.arrival = &arrival{Outgoing: Outgoing{To: f.message.To, Plain: in.Plain, Queues: slices.Clone(in.Queues), Message: &f.message}}
	f.arrival.Hops, f.arrival.Publisher = in.Hops, in.Publisher
	for i, queue := range in.Queues {
		f.arrival.Queues[i] = bytes.Clone(queue)
		extra += sliceBytes + len(queue)
	}
	r.backlog.postpone(f, extra)
	r.announceIfCrowded(in.To)
}

// announceIfCrowded tells the other servers that the subscriptions to a subject are slow, if the backlog is crowded. They then slow down the
// publishers and consumers that send to it.
func (r *router) announceIfCrowded(to []byte) {
	if !r.backlog.crowded {
		return
	}
	for _, s := range r.index.matchSome(to, quickMax) {
		key := s.key()
		if b := &r.backlog; len(b.slowed) < slowedMax && r.cluster.setCrowded(key, true) {
			b.slowed = append(b.slowed, key)
		}
	}
}

// reaches reports whether the message is for a subscription or its queue group, as deliverLocal decides it.
func (a *arrival) reaches(s *Sub) bool {
	if s.Queue != "" {
		return a.names(NameFor(a.Message, s.Queue))
	}
	return s.remote == nil && (a.Plain && !s.Home || s.Upstream && a.names(HubGroup))
}

// names reports whether the message is for a queue group.
func (a *arrival) names(group string) bool {
	if a.named == nil {
		a.named = make(map[string]bool, len(a.Queues))
		for _, queue := range a.Queues {
			a.named[string(queue)] = true
		}
	}
	return a.named[group]
}
