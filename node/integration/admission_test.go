package integration

import (
	"testing"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// meet begins a session with a server that sends nothing but its handshake.
func (r *rig) meet(id, catalog ident.Server, standing *peerwire.Standing) {
	hello := r.node.Engine().Hello()
	hello.ID, hello.Name, hello.Catalog, hello.Standing = id, id.Short(), catalog, standing
	r.peers = func([]event.PeerOut) {}
	r.node.Step(event.Input{Kind: event.PeerUp, Peer: id, Hello: &hello})
}

func TestReplacedServerDoesNotKeepItsSuccessorAway(t *testing.T) {
	c := newCluster(t, 3)
	replaced := c.rigs[2].node.Engine().Hello()
	heir := c.wipe(2, func(*engine.Config) {})
	c.run(60)
	successor := c.rigs[heir].node.Engine().Hello()
	c.kill(heir)

	member := c.rigs[0].node.Engine()
	if member.AdmitsBoth(&replaced, &successor) || member.AdmitsBoth(&successor, &replaced) {
		t.Error("whichever connects second is refused for its name")
	}
	unknown := successor
	unknown.ID++
	if !member.AdmitsBoth(&successor, &unknown) {
		t.Error("a new server can connect under the name of a connected member")
	}
}

func TestServerBelievesItsRemovalOnlyFromANewerCatalog(t *testing.T) {
	c := newCluster(t, 3)
	for _, tc := range []struct {
		asOf uint64
		want string
	}{{1, "PONG\r\n"}, {1000, turnedAway}} {
		hello := c.rigs[0].node.Engine().Hello()
		hello.Removed, hello.RemovedAsOf = c.rigs[1].config.Server, tc.asOf
		join := &peerwire.Frame{Kind: peerwire.Join, Payload: jsapi.AppendJSON(nil, &hello)}
		c.rigs[1].node.Step(event.Input{Kind: event.FromPeer, Peer: hello.ID, Frames: peerwire.Append(nil, join)})

		if got := c.rigs[1].handshake(""); got != tc.want {
			t.Errorf("removed as of index %d: a client gets %q", tc.asOf, got)
		}
	}
}

// A replica of the catalog that has just joined, or lags, shows no stream.
func TestEmptyReplicaStaysWithItsCluster(t *testing.T) {
	const foreign = 900
	inUse := &peerwire.Standing{Servers: 3, Formed: true, Streams: true}
	for _, tc := range []struct {
		name       string
		member     *peerwire.Standing
		foreigners ident.Server
		want       string
	}{
		{"a member of the previous release", nil, 1, "PONG\r\n"},
		{"outnumbered", inUse, 3, turnedAway},
	} {
		c := &cluster{t: t, unaware: -1, down: map[int]bool{}}
		r := c.addStray()
		r.meet(800, r.config.Server, tc.member)
		for i := range tc.foreigners {
			r.meet(foreign+i, foreign, inUse)
		}
		c.run(30)

		if got, yields := r.handshake(""), r.node.Engine().Obsolete(); got != tc.want || yields {
			t.Errorf("%s: a client gets %q; the replica is given up: %v", tc.name, got, yields)
		}
	}
}

func TestRefusedStartWithoutTheClusterKeepsAMemoryStream(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`, `"created"`)
	c.expect(0, "S", "x", `"seq":1}`)
	for i, r := range c.rigs {
		c.kill(i)
		config := r.config.Cluster
		if c.aloneAgain(i) == nil {
			t.Fatal("a member starts alone")
		}

		r.config.Cluster = config
		r.start()
		c.down[i] = false
		c.connect(i, (i+1)%3)
		c.connect(i, (i+2)%3)
		c.run(40)
	}
	c.expect(0, "S", "x", `"seq":2}`)
}
