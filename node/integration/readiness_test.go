package integration

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/storage"
	"weir/spec/ident"
)

func unchanged(*engine.Config) {}

// smallLogs makes a replica that falls behind by some kilobytes need a snapshot.
func smallLogs(config *engine.Config) {
	config.Cluster.LogTailBytes = 1 << 10
	config.JetStream.CheckpointBytes = 4 << 10
}

// holders returns the running servers with a replica of a group.
func (c *cluster) holders(group ident.Group) (servers []int) {
	for i, r := range c.rigs {
		if !c.down[i] && r.replica(group) != nil {
			servers = append(servers, i)
		}
	}
	return servers
}

// TestServerIsHealthyOnlyWithItsStreams keeps a returning server from storing the snapshot that it needs, while it hears the leader.
func TestServerIsHealthyOnlyWithItsStreams(t *testing.T) {
	for _, wiped := range []bool{true, false} {
		t.Run(fmt.Sprint("wiped ", wiped), func(t *testing.T) {
			c := newClusterOf(t, 3, smallLogs)
			c.create("S", 3)
			c.kill(2)
			c.run(30)
			for range 20 {
				c.expect(0, "S", strings.Repeat("x", 1<<10), `"seq"`)
			}
			c.run(60)
			back := 2
			if wiped {
				back = c.wipe(2, unchanged)
			} else {
				c.rigs[back].restart()
			}
			r := c.rigs[back]
			r.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/" + storage.GroupDir(meta.FirstGroup), Err: vfs.ErrNoSpace})
			if !wiped { // only now, because a quiescent leader sends the snapshot as soon as it is woken
				c.down[back] = false
				c.connect(back, 0)
				c.connect(back, 1)
			}
			for tick := range 100 {
				if r.health() == healthy {
					t.Fatalf("healthy after %d ticks, without the messages", tick)
				}
				c.run(1)
			}
			if got := r.health(); !strings.Contains(got, "stream '$G > S' is not current") {
				t.Errorf("the reason is %s", got)
			}
			r.disk.Heal()
			for tick := 0; r.health() != healthy; tick++ {
				if c.run(1); tick > 600 {
					t.Fatalf("with a working disk: %s", r.health())
				}
			}
			if own := r.replica(meta.FirstGroup); !own.Votes() || own.Applied().Index < 20 || !r.replica(meta.Group).Votes() {
				t.Errorf("healthy as %v at index %d", own.Members(), own.Applied().Index)
			}
		})
	}
}

// TestServerWithoutTheAccountOfItsStreamsIsUnhealthy stands for a server whose resolver has yet to deliver the account.
func TestServerWithoutTheAccountOfItsStreamsIsUnhealthy(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	accounts := c.rigs[0].config.Accounts
	r := c.rigs[c.wipe(2, func(config *engine.Config) { config.Accounts = accounts[1:] })]
	c.run(100)
	if got := r.health(); !strings.Contains(got, "stream 'APP > S' could not be recovered: its account has no JetStream") {
		t.Errorf("without the account: %s", got)
	}
	r.node.Engine().SetAccounts(accounts, nil)
	c.run(100)
	if got := r.health(); got != healthy {
		t.Errorf("with the account: %s", got)
	}
}

// stopz returns what a server says about stopping now, as "catalog" or stream, each with the servers that it misses.
func (r *rig) stopz(query url.Values) string {
	a := monitor.Handle("/stopz", query, source{r})
	var doc monitor.Stopz
	if err := json.Unmarshal(a.Body, &doc); err != nil || doc.CanStop != (a.Status == 200) {
		r.t.Fatalf("%d %s: %v", a.Status, a.Body, err)
	}
	var parts []string
	if doc.Catalog != nil {
		parts = append(parts, fmt.Sprint("catalog", doc.Catalog.Missing))
	}
	for _, n := range doc.Streams {
		parts = append(parts, fmt.Sprint(n.Stream, n.Missing))
	}
	return strings.Join(parts, " ")
}

