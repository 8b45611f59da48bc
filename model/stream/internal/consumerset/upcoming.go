package consumerset

import (
	"time"

	"weir/model/deadline"
	"weir/model/jsapi"
)

// Before rules.ReservedMessages, a leader may use credit only for messages that outlast a whole ack wait. This file has that forecast.

// Upcoming names the first Count messages that a consumer selects at or after the sequence From.
type Upcoming struct {
	Consumer, From, Count uint64
}

// Keeps reports whether the stream is expected to keep messages for a span of time from now, which is in Unix nanoseconds. It considers
// max_age, TTLs, max_msgs and max_bytes, and in doubt it reports false. It is a forecast for the leader, and replicas may differ.
func (s *Set) Keeps(u Upcoming, now int64, span time.Duration) bool {
	m := s.find(u.Consumer)
	if m == nil {
		return false
	}
	selected := m.view.From(u.From)
	first, found := selected.Next(u.From)
	if !found {
		return true
	}

	until := deadline.After(now, int64(span))
	return !s.agesOut(first, until) && !s.ttlEnds(selected, first, u.Count, until) && !s.isDisplaced(first, now-int64(span))
}

// agesOut reports whether a message, or a later one, may reach max_age by a time.
func (s *Set) agesOut(seq uint64, until int64) bool {
	// Effective times never decrease along the stream, and no age starts before its effective time.
	return s.config.MaxAge > 0 && deadline.After(s.index.EffectiveTime(seq), int64(s.config.MaxAge)) <= until
}

// ttlEnds reports whether the TTL of one of count selected messages, beginning with first, may end by a time.
func (s *Set) ttlEnds(selected Seqs, first, count uint64, until int64) bool {
	ends := func(at int64) bool { return at != 0 && at <= until }
	if !s.config.AllowMsgTTL || !ends(s.index.TTLDeadline()) {
		return false
	}

	// Going by pages takes a step or two instead of one for each message.
	for seq, found := first, true; found && count > 0; {
		at, last := s.index.TTLDeadlineAround(seq)
		if ends(at) {
			return true
		}
		count -= min(selected.CountRange(seq, last), count)
		seq, found = selected.Next(last + 1)
	}
	return false
}

// isDisplaced reports whether max_msgs or max_bytes would remove a message, if the stream got as many messages again as it has got since a
// time.
func (s *Set) isDisplaced(seq uint64, since int64) bool {
	c, x := s.config, s.index
	if c.Discard != jsapi.DiscardOld {
		return false
	}

	recent := x.Live().CountRange(x.SeqAtTime(since), x.Last())
	msgs := x.Live().CountRange(seq, x.Last()) + recent
	tooMany := c.MaxMsgs > 0 && msgs > uint64(c.MaxMsgs)
	tooLarge := c.MaxBytes > 0 && msgs*(x.Bytes()/x.Len()) > uint64(c.MaxBytes)
	return tooMany || tooLarge
}
