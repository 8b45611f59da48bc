package volumes

import (
	"fmt"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/world"
)

// replicated are the streams of grow.
var replicated = []string{"THREE", "TWO", "SCALED", "LATER"}

// grow takes snapshots of all servers, and then lets streams go on, gain replicas and begin.
func (r *run) grow() (old [3]world.Volume) {
	r.put("CREATE", "THREE", 3)
	r.put("CREATE", "TWO", 2, "!"+name(r.b))
	r.put("CREATE", "SCALED", 1, name(r.a))
	r.publish("THREE", "TWO", "SCALED")
	for server := range old {
		old[server] = r.site.Snapshot(server)
	}

	r.put("CREATE", "LATER", 1, name(r.a))
	r.put("UPDATE", "SCALED", 3)
	r.put("UPDATE", "LATER", 3)
	r.publish(replicated...)
	return old
}

func (r *run) restoreOne() {
	old := r.grow()
	r.site.Mount(r.a, old[r.a])
	r.Sleep(time.Duration(r.rand.Below(2)) * 3 * time.Second)
	r.switchOn(r.a)
	r.judge(replicated...)
	r.mountWrongSnapshot()
}

// restoreTwo leaves one intact server, which may be restarted too.
func (r *run) restoreTwo() {
	old := r.grow()
	r.site.Mount(r.a, old[r.a])
	r.site.Mount(r.b, old[r.b])
	if r.rand.Chance(500) {
		r.site.SwitchOff(r.c)
		r.switchOn(r.c)
	}
	r.switchOn(r.a, r.b)
	r.judge(replicated...)
}

// restoreAll uses snapshots of three moments, and starts the newest last.
func (r *run) restoreAll() {
	old := r.grow()
	old[r.b] = r.site.Snapshot(r.b)
	r.publish(replicated...)
	old[r.c] = r.site.Snapshot(r.c)

	owed := len(r.acked)
	r.publish(replicated...)
	r.takeSince(owed)
	for server, volume := range old {
		r.site.Mount(server, volume)
	}
	r.switchOn(r.a, r.b, r.c)
	r.judge(replicated...)
	r.restoreAcrossShrinking()
}

// restoreAcrossShrinking leaves the newest copy of a stream on a server from which the newest catalog has removed it.
func (r *run) restoreAcrossShrinking() {
	r.put("CREATE", "SHRUNK", 1, name(r.a))
	r.put("UPDATE", "SHRUNK", 3)
	r.publish("SHRUNK")
	oldA, owed := r.site.Snapshot(r.a), len(r.acked)
	r.publish("SHRUNK")
	oldB, onlyOnB := r.site.Snapshot(r.b), r.takeSince(owed)
	r.put("UPDATE", "SHRUNK", 1) // its leader keeps it

	r.site.Mount(r.a, oldA)
	r.site.Mount(r.b, oldB)
	order := keyed.Pick(r.rand, [2]int{r.a, r.b}, [2]int{r.b, r.a})
	r.switchOn(order[0])
	r.Sleep(keyed.Pick(r.rand, 0, 7*time.Second))
	r.switchOn(order[1])
	r.judge("SHRUNK")
	r.expectAside(r.missing(r.a, onlyOnB), r.b)
}

// restoreBehindTheBackOfOne lets two old volumes go on while the intact server is down.
func (r *run) restoreBehindTheBackOfOne() {
	r.put("CREATE", "THREE", 3)
	r.put("CREATE", "BUSY", 3)
	r.put("CREATE", "OWN", 1, name(r.c))
	r.publish("THREE")
	oldA, oldB := r.site.Snapshot(r.a), r.site.Snapshot(r.b)
	r.publish("OWN")

	owed := len(r.acked)
	r.put("CREATE", "FORGOTTEN", 3)
	r.publish("THREE", "BUSY", "FORGOTTEN")
	forgotten := r.takeSince(owed)

	r.site.SwitchOff(r.c)
	r.site.Mount(r.a, oldA)
	r.site.Mount(r.b, oldB)
	r.shortLogs = true
	r.switchOn(r.a, r.b)
	r.put("CREATE", "NEW", 3) // in the group of FORGOTTEN
	r.publish("THREE", "NEW")
	for range 8 {
		r.publish("BUSY")
	}

	r.switchOn(r.c)
	r.judge("THREE", "BUSY", "NEW", "OWN")
	r.expectAside(forgotten, r.c)
}

