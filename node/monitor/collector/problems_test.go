package collector

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/internal/limits"
	"weir/node/monitor"
)

func TestLimitsThatDropAreProblemsForAMinute(t *testing.T) {
	w := newWorld(t)
	problems := func() []monitor.Problem {
		return newCollector(w, &w.step).Snapshot(w.step.Now(), monitor.Want{Problems: true}).Problems
	}

	began := jsapi.Time(w.step.Wall)
	for range 3 {
		w.step.Reached(limits.Backpressure, "A")
		w.step.Reached(limits.PendingWrites, "A", "S")
		w.step.Reached(limits.MQTTQueue, "A", "laptop")
		w.advance(40 * seconds)
	}

	all := problems()
	if len(all) != 2 {
		t.Fatalf("got %+v", all)
	}
	if p := all[0]; p.Item != "pending_writes" || p.Since != began || !strings.HasSuffix(p.What, "(3 times, last 40s ago for A > S)") {
		t.Errorf("got %+v", p)
	}
	if p := all[1]; p.Kind != monitor.ProblemMQTTDrops || p.Account != "A" || p.Session != "laptop" {
		t.Errorf("got %+v", p)
	}

	w.advance(20 * seconds)
	if all := problems(); len(all) > 0 {
		t.Errorf("after a minute: %+v", all)
	}
}

func TestTheAbsentLeaderOfAGrowingStreamIsNotRemovable(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"a", "b", "c"} {
		w.register(name)
	}
	w.create("S", 3)
	g := w.group("S")
	growing := *g.Entry
	growing.Placement++
	g.Entry = &growing
	w.away[w.servers["b"]] = w.step.Mono

	for leader, removable := range map[string]bool{"": false, "b": false, "c": true} {
		w.leaders[growing.Group] = w.servers[leader]
		all := newCollector(w, &w.step).Snapshot(w.step.Now(), monitor.Want{Problems: true}).Problems

		remedy := all[len(all)-1].Remedy
		if strings.Contains(remedy, "peer-remove") != removable || strings.Contains(remedy, monitor.LastCopyWarning) == removable {
			t.Errorf("with the leader %q: %s", leader, remedy)
		}
	}
}
