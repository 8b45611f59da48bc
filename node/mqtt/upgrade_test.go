package mqtt_test

import (
	"slices"
	"testing"
	"time"

	"weir/model/meta"
	"weir/model/rules"
	"weir/node/engine"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

func (s *server) catalog() (found *replica.Replica) {
	s.node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if group == meta.Group {
			found = r
		}
	})
	return found
}

// heldCluster returns a cluster at the previous version, the leader of its catalog, and the server that leads neither that nor the sessions.
func heldCluster(t *testing.T) (c *cluster, raiser, gateway *server) {
	c = newCluster(t, 3, func(config *engine.Config) {
		config.HoldVersion = rules.Previous
		i := int(config.Seed)
		config.Pin = func(group ident.Group, _ uint64, _ uint8) int { // the catalog and the sessions elect different servers
			if group == meta.Group {
				return engine.ElectionTicksDefault + 2*i
			}
			return engine.ElectionTicksDefault + 2*(2-i)
		}
	})
	connected(c.servers[0], "first", mqttwire.V311, "", 0)
	if both := c.leader(); both.catalog().Serving() {
		both.kill()
		c.wait(4 * time.Second)
		both.start()
		c.wait(time.Second)
	}
	leader := c.leader()
	raiser = c.servers[slices.IndexFunc(c.servers, func(s *server) bool { return s.catalog().Serving() })]
	gateway = c.servers[slices.IndexFunc(c.servers, func(s *server) bool { return s != leader && s != raiser })]
	return c, raiser, gateway
}

func (c *cluster) releaseVersion() {
	for _, s := range c.servers {
		s.node.Engine().SetHoldVersion(0)
		s.node.StepAll(nil)
	}
}

func TestAGatewayAttachesOnlyWithTheCatalogOfTheLeader(t *testing.T) {
	c, raiser, gateway := heldCluster(t)
	gateway.kill() // ends any attachment
	c.wait(time.Second)
	gateway.start()
	c.wait(2 * time.Second)

	c.clogged = [2]*server{raiser, gateway}
	c.releaseVersion() // adds an entry to the catalog
	c.wait(200 * time.Millisecond)
	d := newDevice(gateway, mqttwire.V311)
	d.send(connectPacket("d", mqttwire.V311))
	c.wait(200 * time.Millisecond)
	if len(d.got) != 0 {
		t.Fatalf("a server with an old catalog has sent %q", d.got)
	}

	c.clogged = [2]*server{}
	c.wait(time.Second)
	if len(d.got) != 1 || gateway.peers[d.id] == nil {
		t.Fatalf("the device has got %q in place of CONNACK: %q", d.got, c.logs)
	}
}