func TestServerMayStopOnlyWhileTheOthersAreAMajority(t *testing.T) {
	c := newClusterOf(t, 3, smallLogs)
	c.create("S", 3)
	expect := func(when, want string) {
		t.Helper()
		for i := range 2 { // the leader and a follower, in some order
			if got := c.rigs[i].stopz(url.Values{"ignore-unreplicated": {"true"}}); got != want {
				t.Errorf("%s, n%d is needed by %q, want %q", when, i+1, got, want)
			}
		}
	}
	c.run(10)
	expect("at first", "")

	c.kill(2)
	expect("without n3", "catalog[n3] S[n3]")

	for range 20 {
		c.expect(0, "S", strings.Repeat("x", 1<<10), `"seq"`)
	}
	c.rigs[2].disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/" + storage.GroupDir(meta.FirstGroup), Err: vfs.ErrNoSpace})
	c.restart(2)
	expect("while n3 starts", "catalog[n3] S[n3]")
	c.run(60)
	expect("while n3 lacks messages", "S[n3]")

	c.rigs[2].disk.Heal()
	c.run(400)
	expect("when n3 has caught up", "")

	c.create("ONE", 1)
	expect("with an unreplicated stream", "")
	if got := c.rigs[c.holders(meta.FirstGroup + 1)[0]].stopz(nil); got != "ONE[]" {
		t.Errorf("the server of the unreplicated stream is needed by %q", got)
	}

	c.rigs[2].node.Step(event.Input{Kind: event.LameDuck})
	c.settle()
	expect("with n3 in lame duck mode", "catalog[n3] S[n3]")
}

