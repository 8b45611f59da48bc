package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

const rescueSubject = "$JS.API.META.RESCUE"

func TestRescueOfALastServer(t *testing.T) {
	for last := range 3 { // a former leader or follower
		c := newClusterOf(t, 3, systemUsers(t))
		sys, app := c.asker("sys", last), c.asker("app", last)
		const stream = `{"quorum_needed":1,"account":"APP","stream":"S"}`
		app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
		app("S", "x", `"seq":1`)
		sys(rescueSubject, `{"quorum_needed":1}`, "leader is known")
		c.run(40)
		c.kill((last + 1) % 3)
		c.kill((last + 2) % 3)
		c.run(60)

		if got := c.as("app", last, rescueSubject, `{"quorum_needed":1}`); got != "" {
			t.Fatalf("an ordinary account got %q", got)
		}
		sys(rescueSubject, `{"quorum_needed":0}`, "between 1 and current quorum")
		sys(rescueSubject, `{"quorum_needed":2}`, "only 1 of the members")
		sys(rescueSubject, stream, "may return")
		sys(rescueSubject, `{"quorum_needed":1}`, `"prev_quorum":2,"new_quorum":1,"lost":["n`)
		sys("$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":"n%d"}`, (last+1)%3+1), `"success":true`)
		app("$JS.API.STREAM.CREATE.T", `{"name":"T"}`, `"created"`)
		app("$JS.API.STREAM.INFO.S", "", `"error"`) // it might lack acknowledged messages
		sys(rescueSubject, stream, `"new_quorum":1`)
		app("S", "x", `"seq":2`)

		// The lost servers return as a majority of the old membership.
		for i := range 3 {
			c.restart((last + i) % 3)
			clear(c.rigs[(last+i)%3].out)
		}
		c.run(100)
		app("S", "x", `"seq":3`)
		app("T", "x", `"seq":1`)

		c.kill((last + 1) % 3)
		c.kill((last + 2) % 3)
		c.add(func(config *engine.Config) {
			systemUsers(t)(config)
			config.Cluster.Expected = 2
		})
		c.connect(3, last)
		c.run(100)
		if got := c.members(3); len(c.rigs[3].replica(meta.Group).Members()) != 2 || got[meta.FirstGroup] != 2 {
			t.Fatalf("members after a new server has joined: %v", got)
		}
	}
}

func TestRescueContinuesFromTheMostRecentSurvivor(t *testing.T) {
	c := newClusterOf(t, 7, systemUsers(t))
	app := c.asker("app", 2)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`) // on the survivors
	app("S", "x", `"seq":1`)
	c.kill(0)
	c.kill(1)
	c.run(60)
	app("$JS.API.STREAM.CREATE.T", `{"name":"T"}`, `"created"`)
	for i := 3; i < 7; i++ {
		c.kill(i)
	}
	c.run(60)
	c.restart(0) // these two lack T, and are a majority of the survivors
	c.restart(1)
	c.run(60)
	c.asker("sys", 0)(rescueSubject, `{"quorum_needed":3}`, `"prev_quorum":4,"new_quorum":2,"lost":["n4","n5","n6","n7"]`)
	c.kill(2)
	c.run(60)
	app = c.asker("app", 1)
	app("$JS.API.STREAM.NAMES", "", `["S","T"]`)
	app("S", "x", `"seq":2`)
}

// A stream can have adopted updates that the surviving catalog has never seen.
func TestUpdateTakesEffectAfterARescueLostEarlierOnes(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3,"max_msgs":1}`, `"created"`)
	leader := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup).Serving() })
	last := (leader + 1) % 3
	c.unaware = last
	c.run(60)
	c.as("app", leader, "$JS.API.STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"max_msgs":2}`)
	c.asker("app", leader)("S", "x", `"seq":1`)
	c.asker("app", leader)("S", "x", `"seq":2`)
	c.kill(leader)
	c.kill((leader + 2) % 3)
	c.unaware = -1
	c.run(60)

	sys, app := c.asker("sys", last), c.asker("app", last)
	sys(rescueSubject, `{"quorum_needed":1}`, `"new_quorum":1`)
	sys(rescueSubject, `{"quorum_needed":1,"account":"APP","stream":"S"}`, `"new_quorum":1`)
	app("$JS.API.STREAM.INFO.S", "", `"messages":2`) // the older limit does not come back
	app("$JS.API.STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"max_msgs":3}`, `"created"`)
	app("S", "x", `"seq":3`)
	app("$JS.API.STREAM.INFO.S", "", `"messages":3`)
}

