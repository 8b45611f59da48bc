package integration

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/broker/subs"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// role is what the other side of a connection is to a server.
type role string

const (
	plainClient    role = "client"
	leafNode       role = "leaf node"
	askingLeafNode role = "leaf node with request_isolation"
	posingLeafNode role = "leaf node with hub: true"
	dialedLeafNode role = "remote with hub: true"
	higherHub      role = "remote"
)

func (r role) actsAsHub() bool { return r == higherHub || r == posingLeafNode }

// party is a client of a server, or the far end of one of its links. It sends whatever the test says, whether or not anybody has interest.
type party struct {
	c    *cluster
	r    *rig
	id   ident.Conn
	role role
}

// join connects a party to a server. login has further fields of its CONNECT, each after a comma.
func (c *cluster) join(server int, as role, login string) party {
	r := c.rigs[server]
	p := party{c: c, r: r, id: ident.Conn(1000 + len(r.parsers)), role: as}
	name := fmt.Sprintf(`"cluster":"site-%d-%d"`, server, p.id)

	switch as {
	case plainClient:
		r.open(p.id, `"headers":true`+login)
	case dialedLeafNode, higherHub:
		p.dial(&event.Uplink{Account: "$G", Hub: as == dialedLeafNode}, name)
	default:
		r.openLeaf(p.id, fmt.Sprintf(`%s,"isolate":%t,"is_hub":%t%s`, name, as == askingLeafNode, as == posingLeafNode, login))
	}
	c.settle()
	return p
}

// dial makes the server open a link to the party, which answers with these fields of INFO.
func (p party) dial(uplink *event.Uplink, info string) {
	r := p.r
	r.parsers[p.id], r.out[p.id] = wire.NewLeafParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}), &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: p.id, Text: "127.0.0.1:5000", ConnType: auth.LeafNode, Uplink: uplink})
	r.send(p.id, "INFO {"+info+"}\r\n")
}

// subscribe subscribes, in a queue group unless group is empty.
func (p party) subscribe(subject, group string) party {
	switch {
	case p.role == plainClient:
		p.r.send(p.id, fmt.Sprintf("SUB %s %s %s/%s\r\n", subject, group, subject, group))
	case group == "":
		p.r.send(p.id, "LS+ "+subject+"\r\n")
	default:
		p.r.send(p.id, "LS+ "+subject+" "+group+" 1\r\n")
	}
	p.c.settle()
	return p
}

// publish sends n messages, and leaves it to the test to settle the cluster. The far end of a link names the groups that it has chosen.
func (p party) publish(n int, subject string, groups ...string) {
	if p.role.actsAsHub() {
		// Only the copy that names the group of the cluster is mapped, or passed on to other hubs.
		name := sha256.Sum256([]byte("C $G"))
		groups = append(groups, fmt.Sprintf("%s%x", subs.SpokeGroupPrefix, name[:8]))
	}

	line := "PUB " + subject
	if p.role != plainClient {
		line = "LMSG " + subject
	}
	if p.role != plainClient && len(groups) > 0 {
		line += " | " + strings.Join(groups, " ")
	}
	p.r.send(p.id, strings.Repeat(line+" 3\r\njob\r\n", n))
}

// received settles the cluster, and counts the messages that the parties have got since the last call.
func received(parties ...party) (n int) {
	for _, p := range parties {
		p.c.settle()
		n += strings.Count(p.r.read(p.id), "\r\njob\r\n")
	}
	return n
}

func TestIsolationStopsMessagesBetweenLeafNodes(t *testing.T) {
	roles := []role{plainClient, leafNode, askingLeafNode, posingLeafNode, dialedLeafNode, higherHub}
	isLeafNode := func(r role) bool { return r != plainClient && r != higherHub }

	for _, isolate := range []bool{false, true} {
		c := newClusterOf(t, 2, func(c *engine.Config) { c.Linked, c.LeafNodes.Isolate = true, isolate })
		var senders []party
		for _, as := range roles {
			senders = append(senders, c.join(0, as, ""))
		}

		for _, as := range roles {
			for server := range c.rigs {
				to := c.join(server, as, "")
				subject := fmt.Sprintf("to.%d.%d", server, to.id)
				to.subscribe(subject+".plain", "").subscribe(subject+".group", "g")

				for _, from := range senders {
					if server != 0 && (from.role.actsAsHub() || as.actsAsHub()) {
						continue // a hub serves each server of the cluster over that server's own link
					}
					from.publish(1, subject+".plain")
					from.publish(1, subject+".group", "g")

					want := 2
					if isLeafNode(from.role) && isLeafNode(as) && (isolate || as == askingLeafNode) {
						want = 0
					}
					if got := received(to); got != want {
						t.Errorf("isolate %t: a %s of server %d gets %d messages of a %s, want %d", isolate, as, server, got, from.role, want)
					}
				}
			}
		}
	}
}

