package consumerset

import (
	"cmp"
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
)

const (
	// localBit is set in the IDs of local consumers, and in no others.
	localBit = 1 << 62

	// LocalSelectedMax bounds the messages that last_per_subject selects for a new local consumer, which is done in one step. The log
	// can hold its entries back while it selects more in slices, and Adopt then takes the selection over.
	LocalSelectedMax = 1 << 15

	// FailoverGap is added to the consumer sequence if it is not known how far the previous leader has delivered. It is far more than
	// that leader can have used, so that no client takes the next message for the one that it expects.
	FailoverGap = 1_000_000_000
)

// IsLocal reports whether an ID is that of a local consumer.
func IsLocal(id uint64) bool { return id&localBit != 0 }

// Locals are the consumers that a leader serves from its applied state, without the log. They follow the stream's messages, but have no
// part in its replicated state or its effects, and retain no messages.
//
// A replicated consumer of the same name is the record of a local one, from which the next leader continues. Clients do not see it.
type Locals struct {
	set *Set

	// byID and byName hold the same members, sorted by these keys.
	byID, byName []*member
	lastID       uint64
	// unrecorded is the number of members without a record.
	unrecorded int
	// listing are the members with an active Listing, sorted by ID, and copies has the removed messages that they have yet to send.
	listing []*member
	copies  copyTable

	// touched are the views with that flag.
	touched []*View
	// entry stands in for Set.entry, and has its effects in woken.
	entry consumer.Batch
	woken effect.List
}

// Suits reports whether a new consumer can be local: it is an ordered consumer or a stored reader, and is quick to position.
func (l *Locals) Suits(config *jsapi.ConsumerConfig) bool {
	s := l.set
	if !config.Ordered() && !config.IsStoredReader() {
		return false
	}
	if config.DeliverPolicy != jsapi.DeliverLastPerSubject || s.onePerSubject() || s.index.Subjects.Len() <= LocalSelectedMax {
		return true
	}

	v := s.Views.Acquire(config.Selection())
	defer s.Views.Release(v)
	return v.kind == oneSubject || v.Seqs().Len() <= LocalSelectedMax
}

// Create adds a consumer whose name is not in use, and returns its read-only state. now is in Unix nanoseconds.
func (l *Locals) Create(name string, config *jsapi.ConsumerConfig, now int64) *consumer.State {
	m := l.newMember(name, config)
	m.state = consumer.New(consumer.Params{ID: m.id, Name: name, Config: config, Options: l.set.options()}, m, now)
	l.insert(m)
	return m.state
}

// Adopt adds a consumer that continues from the replicated one of that name, and returns its read-only state.
func (l *Locals) Adopt(name string) *consumer.State {
	record := l.set.findName(name)
	config := record.state.Config()

	// A client that has got no message starts over by its deliver policy. With these policies it would miss what was stored meanwhile.
	cannotResume := config.StartsAtEnd() && record.state.Delivered().Consumer == 0
	var gap uint64
	if record.lag == lagPossible && !cannotResume {
		gap = FailoverGap
	}

	m := l.newMember(name, config)
	m.state, m.forked = record.state.Fork(m.id, m, gap), true
	l.insert(m)
	return m.state
}

func (l *Locals) newMember(name string, config *jsapi.ConsumerConfig) *member {
	l.lastID++
	return &member{set: l.set, id: localBit | l.lastID, name: name, view: l.set.Views.follow(config.Selection())}
}

func (l *Locals) insert(m *member) {
	at, found := searchName(l.byName, m.name)
	assert.True(!found, "name of a new local consumer is new", m.id)
	l.byName = slices.Insert(l.byName, at, m)
	l.byID = append(l.byID, m)

	m.view.locals = append(m.view.locals, m)
	if m.state.NumSelected() > 0 {
		m.view.selecting = append(m.view.selecting, m)
	}
	if l.set.findName(m.name) == nil {
		l.unrecorded++
	}
}

// Remove removes a consumer. Its record, if it has one, takes its place.
func (l *Locals) Remove(id uint64) {
	m := findID(l.byID, id)
	if m.listing != nil {
		m.listing.close()
	}
	at, _ := searchName(l.byName, m.name)
	l.byName = slices.Delete(l.byName, at, at+1)
	l.byID = without(l.byID, m)

	m.view.locals = without(m.view.locals, m)
	m.view.selecting = without(m.view.selecting, m)
	l.set.Views.Release(m.view)
	if l.set.findName(m.name) == nil {
		l.unrecorded--
	}
}

// countRecord notes that a replicated consumer has been added (1) or removed (-1).
func (l *Locals) countRecord(name string, by int) {
	if l.ByName(name) != nil {
		l.unrecorded -= by
	}
}