func TestStreamIsRescuedWhileTheCatalogIsHealthy(t *testing.T) {
	const request = `{"quorum_needed":1,"account":"APP","stream":"S"}`
	for _, how := range []string{"wiped", "removed"} {
		t.Run(how, func(t *testing.T) {
			c := newClusterOf(t, 5, systemUsers(t))
			c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
			c.asker("app", 0)("S", "x", `"seq":1`)
			holders := c.holders(meta.FirstGroup)
			survivor := holders[2]
			other := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup) == nil })
			sys, app := c.asker("sys", other), c.asker("app", other)
			c.kill(holders[0])
			c.kill(holders[1])
			c.run(60)
			sys(rescueSubject, request, "may return: if it is lost for good, remove it first")
			for _, i := range holders[:2] {
				if how == "wiped" {
					c.wipe(i, unchanged)
				} else {
					sys("$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":"n%d"}`, i+1), `"success":true`)
				}
				c.run(60)
			}
			for _, i := range c.holders(meta.FirstGroup) {
				if got := c.rigs[i].health(); !strings.Contains(got, "weir rescue") || strings.Contains(got, "delete") {
					t.Errorf("server %d advises: %s", i, got)
				}
				if plan, states := c.rescuePlan(i); states["S"] != jsapi.NoMajority {
					t.Errorf("server %d plans: %+v", i, plan)
				}
			}
			sys(rescueSubject, request, `"prev_quorum":2,"new_quorum":1`)
			app("S", "x", `"seq":2`)
			c.run(100)
			for i, r := range c.rigs {
				if got := r.health(); !c.down[i] && got != healthy {
					t.Errorf("server %d after the rescue: %s", i, got)
				}
			}

			// The old holders are a majority of the old membership, and must not be heard.
			var logged strings.Builder
			c.rigs[survivor].logged = func(line event.LogLine) { logged.WriteString(line.Text) }
			c.restart(holders[0])
			if !strings.Contains(logged.String(), "which a rescue gave up") {
				t.Errorf("an old holder returns: %s", logged.String())
			}
			app("S", "x", `"seq":3`)
		})
	}
}

// TestLostStreamIsReportedAndBegunAnewOnlyAfterItsDeletion wipes the server that has the only replica of a stream.
func TestLostStreamIsReportedAndBegunAnewOnlyAfterItsDeletion(t *testing.T) {
	for _, verb := range []string{"CREATE", "UPDATE"} {
		t.Run(verb, func(t *testing.T) {
			c := newCluster(t, 3)
			c.create("S", 1)
			c.expect(0, "S", "x", `"seq":1`)
			lost := c.holders(meta.FirstGroup)[0]
			asked := (lost + 1) % 3
			c.rigs[asked].open(1, `"headers":true`)
			c.rigs[asked].send(1, "SUB $JS.EVENT.ADVISORY.STREAM.LOST.S 1\r\n")
			c.kill(lost)
			c.run(60)
			c.expect(asked, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"error"`) // its server may only be down

			heir := c.wipe(lost, unchanged)
			var logged strings.Builder
			c.rigs[heir].logged = func(line event.LogLine) { logged.WriteString(line.Text) }
			c.run(200)
			why := fmt.Sprintf(`its only replica was lost with the data directory of server \"n%d\"`, lost+1)
			if got := c.rigs[heir].health(); got != healthy {
				t.Errorf("the new server says %s", got)
			}
			named := monitor.Handle("/healthz", url.Values{"account": {"$G"}, "stream": {"S"}}, source{c.rigs[heir]})
			if named.Status != 503 || !strings.Contains(string(named.Body), why) {
				t.Errorf("of the stream it says %s", named.Body)
			}
			if n := strings.Count(logged.String(), "stream '$G > S' is lost"); n != 1 {
				t.Errorf("the loss is logged %d times", n)
			}
			if got := c.rigs[asked].read(1); strings.Count(got, "v1.stream_lost") != 1 {
				t.Errorf("advisories: %q", got)
			}
			for _, i := range []int{asked, heir} {
				c.expect(i, "$JS.API.STREAM.INFO.S", "", why)
				c.expect(i, "S", "x", why)
			}

			for _, wayOut := range []string{`"err_code":10194`, "bring that volume back", "weir restore --replace-lost", "delete it"} {
				c.expect(asked, "$JS.API.STREAM."+verb+".S", `{"name":"S","max_msgs":7}`, wayOut)
			}
			c.expect(asked, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
			c.expect(asked, "$JS.API.STREAM.CREATE.S", `{"name":"S","max_msgs":7}`, `"max_msgs":7`)
			c.expect(asked, "S", "x", `"seq":1`)
		})
	}
}

// TestRemovedServerIsReleasedAtItsNextStart removes a server while it runs, and another while it is down.
func TestRemovedServerIsReleasedAtItsNextStart(t *testing.T) {
	c := newClusterOf(t, 5, systemUsers(t))
	sys, app := c.asker("sys", 0), c.asker("app", 0)
	for i := range 5 {
		app(fmt.Sprint("$JS.API.STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d","num_replicas":3}`, i), `"created"`)
	}
	sys("$JS.API.SERVER.REMOVE", `{"peer":"n5"}`, `"success":true`)
	c.run(100)
	if c.rigs[4].node.Engine().Obsolete() {
		t.Error("a server that is removed while it runs would join again before it is stopped")
	}
	c.kill(4)
	c.kill(3)
	sys("$JS.API.SERVER.REMOVE", `{"peer":"n4"}`, `"success":true`)
	c.run(100)
	for i := 3; i < 5; i++ {
		c.restart(i)
		c.run(40)
		if !c.rigs[i].node.Engine().Obsolete() {
			t.Errorf("n%d is not released: %s", i+1, c.rigs[i].health())
		}
	}

	// Under the name of a member that is down, a new server would take that member's place.
	heir := c.wipe(2, unchanged)
	c.run(100)
	c.kill(heir)
	c.restart(2)
	c.run(100)
	if c.rigs[2].node.Engine().Obsolete() {
		t.Error("a replaced server is released")
	}
}
