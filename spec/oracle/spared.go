package oracle

import (
	"math"
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// frozen reports whether nothing but an ack removes a message.
func (s *Stream) frozen() bool { return s.Config.Sealed && s.Version.Has(rules.SealedStreamsKeepAll) }

func (s *Stream) sparesSchedules() bool {
	return s.Config.AllowMsgSchedules && s.Version.Has(rules.PendingSchedulesStay)
}

// spares reports whether a message is a pending schedule, which only a client, its ack or its own TTL removes.
func (s *Stream) spares(m Message) bool {
	return m.Scheduled && m.Due != math.MaxInt64 && s.sparesSchedules()
}

// sparedTotals returns the number and the size of the spared messages.
func (s *Stream) sparedTotals() (msgs, bytes int64) {
	for _, m := range s.Messages {
		if s.spares(m) {
			msgs, bytes = msgs+1, bytes+int64(s.size(m))
		}
	}
	return msgs, bytes
}

// checkScheduleRoom refuses a schedule that makes the pending ones grow beyond half of a limit. One schedule always fits into max_msgs.
// It refuses any other message that cannot stay beside them under max_bytes. before are the earlier messages of its batch.
func (s *Stream) checkScheduleRoom(m Message, before []Message) *jsapi.Error {
	if !s.sparesSchedules() {
		return nil
	}
	msgs, bytes := s.sparedTotals()
	var last need
	for _, each := range append(slices.Clone(before), m) {
		last = need{}
		if parseFields(each.Header)["Nats-Schedule"] == "" {
			continue
		}
		last = need{msgs: 1, bytes: int64(s.size(each))}
		for _, old := range s.Messages {
			if old.Subject == each.Subject && s.spares(old) {
				last = need{bytes: max(last.bytes-int64(s.size(old)), 0)}
			}
		}
		msgs, bytes = msgs+last.msgs, bytes+last.bytes
	}
	switch {
	case s.Config.MaxMsgs > 0 && last.msgs > 0 && msgs > 1 && 2*msgs > s.Config.MaxMsgs:
		return jsapi.CodeStreamStoreFailed.With("maximum messages exceeded: pending schedules may take only half of max_msgs")
	case s.Config.MaxBytes > 0 && last.bytes > 0 && 2*bytes > s.Config.MaxBytes:
		return jsapi.CodeStreamStoreFailed.With("maximum bytes exceeded: pending schedules may take only half of max_bytes")
	case parseFields(m.Header)["Nats-Schedule"] == "" && s.Config.MaxBytes > 0 && bytes > 0 &&
		int64(s.size(m))+min(bytes, s.Config.MaxBytes/2) > s.Config.MaxBytes:
		return jsapi.CodeStreamStoreFailed.With("maximum bytes exceeded: the message does not fit into max_bytes beside the pending schedules")
	}
	return nil
}

// sparedSeqs returns the sequences of the spared messages.
func (s *Stream) sparedSeqs() (seqs []uint64) {
	if !s.sparesSchedules() {
		return nil
	}
	for _, m := range s.Messages {
		if s.spares(m) {
			seqs = append(seqs, m.Seq)
		}
	}
	return seqs
}

// releaseEnded applies interest retention and the limits to the messages that were spared before, and no longer are.
func (s *Stream) releaseEnded(before []uint64) {
	for _, seq := range before {
		switch m := s.at(seq); {
		case m == nil || s.spares(*m):
		case s.Config.Retention == jsapi.InterestRetention && !s.wanted(*m):
			s.remove(func(m Message) bool { return m.Seq == seq })
		default:
			s.enforceLimits()
		}
	}
}
