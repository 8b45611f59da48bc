package multiraft

import (
	"testing"
	"time"

	"weir/node/event"
	"weir/node/multiraft/internal/diskwatch"
	"weir/transport/peerwire"
)

func TestSlowDiskGivesWayOnlyToServersThatReportTheirs(t *testing.T) {
	s, err := start(t, 0, Config{Cluster: "C", Expected: 3}, nil)
	if err != nil {
		t.Fatal(err)
	}
	current, earlier := serverID(1), serverID(2)
	s.hear(peerwire.Hello{ID: current, Name: "n1", JetStream: true})
	s.hear(peerwire.Hello{ID: earlier, Name: "n2", JetStream: true})
	s.peers.Get(earlier).Hello.Versions.Newest = 6
	second := func() {
		s.step.Mono += int64(time.Second)
		s.checkDisk()
	}

	for range 10 {
		s.DiskBegan(event.LogQueue)
		second()
		s.DiskEnded(event.LogQueue, event.Persist)
	}
	if got := s.disk.slowerThan; got[current] != diskwatch.Confirmations || got[earlier] != 0 {
		t.Errorf("a slow disk has the confirmations %v, want them for server %v alone", got, current)
	}

	s.DiskBegan(event.ReadQueue)
	for range 10 {
		second()
	}
	if got := s.disk.slowerThan; got[earlier] != diskwatch.Confirmations {
		t.Errorf("a stalled disk has the confirmations %v, want them for server %v too", got, earlier)
	}
}
