package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// cluster is a set of rigs whose frames are delivered to each other immediately and in order.
type cluster struct {
	t     *testing.T
	rigs  []*rig
	down  map[int]bool
	cut   map[[2]int]bool
	queue []transit
	// unaware is a server that neither sends nor receives frames of the catalog's group; -1 for none.
	unaware int
	// mute is a group whose frames are all dropped, so that it cannot elect a leader; 0 for none.
	mute ident.Group
	// drops, if not nil, picks further frames that are lost.
	drops func(from, to int, f *peerwire.Frame) bool
	// edits, if not nil, may change each frame.
	edits func(f *peerwire.Frame)
	// sentBytes counts the frames of all servers.
	sentBytes int
}

// pass returns the frames that go from one server to another.
func (c *cluster) pass(from, to int, frames []byte) []byte {
	unaware := c.unaware >= 0 && (from == c.unaware || to == c.unaware)
	if !unaware && c.mute == 0 && c.drops == nil && c.edits == nil {
		return frames
	}
	var passed []byte
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		var f peerwire.Frame
		if err == nil {
			err = peerwire.Parse(frame, &f)
		}
		if err != nil {
			c.t.Fatal(err)
		}
		if c.drops != nil && c.drops(from, to, &f) {
			frames = rest
			continue
		}
		if c.edits != nil {
			c.edits(&f)
			frame = peerwire.Append(nil, &f)
		}
		raft := f.Kind == peerwire.Raft
		if lost := unaware && (f.Kind == peerwire.Beat || raft && f.Group == meta.Group) || raft && f.Group == c.mute; !lost {
			passed = append(passed, frame...)
		}
		frames = rest
	}
	return passed
}

type transit struct {
	from, to int
	frames   []byte
}

func newCluster(t *testing.T, n int) *cluster {
	t.Helper()
	return newClusterOf(t, n, func(*engine.Config) {})
}

// newClusterOf is newCluster with a change to the configuration of every server.
func newClusterOf(t *testing.T, n int, change func(*engine.Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}, cut: map[[2]int]bool{}}
	for range n {
		c.add(func(config *engine.Config) {
			config.Cluster.Expected = n
			change(config)
		})
	}
	for i := range c.rigs {
		for j := range i {
			c.connect(i, j)
		}
	}
	if n == 1 {
		c.foundAlone()
	}
	c.run(40)
	return c
}

// foundAlone makes a cluster of the only server, which would not found one. It gets its catalog from a start without a cluster.
func (c *cluster) foundAlone() {
	r := c.rigs[0]
	clustered := r.config.Cluster
	r.config.Cluster = engine.Cluster{}
	r.restart()
	r.config.Cluster = clustered
	r.restart()
}

// add starts another server, which has no sessions yet.
func (c *cluster) add(change func(*engine.Config)) {
	c.t.Helper()
	i := len(c.rigs)
	r := newRig(c.t, func(config *engine.Config) {
		config.ServerName = fmt.Sprintf("n%d", i+1)
		config.ServerID = fmt.Sprintf("NTEST%d", i+1)
		config.Server = ident.Server(101 + i)
		config.Seed, config.Boot = uint64(7+i), uint64(1+100*i)
		config.Cluster = engine.Cluster{Name: "C"}
		change(config)
	})
	if i > 0 {
		r.now.Wall = c.rigs[0].now.Wall
	}
	r.peers = func(out []event.PeerOut) {
		for _, o := range out {
			to := int(o.To) - 101
			c.sentBytes += len(o.Frames)
			c.queue = append(c.queue, transit{i, to, c.pass(i, to, o.Frames)})
		}
	}
	c.rigs = append(c.rigs, r)
}

func (c *cluster) connect(i, j int) {
	hi, hj := c.rigs[i].node.Engine().Hello(), c.rigs[j].node.Engine().Hello()
	c.rigs[i].node.Step(event.Input{Kind: event.PeerUp, Peer: hj.ID, Hello: &hj})
	c.rigs[j].node.Step(event.Input{Kind: event.PeerUp, Peer: hi.ID, Hello: &hi})
	c.settle()
}

