package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// withURL gives each server a URL for clients.
func withURL(config *engine.Config) {
	config.Cluster.ClientURLs = []string{config.ServerName + ":4222"}
}

// addStray adds a server that has run alone with the given streams, and is now configured for the cluster. It has no sessions yet.
func (c *cluster) addStray(streams ...string) *rig {
	i := len(c.rigs)
	c.add(func(config *engine.Config) { config.Cluster = engine.Cluster{} })
	for _, name := range streams {
		c.expect(i, "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q}`, name), `"created"`)
	}

	r := c.rigs[i]
	r.config.Cluster = engine.Cluster{Name: "C", Expected: 3}
	withURL(&r.config)
	clear(r.out)
	r.restart()
	return r
}

// handshake returns what a new client gets for its first PING.
func (r *rig) handshake(user string) string {
	id := ident.Conn(1000 + len(r.parsers))
	r.open(id, fmt.Sprintf(`"user":%q,"pass":"p"`, user))
	r.send(id, "PING\r\n")
	return r.read(id)
}

const turnedAway = "-ERR 'server is not a member of its JetStream cluster'\r\n"

func TestForeignServerTakesNoWritesAndSendsItsClientsOn(t *testing.T) {
	c := newClusterOf(t, 3, withURL)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	c.expect(0, "S", "x", `"seq":1}`)
	stray := c.addStray("S")
	stray.open(1, `"protocol":1`)
	stray.send(1, "PING\r\n")
	c.run(10)

	for member := range 3 {
		c.connect(3, member)
		c.run(10)
		c.expect(member, "S", "x", fmt.Sprintf(`"seq":%d}`, 2+member))
		urls := c.rigs[member].node.Engine().Broker().Sessions().Info.ConnectURLs
		if health := c.rigs[member].health(); health != healthy || slices.Contains(urls, "n4:4222") {
			t.Errorf("a member reports %s, and advertises %v", health, urls)
		}
	}
	closed := slices.ContainsFunc(stray.orders[1], func(o event.ConnOut) bool { return o.Close })
	if got := stray.read(1); !closed || !strings.Contains(got, `"connect_urls":["n1:4222"]`) {
		t.Errorf("the stray's client got %q; closed: %v", got, closed)
	}

	for member := range 3 {
		c.kill(member)
	}
	c.expect(3, "S", "x", "503")
	if got := stray.handshake(""); got != turnedAway || stray.node.Engine().Obsolete() {
		t.Errorf("a new client got %q; the stream is given up: %v", got, stray.node.Engine().Obsolete())
	}
}

func TestServerWithoutJetStreamLeavesAForeignServerForTheCluster(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	c.expect(0, "S", "x", `"seq":1}`)
	c.addStray("S")
	c.add(func(config *engine.Config) { config.JetStream.Enabled = false })

	for other := 3; other >= 0; other-- {
		c.connect(4, other)
		c.run(10)
	}
	c.expect(4, "S", "x", `"seq":2}`)
}

func TestWhichOfTwoLoneServersGivesWay(t *testing.T) {
	for _, tc := range []struct {
		streams [2][]string
		yields  [2]bool
	}{
		{[2][]string{nil, nil}, [2]bool{false, true}},
		{[2][]string{nil, {"S"}}, [2]bool{true, false}},
		{[2][]string{{"S"}, {"T"}}, [2]bool{false, false}},
	} {
		c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
		for _, streams := range tc.streams {
			if unused := c.addStray(streams...).node.Engine().Unused(); unused != (streams == nil) {
				t.Errorf("a server with the streams %v is unused: %v", streams, unused)
			}
		}
		c.connect(0, 1)
		c.run(30)

		for i, r := range c.rigs {
			yields, refuses := r.node.Engine().Obsolete(), r.handshake("") == turnedAway
			if yields != tc.yields[i] || refuses != yields {
				t.Errorf("with the streams %v, server %d yields: %v; refuses clients: %v", tc.streams, i, yields, refuses)
			}
		}
	}
}

// A member that starts may meet a server of a larger cluster before its own.
func TestMemberThatGaveWayReturnsWithItsCluster(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(1, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	hello := c.addStray("S").node.Engine().Hello()
	hello.Standing.Servers = 5
	c.down[3] = true

	c.kill(0)
	member := c.rigs[0]
	member.restart()
	c.down[0] = false
	member.node.Step(event.Input{Kind: event.PeerUp, Peer: hello.ID, Hello: &hello})
	if got := member.handshake(""); got != turnedAway {
		t.Fatalf("alone with the larger cluster: %q", got)
	}

	c.connect(0, 1) // which n2 closes, having begun it with an outsider
	c.connect(0, 1)
	c.connect(0, 2)
	c.run(40)
	c.expect(0, "S", "x", `"seq":1}`)
	if got := member.health(); got != healthy {
		t.Error(got)
	}
}

func TestServersThatARescueGaveUpLearnIt(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	c.asker("app", 0)("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	c.kill(1)
	c.kill(2)
	c.run(60)
	c.asker("sys", 0)(rescueSubject, `{"quorum_needed":1}`, `"new_quorum":1`)

	c.restart(1)
	c.restart(2)
	c.run(60)
	for _, lost := range []int{1, 2} {
		c.asker("app", lost)("S", "x", "503")
		if got := c.rigs[lost].health(); !strings.Contains(got, "a rescue has given up this server") {
			t.Errorf("n%d reports %s", lost+1, got)
		}
	}
}

func TestRemovedServerServesOnlyOperators(t *testing.T) {
	c := newClusterOf(t, 4, systemUsers(t))
	c.asker("sys", 3)("$JS.API.SERVER.REMOVE", `{"peer":"n4"}`, `"success":true`)
	c.run(5)
	if app, sys := c.rigs[3].handshake("app"), c.rigs[3].handshake("sys"); app != turnedAway || sys != "PONG\r\n" {
		t.Errorf("an application gets %q, and an operator %q", app, sys)
	}
}

func TestRescuedStreamIsReachedAtALowerTerm(t *testing.T) {
	c := newClusterOf(t, 5, func(config *engine.Config) {
		systemUsers(t)(config)
		config.Cluster.Tags = []string{config.ServerName}
		config.Accounts[0].JetStream.MaxStore = 10_000
	})
	sys, app := c.asker("sys", 4), c.asker("app", 4)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3,"placement":{"tags":["!n4","!n5"]}}`, `"created"`)
	app("S", "x", `"seq":1}`)
	app("$JS.API.STREAM.CREATE.T", `{"name":"T","placement":{"tags":["n5"]}}`, `"created"`)
	c.kill(0)
	large := strings.Repeat("x", 3000)
	c.run(30)
	app("S", large, `"seq":2}`)
	for range 8 {
		c.run(30)
		app("$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`)
	}
	before := c.rigs[1].replica(meta.FirstGroup).Term()
	app("T", large, "resource limits exceeded")

	c.kill(1)
	c.kill(2)
	c.restart(0)
	c.run(60)
	sys("$JS.API.SERVER.REMOVE", `{"peer":"n2"}`, `"success":true`)
	sys("$JS.API.SERVER.REMOVE", `{"peer":"n3"}`, `"success":true`)
	sys(rescueSubject, `{"quorum_needed":1,"account":"APP","stream":"S"}`, `"new_quorum":1`)
	if after := c.rigs[0].replica(meta.FirstGroup).Term(); after >= before {
		t.Fatalf("the term went from %d to %d", before, after)
	}
	app("S", "x", `"seq":2}`)
	c.run(5)
	app("T", large, `"seq":1}`) // what the rescue has lost counts no more
}

