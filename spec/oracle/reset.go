package oracle

import (
	"slices"

	"weir/model/jsapi"
)

// Reset restarts delivery at seq, or at the unacknowledged messages if seq is 0, and returns the start sequence. The consumer sequence
// starts over.
func (c *Consumer) Reset(seq uint64) (uint64, *jsapi.Error) {
	if seq > 0 {
		switch c.Config.DeliverPolicy {
		case jsapi.DeliverAll:
		case jsapi.DeliverByStartSequence:
			if seq < c.Config.OptStartSeq {
				return 0, jsapi.CodeConsumerInvalidReset.With("below start seq")
			}
		case jsapi.DeliverByStartTime:
			if seq < c.stream.SeqAtTime(int64(*c.Config.OptStartTime)) {
				return 0, jsapi.CodeConsumerInvalidReset.With("below start time")
			}
		default:
			return 0, jsapi.CodeConsumerInvalidReset.With("not allowed")
		}
	}
	if seq == 0 {
		seq = c.Floor.Stream + 1
	}
	if c.Config.DeliverPolicy == jsapi.DeliverLastPerSubject && !c.stream.onePerSubject() {
		for _, p := range c.Pending {
			if selects(c.Config, c.stream.at(p.Seq).Subject) {
				c.chosen = append(c.chosen, p.Seq)
			}
		}
		slices.Sort(c.chosen)
	} else {
		c.cursor, c.chosen = max(seq, c.stream.First, 1), nil
	}
	// What reached max_deliver before is not delivered again, and kept until it is acknowledged.
	c.exhausted = slices.DeleteFunc(c.exhausted, func(seq uint64) bool { return seq >= c.cursor })
	c.Pending, c.unsentFrom, c.creditLimit = nil, 0, 0
	c.forgetUnconfirmed()
	c.Delivered, c.Floor = Position{Stream: seq - 1}, Position{Stream: seq - 1}
	c.stream.removeUnwanted()
	return seq, nil
}

// onePerSubject says whether the stream has at most one message of each subject, and will have. One with discard_new_per_subject
// keeps what it has when the limit becomes one.
func (s *Stream) onePerSubject() bool {
	return s.Config.MaxMsgsPerSubject == 1 && len(s.PerSubject("")) == len(s.Messages)
}

// LastOfEach are the last messages, up to a sequence (0: any), of all subjects that one of the patterns selects, ascending.
func (s *Stream) LastOfEach(patterns []string, upTo uint64) []uint64 {
	last := map[string]uint64{}
	for _, m := range s.Messages {
		if matchesAny(m.Subject, patterns) && (upTo == 0 || m.Seq <= upTo) {
			last[m.Subject] = m.Seq
		}
	}
	var seqs []uint64
	for _, seq := range last { // order-free: sorted below
		seqs = append(seqs, seq)
	}
	slices.Sort(seqs)
	return seqs
}