// settle delivers frames and executes storage operations until none are left.
func (c *cluster) settle() {
	for {
		for i, r := range c.rigs {
			if !c.down[i] {
				r.settle()
			}
		}
		if len(c.queue) == 0 {
			return
		}
		c.deliver()
	}
}

// deliver delivers the frames that are under way, but not those that they cause.
func (c *cluster) deliver() {
	queue := c.queue
	c.queue = nil
	for _, q := range queue {
		if c.down[q.to] || c.down[q.from] || c.cut[[2]int{q.from, q.to}] {
			continue
		}
		c.rigs[q.to].node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
		c.rigs[q.to].settle()
	}
}

// run lets time pass, in ticks of Raft.
func (c *cluster) run(ticks int) {
	for range ticks {
		for i, r := range c.rigs {
			r.now.Mono += engine.TickNanosDefault
			r.now.Wall += engine.TickNanosDefault
			if !c.down[i] {
				r.node.Step(event.Input{Kind: event.Woke})
			}
		}
		c.settle()
	}
}

// runUntil lets time pass until a condition holds. It fails the test after ten minutes of virtual time. what completes "waited until".
func (c *cluster) runUntil(what string, holds func() bool) {
	c.t.Helper()
	c.settle()
	deadline := c.rigs[0].now.Mono + int64(10*time.Minute)
	for !holds() {
		if c.rigs[0].now.Mono > deadline {
			c.t.Fatalf("waited in vain until %s", what)
		}
		c.run(1)
	}
}

func (c *cluster) kill(i int) {
	c.down[i] = true
	for j, r := range c.rigs {
		if j != i && !c.down[j] {
			r.node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + i)})
		}
	}
	c.settle()
}

func (c *cluster) restart(i int) {
	c.rigs[i].restart()
	c.down[i] = false
	for j := range c.rigs {
		if j != i && !c.down[j] {
			c.connect(i, j)
		}
	}
}

// requestConn is the client through which request, expect and exchange talk to a server. They connect it when it is first needed.
const requestConn ident.Conn = 900

// forgetRequestConn makes the next request connect anew, as it must after a restart.
func (r *rig) forgetRequestConn() { delete(r.out, requestConn) }

// request sends a request through a server and returns the response.
func (c *cluster) request(i int, subject, body string) string {
	c.t.Helper()
	return c.exchange(i, func(r *rig, id ident.Conn) { r.pub(id, subject, "_INBOX.q.1", body) })
}

// expect sends a request and checks that the answer contains want.
func (c *cluster) expect(i int, subject, body, want string) {
	c.t.Helper()
	if got := c.request(i, subject, body); !strings.Contains(got, want) {
		c.t.Fatalf("%s %s: got %q, want %q", subject, body, got, want)
	}
}

// exchange publishes through a server with the reply subject _INBOX.q.1, and returns what the client receives.
func (c *cluster) exchange(i int, send func(r *rig, id ident.Conn)) string {
	c.t.Helper()
	r := c.rigs[i]
	id := requestConn
	if r.out[id] == nil {
		r.open(id, `"headers":true,"no_responders":true`)
		r.send(id, "SUB _INBOX.q.* 1\r\n")
		c.settle()
	}
	r.out[id].Reset()
	send(r, id)
	c.settle()
	for range 60 {
		if r.out[id].String() == "PING\r\n" {
			r.out[id].Reset()
		}
		if r.out[id].Len() > 0 {
			break
		}
		c.run(1)
	}
	return r.read(id)
}

// ask sends a request through a server and decodes the response, which must not be an error.
func (c *cluster) ask(i int, subject, body string, into any) {
	c.t.Helper()
	answer := c.request(i, subject, body)
	at := strings.Index(answer, "{")
	if at < 0 || strings.Contains(answer, `"error"`) {
		c.t.Fatalf("%s %s through %d: %s", subject, body, i, answer)
	}
	if err := json.Unmarshal([]byte(answer[at:]), into); err != nil {
		c.t.Fatalf("%s %s through %d: %s: %v", subject, body, i, answer, err)
	}
}

