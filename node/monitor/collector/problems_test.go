package collector

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/internal/limits"
	"weir/node/monitor"
	"weir/spec/ident"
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
	if p := all[1]; p.Kind != monitor.ProblemMQTTDrops || p.Account != "A" || p.Session != "laptop" || !strings.Contains(p.Remedy, "persistent") {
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

func TestLostRedundancyIsAProblem(t *testing.T) {
	for _, c := range []struct {
		name  string
		cause func(w *world)
		kind  monitor.ProblemKind
		what  string
	}{
		{name: "no cause", cause: func(*world) {}},
		{
			name: "a removed server", cause: func(w *world) { w.apply(w.online().Remove(w.servers["c"])) },
			kind: monitor.ProblemReplicasMissing, what: "asks for 3 replicas, and has 2 on the servers of the cluster: no suitable peers",
		},
		{
			name: "a rescue", cause: func(w *world) { w.apply((&meta.View{Online: []ident.Server{1}}).Rescue()) },
			kind: monitor.ProblemReplicasMissing, what: "asks for 3 replicas, and has 1 on",
		},
		{
			name: "a late unique_tag", cause: func(w *world) { w.uniqueTag = "az:" },
			kind: monitor.ProblemZoneShared, what: "3 of the stream's 3 replicas are on servers without a tag that begins with az:",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			for _, name := range []string{"a", "b", "c"} {
				w.register(name)
			}
			w.create("S", 3)
			c.cause(w)
			g := w.group("S")
			g.Entry = w.catalog.Stream("A", "S")
			g.ServerRoom.Limit, g.AccountRoom.Limit = -1, -1
			w.leaders[g.Entry.Group] = w.servers["a"]

			all := newCollector(w, &w.step).Snapshot(w.step.Now(), monitor.Want{Problems: true}).Problems
			if c.kind == "" && len(all) == 0 {
				return
			}
			if len(all) != 1 || all[0].Kind != c.kind || all[0].Stream != "S" || !strings.Contains(all[0].What, c.what) {
				t.Errorf("got %+v", all)
			}
		})
	}
}
