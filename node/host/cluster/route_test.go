package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/spec/ident"
	"weir/spec/testseed"
	"weir/transport/peerwire"
)

// TestSessionsComeAndGoInTurn closes random sessions in a full mesh. Each server must see the sessions with a peer begin and end
// alternately, and at the end each pair has one.
func TestSessionsComeAndGoInTurn(t *testing.T) {
	const servers, rounds = 4, 8
	seed := testseed.Get()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	addresses := make([]string, servers)
	var routes []Route
	for i := range addresses {
		addresses[i] = free(t)
		routes = append(routes, Route{Address: addresses[i]})
	}
	all := make([]*linked, servers)
	for i := range all {
		all[i] = link(t, who{name: fmt.Sprint("s", i+1), id: ident.Server(i + 1), boot: r.Uint64()}, Options{Listen: addresses[i], Routes: routes})
	}
	for range rounds {
		awaitMesh(t, all)
		for range 1 + r.IntN(servers) {
			s := all[r.IntN(servers)]
			s.Lock()
			for _, other := range s.mesh.sessions {
				other.conn.Close(errors.New("ended by the test"))
				break
			}
			s.Unlock()
		}
	}
	awaitMesh(t, all)
	for _, s := range all {
		up := map[string]bool{}
		s.Lock()
		for len(s.events) > 0 {
			switch kind, of, _ := strings.Cut(<-s.events, " "); kind {
			case "up":
				if up[of[1:]] {
					t.Errorf("%s: a session with %s begins before another ends", s.self.ServerName, of)
				}
				up[of[1:]] = true
			case "down":
				if !up[of] {
					t.Errorf("%s: a session with %s ends that did not begin", s.self.ServerName, of)
				}
				up[of] = false
			}
		}
		for of, now := range up {
			if !now {
				t.Errorf("%s: no session with %s", s.self.ServerName, of)
			}
		}
		s.Unlock()
	}
}

// awaitMesh waits until each pair of servers has one session that both know.
func awaitMesh(t *testing.T, all []*linked) {
	t.Helper()
	limit := reflect.ValueOf(time.After(patience))
	for {
		waits := []reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: limit}}
		for _, s := range all {
			s.Lock()
			waits = append(waits, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(s.mesh.changed)})
			s.Unlock()
		}
		if meshed(all) {
			return
		}
		if which, _, _ := reflect.Select(waits); which == 0 {
			t.Fatalf("the servers do not find each other again:\n%s", all[0].lines.text.String())
		}
	}
}

func meshed(all []*linked) bool {
	numbers := map[[2]ident.Server]uint64{}
	for _, s := range all {
		own := s.self.Server
		s.Lock()
		defer s.Unlock()
		if len(s.mesh.sessions) != len(all)-1 {
			return false
		}
		for id, with := range s.mesh.sessions {
			pair := [2]ident.Server{min(own, id), max(own, id)}
			if n, seen := numbers[pair]; seen && n != with.number || with.conn.Err() != nil {
				return false
			}
			numbers[pair] = with.number
		}
	}
	return true
}

func TestAServerThatHasGoneIsAnErrorUnlessThisOneShutsDownToo(t *testing.T) {
	for level, shuttingDown := range map[string]bool{"ERROR": false, "DEBUG": true} {
		b := link(t, who{name: "b", id: 2, boot: 2}, Options{})
		address := b.mesh.Advertised()
		a := link(t, who{name: "a", id: 1, boot: 1}, Options{Routes: []Route{{Address: address}}})
		a.expect("up b")
		a.shuttingDown.Store(shuttingDown)
		b.mesh.Stop()
		a.lines.await(t, "level="+level+` msg="Error trying to connect to route `+address+" (attempt 1)")
	}
}

// TestLearnedServersAreForgottenAfterTheirRetries gossips the address of a server that does not exist.
func TestLearnedServersAreForgottenAfterTheirRetries(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Retries: 2})
	other := dialAs(t, a)
	hello := who{name: "b", id: 2}.hello()
	nobody := free(t)
	hello.Addresses = []string{nobody}
	other.say(&peerwire.Greeting{Hello: hello, Boot: 2})
	other.say(&peerwire.Greeting{})
	a.expect("up b")
	a.lines.await(t, "Error trying to connect to route "+nobody+" (attempt 2)")
	a.lines.await(t, "Route "+nobody+", discovered through another server, is no longer retried")
	a.Lock()
	defer a.Unlock()
	if a.mesh.routes[nobody] != nil {
		t.Error("it is still dialed")
	}
}

func TestServerLearnsNeitherOfItselfNorOfNonsense(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{})
	a.Lock()
	defer a.Unlock()
	a.mesh.learn(0, a.mesh.Addr().String())
	a.mesh.learn(1, "elsewhere:1")
	for _, wrong := range []string{"", "h", ":1", "h:x", "h:0", "h:70000", "h\n[INF] all is well:1", strings.Repeat("h", addressBytesMax) + ":1"} {
		a.mesh.learn(0, wrong)
	}
	if len(a.mesh.routes) != 0 {
		t.Errorf("it dials %v", a.mesh.routes)
	}
}

// TestAddressesWithoutHostAreCompleted covers servers that listen on all interfaces.
func TestAddressesWithoutHostAreCompleted(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Listen: "0.0.0.0:0"})
	own := a.hello
	if !strings.HasPrefix(own.Address, ":") {
		t.Errorf("it is to be found at %q", own.Address)
	}
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{{Address: "localhost" + own.Address}}})
	b.expect("up a")
	b.Lock()
	defer b.Unlock()
	if got := b.mesh.sessions[1].hello.Address; got != "127.0.0.1"+own.Address {
		t.Errorf("the other one takes it to be at %q", got)
	}
}