// restoreUnreplicated takes streams back whose source has copied more. It must not skip the messages that use those sequences again.
func (r *run) restoreUnreplicated() {
	r.put("CREATE", "ONE", 1, name(r.a))
	r.put("CREATE", "SHRUNK", 1, name(r.a))
	r.put("UPDATE", "SHRUNK", 3)
	r.publish("ONE", "SHRUNK")
	r.site.Connect(r.b).API("$JS.API.STREAM.CREATE.MIRROR", `{"name":"MIRROR","num_replicas":3,"mirror":{"name":"SHRUNK"}}`, nil)
	old, owed := r.site.Snapshot(r.a), len(r.acked)

	r.put("CREATE", "LATER", 1, name(r.a))
	r.put("UPDATE", "SHRUNK", 1)
	r.site.Connect(r.b).API("$JS.API.STREAM.CREATE.COPY", `{"name":"COPY","num_replicas":3,"sources":[{"name":"ONE"},{"name":"LATER"}]}`, nil)
	r.publish("ONE", "LATER")
	copied := len(r.takeSince(owed))

	r.Sleep(6 * time.Second) // the witnesses write down what they know
	r.site.Mount(r.a, old)
	if r.rand.Chance(500) {
		r.site.SwitchOff(r.b)
		r.site.SwitchOff(r.c)
		r.switchOn(r.b, r.c)
	}
	r.switchOn(r.a)
	r.judge("ONE", "LATER", "SHRUNK")
	mirrored := 0
	for _, m := range r.acked {
		if m.Stream == "SHRUNK" {
			mirrored++
		} else {
			copied++
		}
	}

	r.Sleep(5 * time.Second)
	var info struct{ State struct{ Messages int } }
	r.site.Connect(r.b).API("$JS.API.STREAM.INFO.COPY", "", &info)
	if info.State.Messages != copied {
		r.Fail("same-incarnation", "the source of two streams that went back has %d messages, they have acknowledged %d", info.State.Messages, copied)
	}
	r.site.Connect(r.b).API("$JS.API.STREAM.INFO.MIRROR", "", &info)
	if info.State.Messages != mirrored {
		r.Fail("mirror-stops", "the mirror of a stream that went back and lost no message has %d of %d", info.State.Messages, mirrored)
	}
}

// mountWrongSnapshot starts a server on a volume from before a stream moved to it, and corrects that. Meanwhile an application creates
// its stream again.
func (r *run) mountWrongSnapshot() {
	r.put("CREATE", "MOVED", 1, name(r.b))
	old := r.site.Snapshot(r.a)
	r.put("UPDATE", "MOVED", 1, name(r.a))
	r.Sleep(2 * time.Second)
	r.publish("MOVED")
	newest := r.site.Snapshot(r.a)

	r.site.Mount(r.a, old)
	r.switchOn(r.a)
	r.Sleep(4 * time.Second)
	r.site.SwitchOff(r.b) // an election, which may let it lead the catalog and so handle the requests
	r.site.SwitchOff(r.c)
	r.switchOn(r.b, r.c)
	r.Sleep(4 * time.Second)
	c := r.site.Connect(r.a)
	for _, verb := range []string{"CREATE", "UPDATE"} {
		c.Request("$JS.API.STREAM."+verb+".MOVED", fmt.Appendf(nil, `{"name":"MOVED","placement":{"tags":[%q]}}`, name(r.a)), 5*time.Second)
	}

	r.site.Mount(r.a, newest)
	r.switchOn(r.a)
	r.judge("MOVED")
}

