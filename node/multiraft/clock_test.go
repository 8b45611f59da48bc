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

func TestOnlyAServerThatIsAloneTrustsALeapThatNobodyConfirms(t *testing.T) {
	joining := func(t *testing.T) *server {
		s, err := start(t, 0, Config{Cluster: "C", Expected: 3}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for name, c := range map[string]struct {
		start     func(*testing.T) *server
		connected bool
		trusts    bool
	}{
		"the only member":                       {withStream, false, true},
		"the only member, with a silent peer":   {withStream, true, false},
		"a server that has not got the catalog": {joining, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.start(t)
			now := s.step.Now()
			s.ClusterTime(now)
			s.hear(peerwire.Hello{ID: serverID(1), Name: "n1"})
			s.clock.Heard(serverID(1), now.Mono, now.Mono, now.Wall)
			if !c.connected {
				s.peers.End(s.peers.Get(serverID(1)))
				s.ServerDown(serverID(1))
			}

			now.Wall += int64(time.Hour)
			for range 2 { // the leap is noticed, and then the other clocks are overdue
				now = event.Time{Mono: now.Mono + int64(time.Minute), Wall: now.Wall + int64(time.Minute)}
				s.step.Begin(now, s.ClusterTime(now))
				s.FollowClock()
			}
			if trusts := s.ClusterTime(now) == now.Wall; trusts != c.trusts || s.AwaitsClocks() == c.trusts {
				t.Errorf("the server trusts its clock: %t; it holds writes back: %t", trusts, s.AwaitsClocks())
			}
		})
	}
}