func TestRescueDoesNotRestartALostStreamEmpty(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"created"`)
	c.asker("app", 0)("S", "x", `"seq":1`)
	holder := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup) != nil })
	c.kill(holder)
	c.kill((holder + 1) % 3)
	c.run(60)

	sys, app := c.asker("sys", (holder+2)%3), c.asker("app", (holder+2)%3)
	sys(rescueSubject, `{"quorum_needed":1}`, `"new_quorum":1`)
	sys(rescueSubject, `{"quorum_needed":1,"account":"APP","stream":"S"}`, `"error"`)
	app("$JS.API.STREAM.NAMES", "", `["S"]`)
	c.run(60)
	app("$JS.API.STREAM.INFO.S", "", `"error"`)
	app("$JS.API.STREAM.DELETE.S", "", `"success":true`)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"created"`)
}

// rescuePlan returns the states of the streams that are not healthy, as a server describes them.
func (c *cluster) rescuePlan(server int) (plan jsapi.RescuePlan, states map[string]jsapi.Impairment) {
	c.t.Helper()
	answer := c.as("sys", server, rescueSubject+".PLAN", "")
	var response jsapi.RescuePlanResponse
	if err := json.NewDecoder(strings.NewReader(answer[max(strings.Index(answer, "{"), 0):])).Decode(&response); err != nil || response.Error != nil {
		c.t.Fatalf("%q: %v", answer, err)
	}

	states = map[string]jsapi.Impairment{}
	for _, s := range response.Streams {
		states[s.Stream] = s.State
	}
	return response.RescuePlan, states
}

func TestRescuePlanFollowsARescue(t *testing.T) {
	for last := range 3 { // a former leader or follower, with or without the stream that has one replica
		c := newClusterOf(t, 3, systemUsers(t))
		sys, app := c.asker("sys", last), c.asker("app", last)
		app("$JS.API.STREAM.CREATE.ONE", `{"name":"ONE"}`, `"created"`)
		app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
		app("S", "x", `"seq":1`)
		want := map[string]jsapi.Impairment{}
		expect := func(when string, leader bool, voters int) {
			t.Helper()
			if plan, got := c.rescuePlan(last); !maps.Equal(got, want) || plan.CatalogLeader != leader || plan.Voters != voters {
				t.Fatalf("on n%d %s: %+v, want the streams %v", last+1, when, plan, want)
			}
		}
		expect("at first", true, 3)

		c.run(40)
		c.kill((last + 1) % 3)
		c.kill((last + 2) % 3)
		c.run(60)
		want["S"] = jsapi.NoMajority
		if c.rigs[last].replica(meta.FirstGroup) == nil {
			want["ONE"] = jsapi.NoReplica
		}
		expect("after the loss", false, 3)
		plan, _ := c.rescuePlan(last)
		if got := plan.Streams[len(plan.Streams)-1].Survivors; len(got) != 1 || got[0].LastSeq != 1 || got[0].LastTime <= 0 {
			t.Errorf("the survivors of S are %+v", got)
		}

		sys(rescueSubject, `{"quorum_needed":1}`, `"new_quorum":1`)
		expect("after the rescue of the catalog", true, 1)

		sys(rescueSubject, `{"quorum_needed":1,"account":"APP","stream":"S"}`, `"new_quorum":1`)
		want["S"] = jsapi.FewReplicas
		expect("after the rescue of the stream", true, 1)
	}
}

func TestRescuePlanTellsABrokenRouteFromALostServer(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	leader := c.catalogLeader()
	asked, other := (leader+1)%3, (leader+2)%3
	for _, pair := range [][2]int{{asked, other}, {other, asked}} {
		c.cut[pair] = true
		c.rigs[pair[0]].node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + pair[1])})
	}
	c.run(20)
	want := []string{fmt.Sprint("n", leader+1)}
	if plan, _ := c.rescuePlan(asked); len(plan.Missing) != 1 || !slices.Equal(plan.Disagreeing, want) {
		t.Errorf("with a broken route the plan is %+v, want that %s disagrees", plan, want)
	}

	c.kill(other)
	c.run(20)
	if plan, _ := c.rescuePlan(asked); len(plan.Missing) != 1 || len(plan.Disagreeing) > 0 {
		t.Errorf("with a lost server the plan is %+v, want that all agree", plan)
	}
}