// A server must not choose a member that its message cannot reach, or the group would lose that message.
func TestIsolatedLeafNodeTakesNoShareOfAQueueGroup(t *testing.T) {
	c := newClusterOf(t, 3, func(c *engine.Config) { c.Linked = true })
	isolated, open := c.join(1, askingLeafNode, "").subscribe("jobs", "g"), c.join(2, leafNode, "").subscribe("jobs", "g")

	c.join(0, leafNode, "").publish(100, "jobs", "g")
	if toIsolated, toOpen := received(isolated), received(open); toIsolated != 0 || toOpen != 100 {
		t.Errorf("of 100 messages of a leaf node, the isolated member gets %d and the other %d", toIsolated, toOpen)
	}
	c.join(0, plainClient, "").publish(100, "jobs")
	if toIsolated, toOpen := received(isolated), received(open); toIsolated == 0 || toIsolated+toOpen != 100 {
		t.Errorf("of 100 messages of a client, the isolated member gets %d and the other %d", toIsolated, toOpen)
	}
}

func TestIsolationOutlastsMappingsButNotImports(t *testing.T) {
	c := newClusterOf(t, 2, func(c *engine.Config) {
		c.Linked, c.LeafNodes.Isolate = true, true
		c.Accounts = []engine.Account{{Name: "$G"}, {Name: "B"}}
		c.Shared = []exports.Account{
			{
				Name: "$G", Exports: []exports.Export{{Subject: "news"}, {Kind: exports.Service, Subject: "help"}},
				Mappings: []exports.Mapping{{Subject: "old", Destinations: []exports.Destination{{Subject: "news", Weight: 100}}}},
			},
			{Name: "B", Imports: []exports.Import{{Account: "$G", Subject: "news"}, {Kind: exports.Service, Account: "$G", Subject: "help"}}},
		}
		c.Auth = usersOf(t, "$G", "B")
	})
	site, importingSite, hub := c.join(0, leafNode, loginOf("$G")), c.join(0, leafNode, loginOf("B")), c.join(0, higherHub, "")

	for server := range c.rigs {
		importer := c.join(server, leafNode, loginOf("B")).subscribe("news", "")
		neighbour := c.join(server, leafNode, loginOf("$G")).subscribe("news", "").subscribe("help", "")
		for _, step := range []struct {
			from                    party
			subject                 string
			toNeighbour, toImporter int
		}{
			{from: site, subject: "news", toImporter: 1},
			{from: site, subject: "old", toImporter: 1},
			{from: hub, subject: "old", toNeighbour: 1, toImporter: 1},
			{from: importingSite, subject: "help", toNeighbour: 1},
		} {
			step.from.publish(1, step.subject)
			if n, i := received(neighbour), received(importer); n != step.toNeighbour || i != step.toImporter {
				t.Errorf("a %s publishes %s: on server %d, a leaf node of the account gets %d and one of an importer %d, want %d and %d",
					step.from.role, step.subject, server, n, i, step.toNeighbour, step.toImporter)
			}
		}
	}
}

func TestReloadThatIsolatesLeafNodesMakesThemReconnect(t *testing.T) {
	c := newClusterOf(t, 1, func(c *engine.Config) { c.Linked = true })
	r, site, hub := c.rigs[0], c.join(0, leafNode, ""), c.join(0, higherHub, "")
	connected := func(p party) bool {
		r.send(p.id, "PING\r\n")
		return strings.Contains(r.read(p.id), "PONG")
	}

	for _, isolate := range []bool{false, true} {
		r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100,
			PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 2e9, Users: r.config.Auth, LeafNodes: event.LeafNodes{Isolate: isolate},
		}})
		if toSite, toHub := connected(site), connected(hub); toSite == isolate || !toHub {
			t.Errorf("after a reload with isolate %t, the leaf node is connected: %t, and the hub: %t", isolate, toSite, toHub)
		}
	}
}
