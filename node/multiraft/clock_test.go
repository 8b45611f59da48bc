package multiraft

import (
	"testing"
	"time"

	"weir/node/event"
	"weir/transport/peerwire"
)

func TestOnlyAServerWithJetStreamAsksForClocksAfterALeap(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		s := withStream(t)
		now := s.step.Now()
		s.ClusterTime(now)
		for at := 1; at <= 2; at++ {
			s.hear(peerwire.Hello{ID: serverID(at), Name: "n" + string(rune('0'+at)), JetStream: true})
			s.clock.Heard(serverID(at), now.Mono, now.Mono, now.Wall)
		}
		s.flush()
		s.out.Peers = nil
		s.config.Enabled = enabled

		now = event.Time{Mono: now.Mono + int64(time.Second), Wall: now.Wall + int64(time.Hour)}
		s.step.Begin(now, s.ClusterTime(now))
		if s.clock.DoubtUntil() == 0 {
			t.Fatal("the time is not in doubt")
		}
		s.FollowClock()
		s.peers.Flush(&s.out)
		if asks := len(s.out.Peers) > 0; asks != enabled {
			t.Errorf("with JetStream %t: the server asks the others: %t", enabled, asks)
		}
	}
}
