package host

import (
	"fmt"
	"net"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/cluster"
	"weir/spec/ident"
	"weir/spec/soak"
)

// TestServersThatCountedThemselvesFoundACluster starts servers whose routes include their own, which they could not tell at the start.
// That is usual on Kubernetes, where a pod's name resolves only after a while.
func TestServersThatCountedThemselvesFoundACluster(t *testing.T) {
	soak.Only(t, soak.Ports)
	routes := make([]cluster.Route, 3)
	listeners := make([]net.Listener, len(routes))
	for i := range routes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners[i], routes[i].Address = l, l.Addr().String()
	}
	var hosts []*Host
	for i, own := range routes {
		_ = listeners[i].Close() // it has kept the port until now
		h := newHost(t, t.TempDir(), func(o *Options) {
			e := &o.Node.Engine
			e.ServerID, e.ServerName, e.Server = fmt.Sprint("N", i), fmt.Sprint("n", i), ident.Server(i+1)
			e.Cluster = engine.Cluster{Name: "C", Expected: 1 + len(routes)}
			o.Cluster = &cluster.Options{Listen: own.Address, Routes: routes}
		})
		defer func() { _ = h.Shutdown() }() // other tests check the end
		hosts = append(hosts, h)
	}
	for i, h := range hosts {
		voters := 0
		h.awaitEngine(patience, func(e *engine.Engine, _ event.Time) bool {
			voters = e.View().Majority().Voters
			return voters == len(routes)
		})
		if voters != len(routes) {
			t.Fatalf("server %d knows a catalog with %d voters", i, voters)
		}
	}
}