// mountLate starts a server without its volume, and then with it. Meanwhile an application declares its stream, and an operator deletes two
// others, one of them in order to create it elsewhere.
func (r *run) mountLate() {
	for _, stream := range []string{"UNTOUCHED", "DECLARED", "DELETED", "ELSEWHERE"} {
		r.put("CREATE", stream, 1, name(r.a))
	}
	r.put("CREATE", "THREE", 3)
	r.publish("UNTOUCHED", "DECLARED", "THREE")
	owed := len(r.acked)
	r.publish("DELETED", "ELSEWHERE")
	deleted := r.takeSince(owed)

	volume := r.site.Snapshot(r.a)
	r.site.Reinstall(r.a)
	r.site.Invariants.Waive(excuse.InvariantsAfterOldVolume) // they allow no loss of an only replica
	r.switchOn(r.a)
	r.awaitHealth()

	c := r.site.Connect(r.b)
	config := fmt.Appendf(nil, `{"name":"DECLARED","placement":{"tags":[%q]}}`, name(keyed.Pick(r.rand, r.a, r.b)))
	for _, verb := range []string{"CREATE", "UPDATE"} {
		r.Sleep(time.Second)
		if c.Request("$JS.API.STREAM."+verb+".DECLARED", config, 5*time.Second).Succeeded() {
			r.Fail("begun-anew", "STREAM.%s succeeds while the stream's only replica is on a volume that is away", verb)
		}
	}
	c.API("$JS.API.STREAM.DELETE.DELETED", "", nil)
	c.API("$JS.API.STREAM.DELETE.ELSEWHERE", "", nil)
	r.put("CREATE", "ELSEWHERE", 1, name(r.b))
	r.publish("ELSEWHERE", "THREE")

	r.site.Mount(r.a, volume)
	for range 2 {
		r.site.SwitchOff(r.a)
		r.switchOn(r.a)
		r.judge("UNTOUCHED", "DECLARED", "ELSEWHERE", "THREE")
	}
	r.expectAside(deleted, r.a)
}

// cloneAndSwap starts one server on a copy of another's volume, and then exchanges two volumes.
func (r *run) cloneAndSwap() {
	r.put("CREATE", "THREE", 3)
	r.put("CREATE", "ONE", 1, name(r.a))
	r.publish("THREE", "ONE")

	r.site.Mount(r.c, r.site.Snapshot(r.a))
	r.switchOn(r.c)
	r.site.MeetTwins(r.a, r.c)
	if r.site.Yields(r.a) || !r.site.Yields(r.c) || r.site.Yield(r.c) != nil {
		r.Fail("clone-stays", "%s runs on a copy of the volume of %s, and is not the one that gives way", name(r.c), name(r.a))
		return
	}
	r.switchOn(r.c)
	r.judge("THREE", "ONE")

	ofA, ofC := r.site.Snapshot(r.a), r.site.Snapshot(r.c)
	r.site.Mount(r.a, ofC)
	r.site.Mount(r.c, ofA)
	r.switchOn(r.a, r.c)
	r.judge("THREE", "ONE")

	var info struct{ Cluster struct{ Leader string } }
	r.site.Connect(r.b).API("$JS.API.STREAM.INFO.ONE", "", &info)
	if info.Cluster.Leader != name(r.c) {
		r.Fail("wrong-name", "a stream has come to %s with its volume, and is said to be on %q", name(r.c), info.Cluster.Leader)
	}
}

// rollOut replaces one server after another by one that does not suit a stream, for as long as they become healthy.
func (r *run) rollOut() {
	r.put("CREATE", "TAGGED", 3, "ssd")
	r.publish("TAGGED")

	r.untagged = true
	for _, server := range []int{r.a, r.b, r.c} {
		r.site.Reinstall(server)
		r.switchOn(server)
		if !r.healthy(server, 5*time.Second) {
			r.untagged = false // the operator corrects the configuration
			r.site.SwitchOff(server)
			r.switchOn(server)
			break
		}
	}
	r.judge("TAGGED")
	r.shrinkDuringRestart()
}

// shrinkDuringRestart takes a replica from a server that is down. No volume goes back, so it has nothing to keep.
func (r *run) shrinkDuringRestart() {
	r.put("CREATE", "SHRUNK", 3)
	r.publish("SHRUNK")
	r.site.SwitchOff(r.c)
	r.Sleep(6 * time.Second)
	r.put("UPDATE", "SHRUNK", 1)

	faultsBefore := r.FaultsBegun()
	r.switchOn(r.c)
	r.judge("SHRUNK")

	// A fault can keep the remaining replica from reporting, and then this one may be the last.
	undisturbed := r.FaultsBegun() == faultsBefore
	if dirs := r.site.SetAside(r.c); len(dirs) > 0 && undisturbed {
		r.Fail("needless-copy", "%s has set %v aside after an ordinary restart", name(r.c), dirs)
	}
}
