package integration

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/model/rules"
	"weir/node/engine"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
)

// machines is a cluster whose servers share machines, which are named by letters.
type machines struct {
	*cluster
	hold rules.Version
	// of has the machine of each server.
	of string
	// exposed has, by the name of a step, a group that the loss of one machine would have stopped during that step.
	exposed map[string]string
}

func newMachines(t *testing.T, of string, hold rules.Version) *machines {
	m := &machines{of: of, hold: hold, exposed: map[string]string{}}
	m.cluster = newClusterOf(t, len(of), func(config *engine.Config) { m.configure(t, config) })
	return m
}

// configure also gives each server its name as a tag, and the tag "late" unless it is one of the first three.
func (m *machines) configure(t *testing.T, config *engine.Config) {
	systemUsers(t)(config)
	i := int(config.Server) - 101
	config.Cluster.Tags = []string{"machine:" + m.of[i:i+1], config.ServerName}
	if i >= 3 {
		config.Cluster.Tags = append(config.Cluster.Tags, "late")
	}
	config.JetStream.UniqueTag, config.HoldVersion = "machine:", m.hold
}

// start adds a server with an empty disk to a machine. It takes the place of a server with the name, unless that is "".
func (m *machines) start(machine rune, name string) {
	i := len(m.rigs)
	m.of += string(machine)
	m.add(func(config *engine.Config) {
		if name != "" {
			config.ServerName = name
		}
		config.Cluster.Expected = 2
		m.configure(m.t, config)
	})
	for j := range i {
		if !m.down[j] {
			m.connect(i, j)
		}
	}
}

// watch lets a step take effect, and notes any moment at which a replica knows of voters that need one of the machines.
func (m *machines) watch(step string, ticks int) {
	for range ticks {
		m.run(1)
		for i, r := range m.rigs {
			r.node.Engine().EachReplica(func(group ident.Group, own *replica.Replica) {
				for _, machine := range m.of {
					elsewhere := func(member replica.Member) bool { return rune(m.of[member.Server-101]) != machine }
					if !m.down[i] && own.Serving() && !replica.Quorum(own.Members(), elsewhere) {
						m.exposed[step] = fmt.Sprintf("group %d needs machine %c: %v", group, machine, own.Members())
					}
				}
			})
		}
	}
	for i, r := range m.rigs {
		if health := r.health(); !m.down[i] && !strings.Contains(health, `"ok"`) && !strings.Contains(health, `"removed"`) {
			m.t.Fatalf("after %s, server %d says %s", step, i+1, health)
		}
	}
	for _, s := range m.rigs[1].replica(meta.Group).Machine().(*meta.Machine).All() {
		if !s.IsConverged() || len(s.Replicas) != 3 {
			m.t.Fatalf("after %s, %s is on %v, and has to leave %v", step, s.Name, s.Replicas, s.Former)
		}
	}
}