// asker returns a function that sends a request as a user of a server and checks that the answer contains want.
func (c *cluster) asker(user string, server int) func(subject, body, want string) {
	return func(subject, body, want string) {
		c.t.Helper()
		if got := c.as(user, server, subject, body); !strings.Contains(got, want) {
			c.t.Fatalf("%s %s on n%d: got %q, want %q", subject, body, server+1, got, want)
		}
	}
}

// as sends a request to a server as the given user and returns all responses.
func (c *cluster) as(user string, i int, subject, body string) string {
	c.t.Helper()
	r := c.rigs[i]
	id := ident.Conn(901)
	if user == "sys" {
		id = 902
	}
	if r.out[id] == nil {
		r.open(id, fmt.Sprintf(`"headers":true,"no_responders":true,"user":%q,"pass":"p"`, user))
		r.send(id, "SUB _INBOX.q.* 1\r\n")
		c.settle()
	}
	r.out[id].Reset()
	r.pub(id, subject, "_INBOX.q.1", body)
	c.settle()
	for range 60 {
		if r.out[id].Len() > 0 {
			break
		}
		c.run(1)
	}
	return r.read(id)
}

func (c *cluster) create(stream string, replicas int) {
	c.t.Helper()
	var created jsapi.StreamCreateResponse
	c.ask(0, "$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, stream, replicas), &created)
}

// leaderOf returns the name of the stream's leader, on which all running servers must agree.
func (c *cluster) leaderOf(stream string) string {
	c.t.Helper()
	leader := ""
	for i := range c.rigs {
		if c.down[i] {
			continue
		}
		var info jsapi.StreamInfoResponse
		c.ask(i, "$JS.API.STREAM.INFO."+stream, "", &info)
		if info.Cluster == nil || info.Cluster.Leader == "" || leader != "" && leader != info.Cluster.Leader {
			c.t.Fatalf("n%d says that %+v leads, another said %q", i+1, info.Cluster, leader)
		}
		leader = info.Cluster.Leader
	}
	return leader
}

// members are the members of the stream groups that a server has a replica of.
func (c *cluster) members(i int) map[ident.Group]int {
	members := map[ident.Group]int{}
	c.rigs[i].node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if group != meta.Group {
			members[group] = len(r.Members())
		}
	})
	return members
}

// wipe replaces a server with one of the same name and an empty disk, and returns the new one's index.
func (c *cluster) wipe(i int, change func(*engine.Config)) int {
	c.kill(i)
	was := c.rigs[i].config
	c.add(func(config *engine.Config) {
		config.ServerName, config.Cluster, config.JetStream = was.ServerName, was.Cluster, was.JetStream
		config.Accounts, config.SystemAccount, config.Auth = was.Accounts, was.SystemAccount, was.Auth
		change(config)
	})
	heir := len(c.rigs) - 1
	for j := range heir {
		if !c.down[j] {
			c.connect(j, heir)
		}
	}
	return heir
}

// restartAll stops all servers and starts them again.
func (c *cluster) restartAll() {
	c.t.Helper()
	for i := range c.rigs {
		c.kill(i)
	}
	for i, r := range c.rigs {
		r.forgetRequestConn()
		c.restart(i)
	}
	c.run(100)
}

// expectProblems compares the problems of all running servers, each as "KIND ABOUT", and returns them.
func (c *cluster) expectProblems(want ...string) []monitor.Problem {
	c.t.Helper()
	var all []monitor.Problem
	for i, r := range c.rigs {
		if !c.down[i] {
			all = monitor.MergeProblems(all, monitor.Problems(source{r}))
		}
	}

	var got []string
	for _, p := range all {
		got = append(got, string(p.Kind)+" "+p.About)
		if p.What == "" || p.Remedy == "" || p.Since == 0 {
			c.t.Errorf("incomplete: %+v", p)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		c.t.Fatalf("the problems are %+v, want %q", all, want)
	}
	return all
}

func (c *cluster) runFor(d time.Duration) { c.run(int(d / time.Duration(engine.TickNanosDefault))) }
