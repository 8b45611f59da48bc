package cluster

import (
	"testing"

	"weir/transport/peerwire"
)

// reroute changes the cluster configuration and closes the affected sessions, as Reload does.
func (s *linked) reroute(c Options) {
	s.Lock()
	closeRemoved := s.mesh.Reload(&c)
	s.Unlock()
	closeRemoved()
}

// TestRoutesChangeWhileServersRun adds a dead route and a route to a server, then removes both. The session ends, and comes back only
// because the other server has learned this one's address.
func TestRoutesChangeWhileServersRun(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{})
	gone := Route{Address: free(t)}
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{gone}})
	b.lines.await(t, "Error trying to connect to route "+gone.Address)
	b.reroute(Options{Routes: []Route{gone, a.route()}})
	a.expect("up b")
	b.expect("up a")
	b.reroute(Options{Routes: []Route{gone}})
	b.expect("down 1")
	b.lines.await(t, errRouteRemoved.Error())
	a.expect("down 2")
	a.expect("up b")
	b.expect("up a")
	b.reroute(Options{Routes: []Route{a.route()}}) // one that was learned becomes one of the configuration
	b.Lock()
	r := b.mesh.routes[a.route().Address]
	if r == nil || !r.configured || b.mesh.routes[gone.Address] != nil {
		t.Errorf("routes are %v", b.mesh.routes)
	}
	b.Unlock()
	b.send(1, 7)
	a.expect("from 2: 7")
}

func TestHandshakeThatToldOldAddressesFails(t *testing.T) {
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{})
	a := dialAs(t, b)
	a.say(&peerwire.Greeting{Hello: who{name: "a", id: 1}.hello(), Boot: 1})

	b.mesh.Reintroduce()
	if err := a.conn.Greet(&peerwire.Greeting{Verdict: 1}); err != nil {
		t.Fatal(err)
	}
	b.lines.await(t, errReintroduced.Error())
}

// TestCertificatesBetweenServersAreRenewed rejects a server with another CA until both servers trust that CA.
func TestCertificatesBetweenServersAreRenewed(t *testing.T) {
	server, client := certificates(t)
	otherServer, otherClient := certificates(t)
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{ServerTLS: server, ClientTLS: client})
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{ServerTLS: otherServer, ClientTLS: otherClient, Routes: []Route{a.route()}})
	b.lines.await(t, "Error trying to connect to route")
	a.reroute(Options{ServerTLS: otherServer, ClientTLS: otherClient})
	a.expect("up b")
	b.expect("up a")
}