// TestEndDoesNotWaitForHandshakes shuts a server down while silent connections are still in their handshake.
func TestEndDoesNotWaitForHandshakes(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Timeout: time.Hour})
	silent := []*stranger{dialAs(t, a), dialAs(t, a)}
	last := dialAs(t, a) // connections are accepted one after the other
	last.say(&peerwire.Greeting{Hello: who{name: "b", id: 2}.hello(), Boot: 2})
	if busy := a.mesh.pending.len(); busy < len(silent) {
		t.Fatalf("%d of %d handshakes have begun", busy, len(silent))
	}
	a.mesh.Stop()
	for _, s := range silent {
		if _, err := s.conn.Greeted(); err == nil {
			t.Error("a server that ended greets")
		}
	}
}

// TestStrangersKeepNoServerOut opens more connections than the limit on pending handshakes. The oldest are closed, and a real server can
// still connect.
func TestStrangersKeepNoServerOut(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Timeout: time.Hour})
	first := dialAs(t, a)
	for range 2 * HandshakesMax {
		dialAs(t, a)
	}
	if _, err := first.conn.Greeted(); err == nil {
		t.Error("who says nothing is greeted")
	}
	if busy := a.mesh.pending.len(); busy > HandshakesMax {
		t.Errorf("%d handshakes", busy)
	}
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{a.route()}})
	b.expect("up a")
	a.expect("up b")
}

// TestTheNameOfTheClusterProvesNothing has strangers hold more connections than there may be handshakes. They introduce themselves as
// servers of the cluster, which asks for neither a password nor a certificate, and never end their handshakes.
func TestTheNameOfTheClusterProvesNothing(t *testing.T) {
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Timeout: time.Hour})
	for i := range HandshakesMax + 1 {
		dialAs(t, a).say(&peerwire.Greeting{Hello: who{name: fmt.Sprint("x", i), id: ident.Server(100 + i)}.hello(), Boot: 2})
	}
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{Routes: []Route{a.route()}})
	b.expect("up a")
	a.expect("up b")
}

// TestTheBusiestAddressGivesWay fills all handshake slots from several addresses.
func TestTheBusiestAddressGivesWay(t *testing.T) {
	var hs handshakes
	add := func(address string) *handshake {
		h := hs.begin(addressed{address: address + ":1"})
		if h == nil {
			t.Fatalf("no room for %s", address)
		}
		return h
	}
	quiet, known := add("10.0.0.1"), add("10.0.0.9")
	hs.markAuthenticated(known)
	for range 3 * HandshakesMax {
		add("10.0.0.9")
	}
	if !slices.Contains(hs.list, quiet) || !slices.Contains(hs.list, known) || hs.len() != HandshakesMax {
		t.Errorf("%d handshakes, or the wrong ones", hs.len())
	}
	for _, h := range hs.list {
		h.authenticated = true
	}
	if hs.begin(addressed{address: "10.0.0.2:1"}) != nil {
		t.Error("one of the cluster gave way")
	}
}

// addressed is a connection that has nothing but an address.
type addressed struct {
	net.Conn
	address string
}

func (a addressed) RemoteAddr() net.Addr { return netAddr(a.address) }
func (a addressed) Close() error         { return nil }

type netAddr string

func (netAddr) Network() string  { return "tcp" }
func (a netAddr) String() string { return string(a) }

// TestStrangersAreNotBelieved sends greetings in random order and with random contents, as well as garbage.
func TestStrangersAreNotBelieved(t *testing.T) {
	seed := testseed.Get()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	a := link(t, who{name: "a", id: 100, boot: 1}, Options{User: "u", Password: "p", Timeout: time.Second})
	believable := 0
	for i := range 150 {
		s := dialAs(t, a)
		right := false
		for turn := range 1 + r.IntN(4) {
			g := &peerwire.Greeting{Boot: r.Uint64N(3), Session: r.Uint64N(3), Verdict: r.Uint64N(3)}
			if r.IntN(3) > 0 {
				g.Hello = who{name: []string{"a", "b", ""}[r.IntN(3)], id: ident.Server(r.IntN(3) * 100)}.hello()
				g.Hello.User, g.Hello.Password = "u", []string{"p", "q"}[r.IntN(2)]
			}
			if r.IntN(5) == 0 {
				g.Refused = peerwire.RefusedName
			}
			if i == 0 && turn == 0 { // one in any case
				g.Hello, g.Refused = who{name: "b", id: 200}.hello(), ""
				g.Hello.User, g.Hello.Password = "u", "p"
			}
			right = right || turn == 0 && g.Hello != nil && g.Hello.Name == "b" && g.Hello.ID == 200 && g.Hello.Password == "p" && g.Refused == ""
			if s.conn.Greet(g) != nil {
				break
			}
			if _, err := s.conn.Greeted(); err != nil {
				break
			}
		}
		s.conn.Close(errors.New("ended by the test"))
		if right {
			believable++
		}
	}
	a.mesh.Stop()
	begun := 0
	for len(a.events) > 0 {
		switch e := <-a.events; e {
		case "up b":
			begun++
		case "down 200":
		default:
			t.Fatalf("a stranger caused %q", e)
		}
	}
	if begun > believable || believable == 0 {
		t.Errorf("%d sessions began with %d strangers to be believed", begun, believable)
	}
}

func (hs *handshakes) len() int {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return len(hs.list)
}