// Deliver does for a local consumer what the command does for others, and appends the effects to out. now is in Unix nanoseconds.
func (l *Locals) Deliver(id uint64, req consumer.Request, now int64, out *effect.List) {
	m := findID(l.byID, id)
	l.entry.Time, l.entry.Out = now, out
	m.state.Deliver(&l.entry, req)
	l.entry.Out = &l.woken

	if m.state.NumSelected() == 0 {
		m.view.selecting = without(m.view.selecting, m)
	}
}

// Position returns the command that records where a consumer is. Its client has seen skipped consumer sequences fewer. idle says that it
// has nothing left to deliver or to send.
func (l *Locals) Position(id, skipped uint64, idle bool, version rules.Version) command.SeekConsumerArgs {
	m := findID(l.byID, id)
	state := m.state

	// The record has the initial values already, and there may be millions of them.
	amidInitialValues := state.Config().DeliverPolicy == jsapi.DeliverLastPerSubject && state.NumSelected() > 0
	keepsSelection := m.forked && amidInitialValues && version.Has(rules.SeekKeepsSelection)
	at := consumer.Progress{Delivered: state.Delivered(), Next: state.Cursor()}
	if !keepsSelection {
		at = state.Capture().Progress()
	}
	at.Delivered.Consumer -= skipped
	if idle {
		at.Next = max(state.Cursor(), state.LastSeq()+1)
	}
	return command.SeekConsumerArgs{
		Name: state.Name(), Created: state.Created(), Idle: idle, KeepsSelection: keepsSelection, Progress: at.AppendBinary(nil),
	}
}

// Record reports whether the replicated consumer of that name is the record of a local one, here or on an earlier leader, and whether
// that may have delivered more than the record shows.
func (l *Locals) Record(name string) (isRecord, behind bool) {
	m := l.set.findName(name)
	if m == nil {
		return false, false
	}
	return m.lag != lagNone, m.lag == lagPossible
}

// Unrecorded returns the number of consumers that the replicated state does not know.
func (l *Locals) Unrecorded() int { return l.unrecorded }

// ByID returns the read-only state of a local consumer, or nil.
func (l *Locals) ByID(id uint64) *consumer.State {
	if m := findID(l.byID, id); m != nil {
		return m.state
	}
	return nil
}

// ByName returns the read-only state of a local consumer, or nil.
func (l *Locals) ByName(name string) *consumer.State {
	if at, found := searchName(l.byName, name); found {
		return l.byName[at].state
	}
	return nil
}

// Merge adds the local consumers to a list that is sorted by name, in place of their records.
func (l *Locals) Merge(replicated []*consumer.State) []*consumer.State {
	if len(l.byName) == 0 {
		return replicated
	}

	all := slices.DeleteFunc(replicated, func(s *consumer.State) bool { return l.ByName(s.Name()) != nil })
	for _, m := range l.byName {
		all = append(all, m.state)
	}
	slices.SortFunc(all, func(a, b *consumer.State) int { return cmp.Compare(a.Name(), b.Name()) })
	return all
}

// Woken returns the Wake effects that the last entry has had for local consumers. They are valid until the next entry.
func (l *Locals) Woken() []effect.Effect { return l.woken.Effects }

// BeginEntry must precede the commands of each log entry.
func (l *Locals) BeginEntry(index uint64) {
	l.woken.Reset()
	l.entry.Index, l.entry.Out = index, &l.woken
}

// EndEntry must follow the commands of each log entry. No command reads the counts of local consumers, so these are brought up to date
// once for an entry and not for each message.
func (l *Locals) EndEntry() {
	for _, v := range l.touched {
		v.touched = false
		l.set.Views.load += cost.Of(len(v.locals), cost.Wake)
		for _, m := range v.locals {
			m.state.Recount(&l.entry)
		}
	}
	clear(l.touched)
	l.touched = l.touched[:0]
}

// touch notes that the messages of a view have changed.
func (l *Locals) touch(v *View) {
	if len(v.locals) > 0 && !v.touched {
		v.touched = true
		l.touched = append(l.touched, v)
	}
}

// removed notes that a view has lost a message.
func (l *Locals) removed(v *View, seq uint64, why consumer.Removal) {
	l.touch(v)
	l.set.Views.load += cost.Of(len(v.selecting), cost.Notify)
	for _, m := range v.selecting {
		if m.listing == nil {
			m.state.Removed(&l.entry, seq, false, why)
		}
	}
}

// notifyAll tells all consumers of a change to many messages.
func (l *Locals) notifyAll(notify func(*consumer.State, *consumer.Batch)) {
	l.set.Views.load += cost.Of(len(l.byID), cost.Wake)
	for _, m := range l.byID {
		if m.listing == nil { // see listing_removals.go
			notify(m.state, &l.entry)
		}
		l.touch(m.view)
	}
}
