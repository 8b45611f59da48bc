package multiraft_test

import (
	"testing"
	"time"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/multiraft/multirafttest"
)

func TestDrainingServerHoldsNoMessageBack(t *testing.T) {
	for name, holdBack := range map[string]func(*multirafttest.Server){
		"after a scan": func(s *multirafttest.Server) {
			s.Groups.Propose(s.Stream, &command.Command{Kind: command.Tick}, nil)
			s.Groups.PaceScan(s.Stream, 1000)
		},
		"of a busy account": func(s *multirafttest.Server) {
			s.Tenants.Turns.Serve("B", s.Step.Mono)
			s.Tenants.Turns.Charge("A", s.Step.Mono, 100*cost.Slice)
		},
	} {
		for phase, want := range map[step.Phase]uint64{step.Serving: 0, step.Draining: 1} {
			s := multirafttest.New(jsapi.StreamConfig{Storage: jsapi.MemoryStorage})
			s.Advance(int64(time.Second))
			s.Tenants.Share()
			s.Step.Phase = phase
			holdBack(s)
			s.Store("m")
			if got := s.Stream.Stream.State().Msgs; got != want {
				t.Errorf("%s, %v: %d messages are stored at once, want %d", name, phase, got, want)
			}
		}
	}
}

func TestDrainingServerSetsNoClockBack(t *testing.T) {
	for _, phase := range []step.Phase{step.Serving, step.Draining} {
		s := multirafttest.New(jsapi.StreamConfig{})
		s.Store("m")
		s.Groups.FollowClock()
		s.Step.Phase = phase

		now := event.Time{Mono: s.Step.Mono + 1, Wall: s.Step.Wall - int64(time.Hour)}
		s.Step.Begin(now, s.Groups.ClusterTime(now))
		s.Groups.FollowClock()
		if proposed := s.Stream.Replica.Proposals.SettingClockBack(); proposed != (phase == step.Serving) {
			t.Errorf("%v: the correction is proposed: %t", phase, proposed)
		}
	}
}

func TestRunningStreamIsNotStartedAgain(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	running := s.Stream.Replica
	s.Groups.StartStreamsOf(s.Stream.Account)
	if s.Stream.Replica != running {
		t.Error("the stream has another replica")
	}
}
