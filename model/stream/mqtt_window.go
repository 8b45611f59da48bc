package stream

import "weir/model/stream/internal/dedup"

// These methods make the stream's duplicate window an mqtt.DuplicateWindow.

func (s *sessionStore) Original(id []byte) (seq uint64, found bool) {
	return s.machine.window.Find(dedup.ByID(id), s.Now())
}

func (s *sessionStore) MayRemember() bool { return !s.machine.window.Full(s.Now(), 0) }

func (s *sessionStore) Remember(id []byte, seq uint64) {
	if window := s.machine.window; window.Enabled() {
		window.Insert(dedup.ByID(id), seq, s.Now())
	}
}

func (s *sessionStore) LastSeq() uint64 { return s.machine.LastSeq() }
