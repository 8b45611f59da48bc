package cluster

import (
	"testing"

	"weir/transport/peerwire"
)

const forgotten = ", discovered through another server, is no longer retried: "

// withAbsentServer returns the server a, which has discovered the server b and has then lost it, and the address at which b was.
func withAbsentServer(t *testing.T) (a *linked, address string) {
	t.Helper()
	a = link(t, who{name: "a", id: 1, boot: 1}, Options{})
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{a.route()}})
	a.expect("up b")
	address = b.route().Address
	b.mesh.Stop()
	a.expect("down 2")
	return a, address
}

func (s *linked) dials(address string) bool {
	s.Lock()
	defer s.Unlock()
	return s.mesh.routes[address] != nil
}

func TestFormerAddressIsForgotten(t *testing.T) {
	for name, c := range map[string]struct {
		newcomer  who
		forgotten bool
	}{
		"its server has moved":         {who{name: "b", id: 2, boot: 3}, true},
		"its server has been replaced": {who{name: "b", id: 3, boot: 3}, true},
		"another server joins":         {who{name: "c", id: 3, boot: 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			a, former := withAbsentServer(t)
			// Another address, so that the newcomer cannot get the former one by chance.
			other := dialAs(t, a)
			hello := c.newcomer.hello()
			hello.Address = "127.0.0.1:1"
			other.say(&peerwire.Greeting{Hello: hello, Boot: c.newcomer.boot})
			other.say(&peerwire.Greeting{})
			a.expect("up " + c.newcomer.name)
			if got := !a.dials(former); got != c.forgotten {
				t.Errorf("the former address is forgotten: %v, want %v", got, c.forgotten)
			}
			if !a.dials(hello.Address) {
				t.Error("the new address is not known")
			}
		})
	}
}

func TestAddressOfARemovedServerIsForgotten(t *testing.T) {
	a, former := withAbsentServer(t)
	a.Lock()
	a.gone = 2
	a.Unlock()
	a.lines.await(t, former+forgotten+"its server has left the cluster")
}

// The server that returns has no routes, so only the other one can connect them.
func TestServerThatWasMerelyDownIsFoundAgain(t *testing.T) {
	a, address := withAbsentServer(t)
	a.lines.await(t, "Error trying to connect to route "+address+" (attempt 4)")
	link(t, who{name: "b", id: 2, boot: 3}, Options{Listen: address})
	a.expect("up b")
}

func TestAddressIsForgottenWithTheRouteToItsServer(t *testing.T) {
	for name, c := range map[string]struct{ stopsFirst, jetStream bool }{
		"the server has stopped":             {stopsFirst: true},
		"the server stops later":             {},
		"only that server has had a catalog": {jetStream: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := link(t, who{name: "b", id: 2, boot: 2, jetStream: c.jetStream}, Options{Listen: "0.0.0.0:0"})
			a := link(t, who{name: "a", id: 1, boot: 1}, Options{Routes: []Route{{Address: "localhost" + b.hello.Address}}})
			a.expect("up b")
			if c.stopsFirst {
				b.mesh.Stop()
				a.expect("down 2")
			}

			a.Lock()
			discovered := "127.0.0.1" + b.hello.Address
			closeRemoved := a.mesh.Reload(&Options{Listen: "127.0.0.1:0", Timeout: patience})
			a.Unlock()
			closeRemoved()
			b.mesh.Stop()
			a.lines.await(t, discovered+forgotten)
		})
	}
}

func TestAddressPassesToTheServerThatIsThereNow(t *testing.T) {
	a, address := withAbsentServer(t)
	a.Lock()
	defer a.Unlock()
	a.mesh.learn(3, address)
	a.mesh.forgetFormerAddresses(&session{hello: &peerwire.Hello{ID: 2, Name: "b", Address: "127.0.0.1:1"}})
	if r := a.mesh.routes[address]; r == nil || r.id != 3 {
		t.Errorf("after two servers have swapped their addresses, the route is %+v", r)
	}
}
