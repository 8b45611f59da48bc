package embedded

import (
	"testing"
	"time"

	"weir/node/monitor/collector"
)

func TestLostQuorumIsLoggedOnce(t *testing.T) {
	w := watch{cluster: "C"}
	start := time.Unix(1_800_000_000, 0)
	for _, step := range []struct {
		second int
		seen   collector.Majority
		news   string
	}{
		{0, collector.Majority{There: 1}, ""},
		{3, collector.Majority{Awaited: "b and c"}, "JetStream cluster has no stream catalog on this server yet; waiting for b and c"},
		{4, collector.Majority{Awaited: "b and c"}, ""},
		{4, collector.Majority{Awaited: "b"}, "JetStream cluster has no stream catalog on this server yet; waiting for b"},
		{4, collector.Majority{Leader: "b", Bootstrapping: true}, "JetStream cluster is waiting for its servers: " + collector.UnfinishedBootstrap},
		{4, collector.Majority{Leader: "b", Bootstrapping: true}, ""},
		{5, collector.Majority{Leader: "b", Voters: 3, There: 3}, "JetStream cluster new metadata leader: b/C"},
		{6, collector.Majority{Leader: "b", Voters: 3, There: 3}, ""},
		{7, collector.Majority{Voters: 3, There: 2, Away: []string{"b"}}, ""},
		{8, collector.Majority{Leader: "c", Voters: 3, There: 2, Away: []string{"b"}}, "JetStream cluster new metadata leader: c/C"},
		{9, collector.Majority{Voters: 3, There: 1, Away: []string{"b", "c"}}, ""},
		{12, collector.Majority{Voters: 3, There: 1, Away: []string{"b", "c"}},
			"JetStream cluster no metadata leader, changes of streams wait for a majority; 2 of 3 servers are unreachable: b, c"},
		{13, collector.Majority{Leader: "c", Voters: 3, There: 2}, "JetStream cluster new metadata leader: c/C"},
	} {
		if _, news := w.look(start.Add(time.Duration(step.second)*time.Second), &step.seen); news != step.news {
			t.Errorf("after %d s: %q, want %q", step.second, news, step.news)
		}
	}
}
