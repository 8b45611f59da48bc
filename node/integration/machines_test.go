package integration

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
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

// keepOnly kills all other servers, and waits until the survivors have noticed.
func (m *machines) keepOnly(survivors ...int) {
	for i := range m.rigs {
		if !slices.Contains(survivors, i) && !m.down[i] {
			m.kill(i)
		}
	}
	m.run(60)
}

// rescue rescues the catalog or the stream S through a server. The rescuer must need only one election.
func (m *machines) rescue(server int, group ident.Group, quorum int) {
	m.t.Helper()
	request := fmt.Sprintf(`{"quorum_needed":%d}`, quorum)
	if group != meta.Group {
		request = fmt.Sprintf(`{"quorum_needed":%d,"account":"APP","stream":"S"}`, quorum)
	}
	r := m.rigs[server]
	if r.out[1] == nil {
		r.open(1, `"user":"sys","pass":"p"`)
		r.send(1, "SUB answer 1\r\n")
	}

	own := r.replica(group)
	before := own.Term()
	r.pub(1, rescueSubject, "answer", request)
	m.runUntil("the rescue ends", func() bool { return strings.Contains(r.out[1].String(), "MSG answer") })
	if got := r.read(1); !strings.Contains(got, `"new_quorum"`) || own.Term() != before+1 {
		m.t.Fatalf("%s took %d terms: %s", request, own.Term()-before, got)
	}
}

// In the catalog, n4 is on standby. In the stream, n1 is outgoing and n4 is incoming.
func TestAJointConfigurationIsRescued(t *testing.T) {
	for _, survivors := range [][]int{{1}, {0, 3}, {1, 3}, {0}, {3}} {
		t.Run(fmt.Sprint(survivors), func(t *testing.T) {
			m := movingStream(t)
			m.awaitJoint()
			m.keepOnly(survivors...)
			last := survivors[len(survivors)-1]
			m.rescue(last, meta.Group, len(survivors))
			m.rescue(last, meta.FirstGroup, 1)
			m.run(60)
			m.asker("app", last)("S", "x", `"seq":2`)
		})
	}
}

func TestAReplicaThatHasJustLostItsVoteRescuesItsStream(t *testing.T) {
	m := movingStream(t)
	m.runUntil("n1 has lost its vote", func() bool { return !m.rigs[0].replica(meta.FirstGroup).Votes() })
	m.keepOnly(0)
	m.rescue(0, meta.Group, 1)
	m.rescue(0, meta.FirstGroup, 1)
	m.run(100)
	m.asker("app", 0)("S", "x", `"seq":2`)

	// The move ends as soon as there is a server for it.
	m.start('b', "")
	m.runUntil("the stream has moved", func() bool {
		own := m.rigs[4].replica(meta.FirstGroup)
		return own != nil && own.SoleVoter() && own.Serving()
	})
	m.asker("app", 4)("S", "x", `"seq":3`)
}

// withStandbys returns a cluster in which n4 and n5 have no vote in the catalog, and n4 has the only replica of the stream S.
func withStandbys(t *testing.T) *machines {
	m := newMachines(t, "abc", 0)
	for range 2 {
		m.start('a', "")
		m.run(40)
	}
	app := m.asker("app", 3)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S","placement":{"tags":["n4"]}}`, `"created"`)
	app("S", "x", `"seq":1`)
	m.run(60)
	return m
}

func TestAStandbyRescuesTheCatalog(t *testing.T) {
	for _, survivors := range [][]int{{3}, {3, 4}, {0, 3}, {0, 3, 4}} {
		t.Run(fmt.Sprint(survivors), func(t *testing.T) {
			m := withStandbys(t)
			m.kill(0) // so that only the standbys know of T
			m.run(60)
			m.asker("app", 3)("$JS.API.STREAM.CREATE.T", `{"name":"T","placement":{"tags":["n4"]}}`, `"created"`)
			m.keepOnly(survivors...)
			if survivors[0] == 0 {
				m.restart(0)
				m.run(60)
			}

			plan, _ := m.rescuePlan(3)
			if len(plan.Survivors)+len(plan.Standbys) != len(survivors) || plan.Majority == nil || *plan.Majority {
				t.Errorf("the plan is %+v", plan)
			}
			m.rescue(3, meta.Group, len(survivors))
			m.run(60)

			// The votes must be in the log, because a restart forgets what the rescue has told Raft.
			for _, i := range survivors {
				m.kill(i)
			}
			for _, i := range survivors {
				m.restart(i)
				clear(m.rigs[i].out)
			}
			m.run(100)
			app := m.asker("app", 3)
			app("$JS.API.STREAM.CREATE.U", `{"name":"U"}`, `"created"`)
			app("S", "x", `"seq":2`)
			app("T", "x", `"seq":1`)
			members := m.rigs[3].replica(meta.Group).Members()
			if len(members) != len(survivors) || slices.ContainsFunc(members, func(m replica.Member) bool { return m.Learner }) {
				t.Errorf("the members are %v", members)
			}
		})
	}
}

func TestAStandbyIsUnhealthyWithoutALeader(t *testing.T) {
	for name, isolate := range map[string]func(m *machines, leader int){
		"the other voters stop": func(m *machines, leader int) { m.keepOnly(leader, 3, 4) },
		"the voters do not reach each other": func(m *machines, _ int) {
			for i := range 9 {
				m.cut[[2]int{i / 3, i % 3}] = true
			}
		},
		"the standby is cut off": func(m *machines, _ int) {
			for i := range 4 {
				m.cut[[2]int{i, 4}], m.cut[[2]int{4, i}] = true, true
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := withStandbys(t)
			standby := m.rigs[4]
			m.runUntil("the catalog rests", standby.replica(meta.Group).Quiesced)
			isolate(m, m.catalogLeader())
			m.run(80)
			if health := standby.health(); strings.Contains(health, `"ok"`) {
				t.Errorf("the standby says %s", health)
			}

			clear(m.cut)
			for i := range m.rigs {
				if m.down[i] {
					m.restart(i)
				}
			}
			m.run(80)
			if health := standby.health(); !strings.Contains(health, `"ok"`) {
				t.Errorf("with a leader, the standby says %s", health)
			}
		})
	}
}

func TestAStandbyKeepsVotersOnOldVolumesWaiting(t *testing.T) {
	m := withStandbys(t)
	old := []*memfs.FS{m.rigs[0].disk.Crash(memfs.KeepAll, 0), m.rigs[1].disk.Crash(memfs.KeepAll, 0)}
	m.asker("app", 3)("$JS.API.STREAM.CREATE.T", `{"name":"T","placement":{"tags":["n4"]}}`, `"created"`)
	m.keepOnly(3, 4)
	for i, volume := range old {
		m.rigs[i].disk = volume
		m.rigs[i].config.Seed += 100
		m.restart(i)
	}
	m.run(100)
	m.restart(2)
	m.run(200)
	clear(m.rigs[2].out)
	m.asker("app", 2)("$JS.API.STREAM.NAMES", "", `["S","T"]`)
}
