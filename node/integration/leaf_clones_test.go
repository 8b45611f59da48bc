package integration

import (
	"slices"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/wire"
)

// likeShop gives a site the name and the domain of all clones of one disk. All sites of these tests have the same data directory.
func likeShop(c *engine.Config) { c.ServerName, c.JetStream.Domain = "shop", "shop" }

func TestClonesThatDifferOnlyInTheirUsersHaveQueuesOfTheirOwn(t *testing.T) {
	for _, firstIsOffline := range []bool{false, true} {
		users := usersNamed(t, map[string]auth.PermissionsConfig{"north": {}, "south": {}})
		f := newLinkedSites(t, users, 0)
		north := f.addSite(0, users, event.Uplink{User: "north"}, likeShop)
		got, c := f.connectValve(north, "t"), f.newCommander(f.hub.rigs[0], "admin")

		heal := func(event.Uplink) {}
		if firstIsOffline {
			heal = f.cutLink()
		}
		c.publish(1)
		f.connectValve(f.addSite(1, users, event.Uplink{User: "south"}, likeShop), "other")
		c.publish(1)
		f.runFor(time.Second)
		heal(event.Uplink{User: "north"})
		if !slices.Equal(got(), c.sent) {
			t.Errorf("offline %v, the first clone has got %v of %v", firstIsOffline, got(), c.sent)
		}
	}
}

func TestSiteKeepsItsQueueWithANewUser(t *testing.T) {
	for _, how := range []string{"after a restart", "beside its dead link"} {
		users := usersNamed(t, map[string]auth.PermissionsConfig{"old": {}, "new": {}})
		f := newLinkedSites(t, users, 0)
		site := f.addSite(0, users, event.Uplink{User: "old", Remote: "hub"})
		got, c := f.connectValve(site, "t"), f.newCommander(f.hub.rigs[0], "admin")

		if how == "after a restart" {
			f.cutLink()
			site.config.ServerID = "Nrestarted"
			site.restart()
			f.connectDevice(site, valveConn, "admin")
		} else {
			site.node.Step(event.Input{Kind: event.Closed, Conn: f.wires[0].conn, Reason: wire.ClientClosed}) // the hub is not told
			f.wires = nil
		}
		c.publish(1)
		f.runFor(time.Second)

		f.wires = []leafWire{{hub: f.hub.rigs[1], site: site, conn: 700}}
		f.open(f.wires[0], event.Uplink{User: "new", Remote: "hub"})
		f.runFor(3 * time.Second)
		if !slices.Equal(got(), c.sent) {
			t.Errorf("%s, the site has got %v of %v", how, got(), c.sent)
		}
	}
}
