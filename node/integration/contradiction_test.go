package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/replica"
	"weir/spec/gate"
)

// catalogOf is the replica of the catalog on a server, and its state.
func catalogOf(r *rig) (own *replica.Replica, state *meta.Machine) {
	own = r.replica(meta.Group)
	return own, own.Machine().(*meta.Machine)
}

// TestDivergedCatalogIsRepaired corrupts the in-memory catalog on each server in turn, including the leader. The servers identify the
// diverged replica, which adopts the majority's state without a restart and keeps its Raft id.
func TestDivergedCatalogIsRepaired(t *testing.T) {
	gate.Only(t, "starts many servers")

	for victim := range 3 {
		for _, how := range []string{"in use", "at rest", "damaged on the disk as well"} {
			t.Run(fmt.Sprintf("server %d, %s", victim, how), func(t *testing.T) { contradict(t, victim, how) })
		}
	}
}

// contradict corrupts a catalog. If its checkpoint is damaged too, it is fetched from the leader before the divergence is detected; nothing
// may then be removed on the evidence of the leader's copy alone.
func contradict(t *testing.T, victim int, how string) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.JetStream.CheckpointBytes = 1 << 10 })
	create := func(name string) {
		t.Helper()
		body := fmt.Sprintf(`{"name":%q,"subjects":[%q],"num_replicas":3,"storage":"file","retention":"limits","discard":"old"}`, name, name)
		for range 20 {
			if got := c.request(0, "$JS.API.STREAM.CREATE."+name, body); strings.Contains(got, `"config"`) {
				return
			}
			c.run(20)
		}
		t.Fatalf("%s is not created", name)
	}
	for i := range 5 {
		create(fmt.Sprint("S", i))
	}
	const settlingTicks, repairTicks = 300, 2000
	c.run(settlingTicks)

	r := c.rigs[victim]
	before, state := catalogOf(r)
	var lines []string
	for _, other := range c.rigs {
		other.logged = func(line event.LogLine) { lines = append(lines, line.Text) }
	}
	state.Spoil()
	switch how {
	case "damaged on the disk as well":
		damageGroup(t, r, "groups/1/")
	case "in use":
		for i := range 10 {
			create(fmt.Sprint("T", i))
		}
	}

	// The wait goes on after the repair, because no stream may be stopped or replaced afterwards either.
	c.run(repairTicks)
	text := strings.Join(lines, "\n")
	noticed := strings.Contains(text, "Stream catalog differs from the majority")
	repaired := strings.Contains(text, "Data of the catalog has been repaired")
	gaveUp := strings.Contains(text, "is stopped") || strings.Contains(text, "will be replaced")
	if !noticed || !repaired || gaveUp {
		t.Fatalf("the log says %q", text)
	}

	create("AFTER")
	c.run(40)
	own, state := catalogOf(r)
	if own.ID() != before.ID() || own.Broken() != nil {
		t.Errorf("replica %d has taken the place of %d: %v", own.ID(), before.ID(), own.Broken())
	}
	for i, other := range c.rigs {
		_, otherState := catalogOf(other)
		if otherState.Applied() != state.Applied() || otherState.Digest() != state.Digest() {
			t.Errorf("server %d has digest %x at %d, the one that was wrong %x at %d", i, otherState.Digest(), otherState.Applied(), state.Digest(), state.Applied())
		}
	}

	// The repair must have reached the disk.
	r.forgetRequestConn()
	c.restart(victim)
	c.run(100)
	for i := range 5 {
		if got := c.request(victim, fmt.Sprint("S", i), "x"); !strings.Contains(got, `"seq":1`) {
			t.Fatalf("publish: %s", got)
		}
	}
}
