package volumes

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/world"
)

// returnLate starts a server without its volume, and later with it. The volume has a replica of which the others have every entry, and one
// that has been outvoted. Only the second is worth the room of a quarantine.
func (r *run) returnLate() {
	r.put("CREATE", "SAME", 3)
	r.put("CREATE", wrongStream, 3)
	r.publish("SAME", wrongStream)
	volume := r.outvote()
	if r.Failed() {
		return
	}
	same, wrong := r.asideSuffix("SAME"), r.asideSuffix(wrongStream)

	r.site.Reinstall(r.a)
	r.site.Invariants.Waive(excuse.InvariantsAfterOldVolume)
	r.shortLogs = true
	r.switchOn(r.a)
	r.awaitHealth()
	// The leader has to know the entry from its checkpoint, several terms later.
	for _, server := range []int{r.b, r.c} {
		r.publish("SAME", "SAME")
		r.site.SwitchOff(server)
		r.switchOn(server)
		r.awaitHealth()
	}

	r.site.Mount(r.a, volume)
	r.switchOn(r.a)
	old := r.site.Invariants.Replica(r.a, "SAME")
	r.cutPowerAfter(r.a, func() bool { return r.site.Invariants.Replica(r.a, "SAME") != old })
	r.awaitHealth()

	dirs := r.site.SetAside(r.a)
	has := func(suffix string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasSuffix(path.Dir(dir), suffix) })
	}
	if has(same) {
		r.Fail("needless-copy", "%s has quarantined a replica of which the leader has every entry: %v", name(r.a), dirs)
	}
	if !has(wrong) {
		r.Fail("not-quarantined", "%s has deleted a replica that an earlier process had stopped because of its digest", name(r.a))
	}
	r.judge("SAME", wrongStream)
}

// asideSuffix returns how the quarantined directories of a stream end.
func (r *run) asideSuffix(stream string) string {
	return fmt.Sprintf("-%x", uint64(r.site.Invariants.Replica(r.b, stream).Group()))
}

// outvote gives the replica of wrongStream on server a a wrong state. It returns the volume as it was just before that replica ended.
func (r *run) outvote() (volume world.Volume) {
	mend := r.site.DropOldMessages(r.a, wrongStream, 1)
	r.publish(wrongStream)
	mend()
	r.site.SwitchOff(r.b) // replicas compare their states after a start
	r.site.SwitchOff(r.c)
	r.switchOn(r.b, r.c)

	own := r.site.Invariants.Replica(r.a, wrongStream)
	r.Expect("a wrong state to be outvoted", func() bool { return own.Broken() != nil })
	for stopped := r.Now(); !r.Failed() && r.site.Invariants.Replica(r.a, wrongStream) == own; {
		volume = r.site.Snapshot(r.a)
		r.Sleep(max(100*time.Microsecond, (r.Now()-stopped)/10))
		if r.Now() > stopped+20*time.Second {
			r.Fail("never-healthy", "an outvoted replica is not replaced")
		}
	}
	return volume
}

// returnLateToOldVolumes lets two old volumes go on while the third server runs without its own. That volume has one more acknowledged
// message, of whose commit its log may not know, and the new history is longer.
func (r *run) returnLateToOldVolumes() {
	r.put("CREATE", "THREE", 3)
	r.publish("THREE")
	r.Sleep(time.Second)
	oldB, oldC := r.site.Snapshot(r.b), r.site.Snapshot(r.c)

	last := message{payload: "only on the late volume"}
	r.site.Connect(r.b).API("THREE", last.payload, &last)
	r.Sleep(time.Second)
	late := r.site.Snapshot(r.a)

	r.site.Reinstall(r.a)
	r.site.Mount(r.b, oldB)
	r.site.Mount(r.c, oldC)
	r.switchOn(r.a, r.b, r.c)
	r.awaitHealth()
	r.publish("THREE", "THREE")

	r.site.Mount(r.a, late)
	r.switchOn(r.a)
	r.judge("THREE")
	r.expectAside([]message{last}, r.a)
}

// cutPowerAfter mostly restarts a server, or all three, soon after something has happened. If it does not happen, nothing is restarted.
func (r *run) cutPowerAfter(server int, happened func() bool) {
	servers := keyed.Pick(r.rand, nil, []int{server}, []int{server}, []int{r.a, r.b, r.c})
	if !r.Await(30*time.Second, happened) {
		return
	}
	r.Sleep(time.Duration(r.rand.LogBetween(1, 100_000)) * time.Microsecond)
	for _, server := range servers {
		r.site.SwitchOff(server)
	}
	r.switchOn(servers...)
}
