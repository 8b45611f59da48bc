package broker

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// network is a few servers without streams whose frames arrive at once, and their clients.
type network struct {
	t       testing.TB
	servers []*server
	up      [][]bool
	clients map[ident.Conn]*testClient
	now     event.Time
	last    ident.Conn
	// hold holds frames back.
	hold bool
	held []parcel
	// session numbers the session that the first server has with the second, where sessions are numbered.
	session map[[2]int]int
	orders  map[ident.Conn]event.ConnOut // the last, without bytes
	logs    []string
}

// testClient is a client: a parser for its input and a buffer for its output.
type testClient struct {
	id     ident.Conn
	at     int
	parser *wire.Parser
	text   strings.Builder
	// unread are bytes that have not been reported as written, with slow set.
	slow   bool
	unread int
}

func serverID(at int) ident.Server { return ident.Server(100 + at) }

func newNetwork(t testing.TB, servers int) *network {
	t.Helper()
	network := &network{t: t, clients: map[ident.Conn]*testClient{}, orders: map[ident.Conn]event.ConnOut{}, session: map[[2]int]int{}, now: event.Time{Mono: 1, Wall: 1_700_000_000_000_000_000}}
	responder, err := auth.NewPermissions(auth.PermissionsConfig{
		Publish: auth.Rules{Deny: []string{">"}}, Subscribe: auth.Rules{Allow: []string{"service"}}, Responses: &auth.Responses{Max: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	users := []auth.User{
		{Name: "a", Password: "a", Account: "A"}, {Name: "b", Password: "b", Account: "B"}, {Name: "s", Password: "s", Account: "SYS"},
		{Name: "n", Password: "n", Account: "N"}, // which the servers do not have yet
		{Name: "r", Password: "r", Account: "A", Permissions: responder},
	}
	for at := range servers {
		authenticator, err := auth.New(auth.Config{Users: users})
		if err != nil {
			t.Fatal(err)
		}
		url := fmt.Sprintf("10.0.0.%d:4222", servers-at)
		network.servers = append(network.servers, newServer(network, at, url, authenticator))
		network.up = append(network.up, make([]bool, servers))
	}
	return network
}

// parcel is a batch of frames in flight.
type parcel struct {
	from, to int
	frames   []byte
	session  int // of the sender, where sessions are numbered
}

// step gives one server an input and runs all resulting work.
func (w *network) step(at int, in event.Input) {
	w.t.Helper()
	w.servers[at].Step(&in)
	w.settle(at)
}

// settle runs all work that results from the servers' inputs.
func (w *network) settle(servers ...int) {
	w.t.Helper()
	var way []parcel
	for _, at := range servers {
		way = w.finish(at, way)
	}
	for len(way) > 0 {
		p := way[0]
		way = way[1:]
		if !w.up[p.from][p.to] {
			continue
		}
		if w.hold {
			w.held = append(w.held, p)
			continue
		}
		w.servers[p.to].Step(&event.Input{Kind: event.FromPeer, Peer: serverID(p.from), Frames: p.frames})
		way = w.finish(p.to, way)
	}
}

// release lets frames arrive that were held back.
func (w *network) release() {
	w.t.Helper()
	w.hold = false
	for _, p := range w.held {
		w.step(p.to, event.Input{Kind: event.FromPeer, Peer: serverID(p.from), Frames: p.frames})
	}
	w.held = nil
}

// finish delivers a server's output to its clients, and queues its frames for peers.
func (w *network) finish(at int, way []parcel) []parcel {
	var out event.Outputs
	w.servers[at].Finish(&out)
	for _, o := range out.Conns {
		c := w.clients[o.Conn]
		c.text.Write(o.Bytes)
		n := len(o.Bytes)
		o.Bytes = nil
		w.orders[o.Conn] = o
		if c.slow {
			c.unread += n
			continue
		}
		w.servers[at].Step(&event.Input{Kind: event.Flushed, Conn: o.Conn, N: n})
	}
	for _, l := range out.Logs {
		w.logs = append(w.logs, l.Text)
	}
	for _, p := range out.Peers {
		to := int(p.To) - 100
		way = append(way, parcel{at, to, p.Frames, w.session[[2]int{at, to}]})
	}
	return way
}

// link begins or ends the session of two servers.
func (w *network) link(a, b int, up bool) {
	w.t.Helper()
	if a == b || w.up[a][b] == up {
		return
	}
	w.up[a][b], w.up[b][a] = up, up
	for _, pair := range [][2]int{{a, b}, {b, a}} {
		in := event.Input{Kind: event.PeerDown, Peer: serverID(pair[1])}
		if up {
			hello := w.servers[pair[1]].hello
			in.Kind, in.Hello = event.PeerUp, &hello
		}
		w.servers[pair[0]].Step(&in)
	}
	w.settle(a, b)
}

// linkAll begins all sessions.
func (w *network) linkAll() {
	w.t.Helper()
	for a := range w.servers {
		for b := range a {
			w.link(a, b, true)
		}
	}
}

// open connects a client of the account.
func (w *network) open(at int, user string) *testClient {
	w.t.Helper()
	w.last++
	c := &testClient{id: w.last, at: at, parser: wire.NewParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20})}
	w.clients[c.id] = c
	w.step(at, event.Input{Kind: event.Opened, Conn: c.id, Text: "127.0.0.1:5000"})
	w.send(c, `CONNECT {"verbose":false,"headers":true,"no_responders":true,"protocol":1,"user":"`+user+`","pass":"`+user+`"}`+"\r\n")
	c.text.Reset()
	return c
}

func (w *network) send(c *testClient, text string) {
	w.t.Helper()
	ops, used, err := c.parser.Feed([]byte(text), nil)
	if err != nil || used != len(text) {
		w.t.Fatalf("parse %q: %d bytes, %v", text, used, err)
	}
	w.step(c.at, event.Input{Kind: event.Ops, Conn: c.id, Ops: ops})
}

func (c *testClient) read() string {
	text := c.text.String()
	c.text.Reset()
	return text
}

func (c *testClient) expect(t *testing.T, want string) {
	t.Helper()
	if got := c.read(); got != want {
		t.Errorf("client %d at server %d got %q, want %q", c.id, c.at, got, want)
	}
}
