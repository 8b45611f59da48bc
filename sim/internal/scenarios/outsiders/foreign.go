package outsiders

import (
	"time"

	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// ForeignRow is the scenario in which a server that has run alone meets a cluster, joins it, and is removed. In a third of its runs, a
// server has lost its disk instead, and must not found a cluster while it is alone.
var ForeignRow = scenario.Row{
	Name: "foreign", PerMille: 15, Nodes: 3, Alone: true, Start: startForeign,
	UnderFaults: scenario.UnderFaults{Span: 10 * time.Second, Progress: []string{sites.NoProgress}},
}

func startForeign(e *scenario.Env) scenario.Running {
	if e.World.Key().Chance(667, "foreign server") {
		return play(e, 3, 1, (*run).meetForeignServer)
	}
	return startEmptySeed(e)
}

func (r *run) meetForeignServer() {
	r.create(0, "ORDERS", 3, 3)
	r.publish("ORDERS", 0, 1, 2)

	// The stray is a further server, or a member that has lost its disk.
	stray, members := 3, []int{0, 1, 2}
	if r.rand.Chance(300) {
		r.Sleep(time.Second)
		stray, members = 0, members[1:]
	}
	hasStream := r.rand.Chance(750)
	r.runAlone(stray, hasStream)

	r.site.SwitchOn(stray, true)
	r.endure(members...)
	r.Sleep(time.Duration(r.rand.Below(1000)) * time.Millisecond)
	r.publish("ORDERS", members...)
	r.Sleep(noticeTime)
	r.publish("ORDERS", members...)
	r.readBack(members...)
	r.expectOutside(stray, nil)

	if r.rand.Chance(500) {
		r.restartAround(stray, members)
	}
	r.join(stray, hasStream)
	r.endure(members...)
	r.publish("ORDERS", stray)
	r.readBack(stray)

	client := r.site.Connect(stray)
	r.remove(members[0], stray)
	r.Sleep(noticeTime)
	r.expectOutside(stray, client)
	r.readBack(members[0])
}

// runAlone gives a server a catalog of its own. Each start raises its terms.
func (r *run) runAlone(server int, withStream bool) {
	r.site.Estrange(server)
	for range r.rand.Between(1, 4) {
		r.site.SwitchOn(server, false)
		r.Sleep(time.Second / 4)
		if withStream {
			r.create(server, "ORDERS", 1)
		}
		r.site.SwitchOff(server)
	}
}

// restartAround stops the whole cluster, so that its clients try the stray server, and starts it again.
func (r *run) restartAround(stray int, members []int) {
	for _, server := range members {
		r.site.SwitchOff(server)
	}
	r.Sleep(time.Second)
	r.expectOutside(stray, nil)

	for _, server := range members {
		r.site.SwitchOn(server, true)
		r.Sleep(time.Duration(r.rand.Below(1000)) * time.Millisecond)
	}
	r.publish("ORDERS", members...)
}

// join makes a member of the stray server. Only the operator may give up a stream.
func (r *run) join(stray int, hasStream bool) {
	if yields := r.site.Yields(stray); yields == hasStream {
		r.Fail("wrong-yield", "%s has a stream: %v; it gives up its catalog: %v", name(stray), hasStream, yields)
	}
	if hasStream {
		r.reinstall(stray)
		return
	}

	if err := r.site.Yield(stray); err != nil {
		r.Fail("wrong-yield", "%s cannot set its data aside: %v", name(stray), err)
	}
	r.site.SwitchOn(stray, true)
}
