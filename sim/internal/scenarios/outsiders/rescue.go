package outsiders

import (
	"time"

	"weir/model/meta"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
	"weir/spec/ident"
)

// RescueRow is the scenario in which a stream, or the catalog too, loses its majority and is rescued.
var RescueRow = scenario.Row{
	Name: "rescue", PerMille: 18, Nodes: 3, Alone: true, Start: startRescue,
	UnderFaults: scenario.UnderFaults{Span: 12 * time.Second, Progress: []string{sites.NoProgress}},
}

// ORDERS is on the survivor and the lost servers.
const survivor = 0

var lost = []int{1, 2}

const (
	catalogRescue = `{"quorum_needed":1}`
	streamRescue  = `{"quorum_needed":1,"account":"$G","stream":"ORDERS"}`
)

func startRescue(e *scenario.Env) scenario.Running {
	if e.World.Key().Chance(250, "rescue of the catalog") {
		return play(e, 3, 0, (*run).rescueCluster)
	}
	return play(e, 5, 0, (*run).rescueStream)
}

// rescueStream has two servers without a replica, which know the stream's leaders only from their announcements.
func (r *run) rescueStream() {
	remaining := []int{survivor, 3, 4}
	r.create(survivor, "ORDERS", 3, 3, 4)
	r.create(survivor, "BYSTANDER", 3, lost...)
	r.publish("BYSTANDER", remaining...)
	r.loseMajority()

	replaced := r.rand.Chance(500)
	for _, server := range lost {
		if replaced {
			r.reinstall(server)
		} else {
			r.remove(survivor, server)
		}
	}
	r.rescue(remaining[r.rand.Below(len(remaining))], meta.FirstGroup, streamRescue)
	r.endure(remaining...)
	r.publish("ORDERS", remaining...)

	if !replaced {
		r.lostServersReturn()
	}
	r.publish("BYSTANDER", lost...)
	r.moveOn(0, 1, 2, 3, 4)
}

func (r *run) rescueCluster() {
	r.create(survivor, "ORDERS", 3)
	r.loseMajority()

	r.rescue(survivor, meta.Group, catalogRescue)
	r.rescue(survivor, meta.FirstGroup, streamRescue)
	r.endure(survivor)
	r.publish("ORDERS", survivor)

	r.lostServersReturn()
	r.moveOn(0, 1, 2)
}

// loseMajority ends the lost servers, mostly after they have gone on without the survivor. Only what they acknowledge then is not owed.
func (r *run) loseMajority() {
	r.publish("ORDERS", 0, 1, 2)
	r.Sleep(time.Second)

	away := r.rand.Chance(900)
	if away {
		r.site.SwitchOff(survivor)
		c := r.site.Connect(lost[0])
		for range r.rand.Between(3, 6) {
			c.API("ORDERS", "only on the lost servers", nil)
			c.API("$JS.API.STREAM.LEADER.STEPDOWN.ORDERS", "", nil)
		}
	}

	for _, server := range lost {
		r.site.GiveUp(server)
	}
	if away {
		r.site.EndHistory("ORDERS")
		r.site.SwitchOn(survivor, true)
	}
	r.Sleep(noticeTime)
}

func (r *run) rescue(through int, group ident.Group, request string) {
	r.site.Invariants.Rescuing(group)
	r.site.ConnectAs(through, world.SystemUser).API("$JS.API.META.RESCUE", request, nil)
}

// lostServersReturn starts them on their old disks, a majority of the old members, and then lets them join with empty ones.
func (r *run) lostServersReturn() {
	for _, server := range lost {
		r.site.SwitchOn(server, true)
	}
	r.endure(survivor)
	r.Sleep(noticeTime)
	r.publish("ORDERS", survivor)

	for _, server := range lost {
		r.expectOutside(server, nil)
		r.reinstall(server)
	}
}

// moveOn checks that the rescued stream is whole through all servers, also when one of its new replicas leads it.
func (r *run) moveOn(servers ...int) {
	r.endure(servers...)
	r.publish("ORDERS", servers...)
	r.readBack(survivor)

	r.Sleep(noticeTime)
	r.site.SwitchOff(survivor)
	r.publish("ORDERS", servers[1:]...)
	r.readBack(servers[1:]...)
}
