package consumerset

import (
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// lag says whether a leader may have delivered more than the replicated state of a consumer shows; see Locals. The values are part of
// the checkpoint format.
type lag uint8

const (
	// lagNone: every delivery goes through the log.
	lagNone lag = iota
	// lagIdle: the leader delivers on its own, but has had nothing to deliver since the position was recorded.
	lagIdle
	// lagPossible: the leader may have delivered messages beyond the position.
	lagPossible
)

// seek records the position of a local consumer.
func (s *Set) seek(c command.SeekConsumerArgs) {
	m := s.findName(c.Name)
	if m == nil || m.state.Config().AckPolicy != jsapi.AckNone {
		s.entry.Reject(jsapi.CodeConsumerNotFound.Err())
		return
	}
	to, err := consumer.ParseProgress(c.Progress)
	if err != nil {
		s.entry.Reject(jsapi.CodeBadRequest.Err())
		return
	}

	if c.KeepsSelection {
		s.modify(m).SeekInSelection(s.entry, &to, c.Created)
	} else {
		s.modify(m).Seek(s.entry, &to, c.Created)
	}
	switch {
	case c.Final:
		m.lag = lagNone
	case c.Idle && m.state.NumPending() == 0 && s.holdsAllFrom(to.Next):
		m.lag = lagIdle
	default:
		m.lag = lagPossible
	}
	s.entry.Result().Consumer = m.id
}

// holdsAllFrom reports whether no message at or after seq has been removed. One that came and went while a SeekConsumer was on its way
// may have been delivered.
func (s *Set) holdsAllFrom(seq uint64) bool {
	last := s.index.Last()
	return seq > last || s.index.Live().CountRange(seq, last) == last-seq+1
}
