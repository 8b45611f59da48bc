package consumerset

import (
	"bytes"
	"math"
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// expectation is the work that precedes a removal from many or large consumers. It does not affect the replicated state.
type expectation struct {
	// sets are the removals that have yet to happen, in order.
	sets []*seqset.Set
	// unseen are the members that have yet to be examined.
	unseen []*member
	// prepared is the work for those that lose too much. Only the last may be unfinished.
	prepared []*consumer.Remainders
	// allowance is how many more visits may be left to the command itself.
	allowance int
	// rewound is the view of a consumer that may be reset to messages which are not indexed, or nil.
	rewound *View
}

// ExpectRemovals announces that the next command probably removes these sets, in this order. They must not be modified. StepExpected does
// the work.
func (s *Set) ExpectRemovals(sets ...*seqset.Set) {
	s.expected = expectation{sets: sets, unseen: s.byID, allowance: s.index.Slice}
}

// RemovalCost estimates the consumers, and messages of theirs, that RemovedAll visits for a set.
func (s *Set) RemovalCost(gone *seqset.Set) (visits int) {
	for _, m := range s.byID {
		visits += 1 + m.state.RemovalCost(gone)
	}
	return visits
}

// RemovalReports estimates the consumers for which Removed terminates a message with the subject text.
func (s *Set) RemovalReports(seq uint64, text string) (reports int) {
	var gone seqset.Set
	gone.Add(seq)
	for _, list := range [...][]*View{s.Views.whole, s.Views.route(text)} {
		for _, v := range list {
			for _, m := range v.members {
				reports += m.state.RemovalCost(&gone)
			}
		}
	}
	return reports
}

// Terminations returns the number of consumers that select the subject text and have the message at seq pending.
func (s *Set) Terminations(seq uint64, text string) (n int) {
	for _, list := range [...][]*View{s.Views.whole, s.Views.route(text)} {
		for _, v := range list {
			for _, m := range v.members {
				if m.state.Terminates(seq) {
					n++
				}
			}
		}
	}
	return n
}

// ExpectReset is like ExpectRemovals for the reset of a consumer, which forgets the exhausted messages from seq on.
func (s *Set) ExpectReset(id, seq uint64) {
	if m := s.find(id); m != nil {
		if seq == 0 {
			seq = m.state.AckFloor().Stream + 1
		}
		again := s.index.Live().Clone()
		again.RemoveRange(0, min(seq-1, index.SeqMax))
		s.ExpectRemovals(&again)
		s.expected.unseen = []*member{m}
		s.expected.rewound = m.view
		m.view.want(seq)
	}
}

// PrepareView is Views.Prepare for the messages that a consumer needs once it is created or updated with config. fill replaces View.Fill.
func (s *Set) PrepareView(name string, config *jsapi.ConsumerConfig) (v *View, fill func(budget int) (done bool)) {
	v = s.Views.prepareFrom(config.Selection(), math.MaxUint64)
	switch m, policy := s.findName(name), config.DeliverPolicy; {
	case m != nil && m.view == v: // it has what it needs
	case m != nil:
		v.want(min(m.state.LowestOwed(), m.state.Delivered().Stream+1))
	case policy == jsapi.DeliverNew:
	case policy == jsapi.DeliverLast:
		return v, v.fillToLast
	case policy == jsapi.DeliverByStartSequence:
		v.want(config.OptStartSeq)
	case policy == jsapi.DeliverByStartTime && config.OptStartTime != nil:
		v.want(s.index.SeqAtTime(int64(*config.OptStartTime)))
	default:
		v.want(0)
	}
	return v, v.Fill
}

// ExpectUpdate is like ExpectRemovals for the update of a consumer, which may change all its pending messages. config is that of c, and
// view has its filters. The view must be complete before StepExpected is called.
func (s *Set) ExpectUpdate(c command.PutConsumerArgs, config *jsapi.ConsumerConfig, view *View) {
	if m := s.findName(c.Name); m != nil {
		x := consumer.ExpectedUpdate{Config: config, Gradual: c.Gradual, Selects: func(seq uint64) bool { return view.From(seq).Contains(seq) }}
		if rs := m.state.ExpectUpdate(x, s.index.Slice); rs != nil {
			s.expected = expectation{prepared: []*consumer.Remainders{rs}}
		}
	}
}

// decodedConfig is what has been derived from the configuration of the next PutConsumer.
type decodedConfig struct {
	encoded []byte
	config  *jsapi.ConsumerConfig
	// filters has those of config, except unindexed, for the comparison with the other consumers of a work queue.
	filters   *subject.Patterns
	unindexed []string
}

// ExpectConfig spares the next command the decoding of its configuration, whose filters must be valid. StepConfig prepares more.
func (s *Set) ExpectConfig(encoded []byte, config *jsapi.ConsumerConfig) {
	s.decoded = decodedConfig{encoded: encoded, config: config, filters: new(subject.Patterns), unindexed: config.Filters()}
}

// StepConfig does one slice of indexing the expected filters if the stream is a work queue, and reports whether the work is complete.
func (s *Set) StepConfig(budget int) (done bool) {
	return s.config.Retention != jsapi.WorkQueueRetention || s.decoded.filters.AddSome(&s.decoded.unindexed, &budget)
}

// decode returns the configuration of a command.
func (s *Set) decode(encoded []byte) (*jsapi.ConsumerConfig, error) {
	if d := &s.decoded; d.config != nil && bytes.Equal(d.encoded, encoded) {
		return d.config, nil
	}
	return jsapi.ParseConsumerConfig(encoded)
}

// indexFilters returns the set of the filters of a command.
func (s *Set) indexFilters(filters []string) *subject.Patterns {
	if d := &s.decoded; d.config != nil && slices.Equal(d.config.Filters(), filters) {
		d.filters.AddSome(&d.unindexed, new(math.MaxInt))
		return d.filters
	}
	return subject.NewPatterns(filters)
}

// StepExpected visits about budget messages and consumers, and reports whether the work is complete.
func (s *Set) StepExpected(budget int) (done bool) {
	x := &s.expected
	if x.rewound != nil && !x.rewound.Fill(budget) {
		return false
	}

	defer func(before int) { s.entry.Visits += uint64(before - budget) }(budget)
	for len(x.prepared) == 0 || x.prepared[len(x.prepared)-1].Step(&budget) {
		if len(x.unseen) == 0 || budget <= 0 {
			return len(x.unseen) == 0
		}
		m, cost := x.unseen[0], 0
		x.unseen = x.unseen[1:]
		budget--
		for _, set := range x.sets {
			cost += m.state.RemovalCost(set)
		}
		if cost <= x.allowance {
			x.allowance -= cost
			continue
		}
		x.prepared = append(x.prepared, m.state.ExpectRemovals(x.sets))
	}
	return false
}

// DropExpected discards the results of StepExpected.
func (s *Set) DropExpected() {
	for _, remainders := range s.expected.prepared {
		remainders.Drop()
	}
	s.expected = expectation{}
}

// takeExpected returns the next expected set if that is what the index has just lost, and otherwise nil. gone is nil for a purge, which
// may exceed the set.
func (s *Set) takeExpected(gone *seqset.Set) *seqset.Set {
	x := &s.expected
	if len(x.prepared) == 0 || len(x.sets) == 0 {
		return nil
	}
	set := x.sets[0]
	if countWithout(set, s.index.Live()) < set.Len() || gone != nil && countWithout(gone, set) > 0 {
		return nil
	}
	x.sets = x.sets[1:]
	return set
}

// countWithout returns the number of sequences that are in a and not in b.
func countWithout(a, b *seqset.Set) uint64 {
	rest := a.Clone()
	rest.Subtract(b)
	return rest.Len()
}
