package outsiders

import (
	"slices"
	"time"

	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// startEmptySeed plays the story in which the server that all routes name returns first from an outage, on an empty disk.
func startEmptySeed(e *scenario.Env) scenario.Running {
	const servers = 3

	// The name of the seed decides whether it is the founder.
	seed := int(e.World.Key().Below(servers, "seed server"))
	routes := slices.Repeat([][]int{{seed}}, servers)
	routes[seed] = []int{}
	return playOn(e, world.SiteConfig{Servers: servers, Routes: routes}, func(r *run) { r.returnEmptySeed(seed) })
}

func (r *run) returnEmptySeed(seed int) {
	all := []int{0, 1, 2}
	others := slices.Delete(slices.Clone(all), seed, seed+1)
	r.create(seed, "ORDERS", 3)
	r.publish("ORDERS", all...)
	r.endure(all...)
	r.Sleep(noticeTime) // the others are a majority of the catalog only once both of them vote

	for _, server := range all {
		r.site.SwitchOff(server)
	}
	r.reinstall(seed)

	// However long the seed is alone, an application that declares its stream there must not get a new one.
	r.Sleep(time.Duration(r.rand.LogBetween(10, 60_000)) * time.Millisecond)
	if answer := r.site.Connect(seed).Request("$JS.API.STREAM.CREATE.ORDERS", []byte(`{"name":"ORDERS"}`), noticeTime); answer.Succeeded() {
		r.Fail("outsider-serves", "%s has an empty disk and has met no other server, but answers %s", name(seed), answer)
	}

	if r.rand.Chance(500) {
		slices.Reverse(others)
	}
	for _, server := range others {
		r.site.SwitchOn(server, true)
		r.Sleep(time.Duration(r.rand.LogBetween(1, 10_000)) * time.Millisecond)
	}
	r.endure(others...)
	r.publish("ORDERS", all...)
	r.readBack(all...)
}