// TestNoMachineGetsHalfOfTheVotes does all that an operator does to change where replicas are. Under the rules of the previous version,
// every step but a move to a fourth machine exposes a group.
func TestNoMachineGetsHalfOfTheVotes(t *testing.T) {
	gate.Only(t, "runs servers for many steps")
	for hold, want := range map[rules.Version][]string{
		0: nil,
		rules.Previous: {
			"a drain", "a machine that outgrows the others", "a new placement", "a rebalance", "a removal", "a replacement",
			"growing",
		},
	} {
		m := newMachines(t, "abc", hold)
		sys, app := m.asker("sys", 1), m.asker("app", 1)
		for i := range 3 {
			app(fmt.Sprint("$JS.API.STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d","num_replicas":3}`, i), `"created"`)
		}
		for _, machine := range "aabbcc" {
			m.start(machine, "")
			m.watch("growing", 40)
		}
		app("$JS.API.STREAM.UPDATE.S0", `{"name":"S0","num_replicas":5}`, "server tag not unique")
		app("$JS.API.STREAM.UPDATE.S0", `{"name":"S0","num_replicas":3,"placement":{"tags":["late"]}}`, `"created"`)
		m.watch("a new placement", 80)
		sys("$JS.API.META.REBALANCE.START", "", `"running"`)
		m.watch("a rebalance", 150)
		sys("$JS.API.SERVER.DRAIN", `{"peer":"n4"}`, `"draining"`)
		m.watch("a drain", 80)
		sys("$JS.API.SERVER.REMOVE", `{"peer":"n9"}`, `"success":true`)
		m.watch("a removal", 80)
		m.kill(8)
		for _, machine := range "aa" {
			m.start(machine, "")
			m.watch("a machine that outgrows the others", 40)
		}

		// A stream has only two voters until the successor has caught up, but the dead server's vote was of no use either.
		m.kill(0)
		m.start('a', "n1")
		m.run(60)
		m.watch("a replacement", 20)
		m.start('d', "")
		m.run(40)
		sys("$JS.API.SERVER.DRAIN", `{"peer":"n3"}`, `"draining"`)
		m.watch("a fourth machine", 150)

		if got := slices.Sorted(maps.Keys(m.exposed)); !slices.Equal(got, want) {
			t.Errorf("held at version %d, these steps expose a group: %q", hold, m.exposed)
		}
	}
}

// movingStream returns a cluster whose stream S has just been told to move from n1 to n4 on the same machine.
func movingStream(t *testing.T) *machines {
	m := newMachines(t, "abc", 0)
	app := m.asker("app", 1)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	app("S", "x", `"seq":1`)
	m.start('a', "")
	m.run(40)
	m.asker("sys", 1)("$JS.API.ACCOUNT.STREAM.MOVE.APP.S", `{"server":"n1"}`, `"created"`)
	return m
}

func (m *machines) awaitJoint() {
	m.runUntil("the votes change", func() bool {
		return !slices.ContainsFunc(m.rigs, func(r *rig) bool {
			own := r.replica(meta.FirstGroup)
			return own == nil || !replica.Joint(own.Members())
		})
	})
}

func TestAnyMachineMayFailWhileAReplicaMovesWithinOne(t *testing.T) {
	for _, machine := range "abc" {
		m := movingStream(t)
		m.awaitJoint()
		for i, own := range m.of {
			if own == machine {
				m.kill(i)
			}
		}
		m.run(60)
		app := m.asker("app", strings.IndexFunc(m.of, func(own rune) bool { return own != machine }))
		app("S", "x", `"seq":2`)
		app("$JS.API.STREAM.CREATE.T", `{"name":"T","num_replicas":3}`, `"created"`)

		m.restartAll()
		for _, r := range m.rigs {
			clear(r.out)
		}
		m.watch("the restart", 150)
		m.asker("app", 0)("S", "x", `"seq":3`)
	}
}

func TestAJointConfigurationIsRescued(t *testing.T) {
	for _, survivors := range [][]int{{1}, {0, 3}, {1, 3}} {
		m := movingStream(t)
		m.awaitJoint()
		for i := range m.rigs {
			if !slices.Contains(survivors, i) {
				m.kill(i)
			}
		}
		m.run(60)
		last := survivors[len(survivors)-1] // n4 has no vote in the catalog
		r := m.rigs[last]
		r.open(1, `"user":"sys","pass":"p"`)
		r.send(1, "SUB answer 1\r\n")
		for _, request := range []string{`{"quorum_needed":1}`, `{"quorum_needed":1,"account":"APP","stream":"S"}`} {
			r.pub(1, rescueSubject, "answer", request)
			m.runUntil("the rescue ends", func() bool { return strings.Contains(r.out[1].String(), "MSG answer") })
			if got := r.read(1); !strings.Contains(got, `"new_quorum"`) {
				t.Fatalf("%s with the servers %v: %s", request, survivors, got)
			}
		}
		m.run(60)
		m.asker("app", last)("S", "x", `"seq":2`)
	}
}