func TestRemovalOfADeadHolderHarmsOnlyItsStream(t *testing.T) {
	c := newClusterOf(t, 4, systemUsers(t))
	name, app := c.streamOn(3), c.asker("app", 0)
	c.kill(3)
	c.asker("sys", 0)("$JS.API.SERVER.REMOVE", `{"peer":"n4"}`, `"success":true`)
	c.run(80)
	for _, r := range c.rigs[:3] {
		if got := r.health(); got != healthy {
			t.Errorf("a survivor reports %s", got)
		}
	}
	app(name, "x", "which was removed")
	app("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q}`, name), "which was removed")

	c.restart(3)
	c.run(100)
	app(name, "x", `"seq":2}`)
}

func TestMemoryStreamsOutliveTheirCluster(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	app := c.asker("app", 0)
	streams := []struct {
		name     string
		replicas int
	}{{"HERE", 1}, {"MOVED", 1}, {"REPLICATED", 3}}
	for _, s := range streams {
		app("$JS.API.STREAM.CREATE."+s.name, fmt.Sprintf(`{"name":%q,"storage":"memory","num_replicas":%d}`, s.name, s.replicas), `"created"`)
		app(s.name, "x", `"seq":1}`)
	}
	for _, gone := range []string{"n3", "n2"} {
		c.asker("sys", 0)("$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":%q}`, gone), `"success":true`)
		c.run(100)
	}
	c.kill(1)
	c.kill(2)

	if err := c.aloneAgain(0); err != nil {
		t.Fatal(err)
	}
	c.run(10)
	for _, s := range streams {
		app(s.name, "x", `"seq":2}`)
	}

	// A memory stream that has never been in a cluster still ends with the process.
	app("$JS.API.STREAM.CREATE.NEW", `{"name":"NEW","storage":"memory"}`, `"created"`)
	app("NEW", "x", `"seq":1}`)
	clear(c.rigs[0].out)
	c.restart(0)
	c.run(10)
	app("NEW", "x", `"seq":1}`)
	app("HERE", "x", `"seq":3}`)

	c.rigs[0].config.Cluster = engine.Cluster{Name: "C"}
	clear(c.rigs[0].out)
	c.restart(0)
	c.run(40)
	app("HERE", "x", `"seq":4}`)
	app("MOVED", "x", `"seq":3}`)
}
