package consumerset

import "weir/model/cost"

// batchReportsMax is the number of advisories after which the limits of a stream terminate the remaining messages for an atomic batch
// without one.
const batchReportsMax = 4096

// batch spares the consumers a visit for each message that an atomic batch stores or removes.
type batch struct {
	// open is set between BeginBatch and EndBatch.
	open bool
	// counting are the views whose members need only the number of further messages.
	counting []*View
	// visits is the load of the removals so far. Once that exceeds the load of counting the messages of all consumers anew, uncounted is
	// set: removals then visit only consumers that may hold the message, and leave their counts wrong.
	visits    int
	uncounted bool
	// reports is the number of effects of single removals by limits.
	reports int
}

// BeginBatch begins an atomic batch. Until EndBatch only the methods in notify.go may change the consumers, and their numbers of pending
// messages must not be read.
func (s *Set) BeginBatch() { s.batch = batch{open: true, counting: s.batch.counting} }

// EndBatch ends an atomic batch.
func (s *Set) EndBatch() {
	s.catchUp()
	s.batch = batch{counting: s.batch.counting}
}

// beforeRemoval makes the consumers' counts exact, or decides to do without them.
func (s *Set) beforeRemoval() {
	switch b := &s.batch; {
	case !b.open || b.uncounted:
	case b.visits < len(s.byID)*visitsPerWake:
		s.catchUp()
	default:
		b.uncounted = true
		for _, m := range s.byID {
			m.held = m.state.FirstHeld()
		}
	}
}

// catchUp makes the consumers' counts exact.
func (s *Set) catchUp() {
	b := &s.batch
	for _, v := range b.counting {
		for i := 0; v.uncounted > 0 && i < len(v.members); i++ {
			s.modify(v.members[i]).CountStored(v.uncounted)
		}
		v.counting, v.uncounted = false, 0
	}
	clear(b.counting)
	b.counting = b.counting[:0]
	if b.uncounted {
		b.uncounted = false
		for _, m := range s.byID {
			m.held = 0
			s.modify(m).Recount(s.entry)
		}
	}
}

// visitsPerWake is how many notifications cost as much as waking a consumer.
const visitsPerWake = int(cost.Wake / cost.Notify)
