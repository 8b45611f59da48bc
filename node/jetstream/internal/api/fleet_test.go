package api

import (
	"fmt"
	"slices"
	"strings"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/spec/ident"
)

// fleet is a cluster of nodes without log and disk, which share one world: the catalog is the same everywhere, streams
// are on the node that leads them.
type fleet struct {
	*world
	nodes   []*node
	leaders map[ident.Group]ident.Server // by group, the server
	down    map[ident.Server]bool
	refused *jsapi.Error // what steps down is told
	stepped []string     // "group to", in order
	late    bool         // the catalog learns of streams behind its barrier only
	follows bool         // reads that wait are answered by followers too
	lossy   bool         // proposals are lost
}

// node is one server of a fleet.
type node struct {
	*fleet
	id  ident.Server
	api *API
}

func newFleet(servers int) *fleet {
	f := &fleet{world: newWorld(), leaders: map[ident.Group]ident.Server{}, down: map[ident.Server]bool{}}
	f.limits.Clustered = true
	for i := range servers {
		n := &node{fleet: f, id: ident.Server(i + 1)}
		n.api = New(Config{ServerName: fmt.Sprintf("n%d", n.id), Cluster: "C1", Strict: true, SystemAccount: "SYS", PendingBytes: 64 << 20},
			&f.step, Backend{State: n, Groups: n, Broker: n, Cluster: n})
		f.nodes = append(f.nodes, n)
		register := new(meta.View).Register(&meta.Server{ID: n.id, Name: fmt.Sprintf("n%d", n.id), Cluster: "C1", Tags: []string{fmt.Sprintf("az:%d", n.id)}})
		f.world.Propose(meta.Group, &register, func(r *effect.Effect) {
			if r.Err != nil {
				panic(r.Err)
			}
		})
	}
	f.leaders[meta.Group] = 1
	f.world.api = f.nodes[0].api
	return f
}

// leads returns the group's leader, which defaults to the stream's preferred leader.
func (f *fleet) leads(group ident.Group) uint64 {
	if f.leaders[group] == 0 {
		if entry := f.catalog.ByGroup(group); entry != nil && len(entry.Replicas) > 0 {
			f.leaders[group] = entry.Replicas[0].Server
		}
	}
	if f.down[f.leaders[group]] {
		return 0
	}
	return uint64(f.leaders[group])
}

func (n *node) Version() rules.Version { return n.catalog.Version() }

func (n *node) Require(change rules.Change, what string) *jsapi.Error {
	if !n.catalog.Version().Has(change) {
		return jsapi.CodeStreamGeneralError.With(what + " needs a later version")
	}
	return nil
}

// raise puts the latest version in force.
func (f *fleet) raise() {
	f.world.Propose(meta.Group, new(command.RaiseVersionArgs{To: rules.Latest}.Command()), func(*effect.Effect) {})
}

func (n *node) Catalog() *meta.Machine {
	if n.late {
		return meta.New()
	}
	return n.catalog
}

func (n *node) Limits(account string) (*jsapi.Limits, bool) { return &n.limits, account != "SYS" }

func (n *node) Stream(group ident.Group) (Stream, bool) {
	if n.leads(group) != uint64(n.id) {
		return nil, false
	}
	return n.world.Stream(group)
}

func (n *node) Barrier(group ident.Group, _ string, _ int, then func(*jsapi.Error)) {
	n.later(func() {
		if n.leads(group) != uint64(n.id) && !n.follows {
			then(jsapi.CodeClusterNotAvail.Err())
			return
		}
		n.fleet.late = false
		then(nil)
	})
}

func (n *node) ConfirmLeadership(group ident.Group, done func(bool)) {
	n.later(func() { done(n.leads(group) == uint64(n.id)) })
}

func (n *node) ReadBarrier(group ident.Group, read Read, then func(*jsapi.Error)) {
	n.Barrier(group, read.Account, read.Bytes, then)
}

func (n *node) PutConsumer(group ident.Group, put command.PutConsumerArgs, _ *jsapi.ConsumerConfig, done func(*effect.Effect)) {
	n.Propose(group, new(put.Command()), done)
}

func (n *node) Propose(group ident.Group, c *command.Command, done func(*effect.Effect)) {
	if n.leads(group) != uint64(n.id) || n.lossy {
		n.later(func() { done(&effect.Effect{Kind: effect.Result, Err: jsapi.CodeClusterNotAvail.Err()}) })
		return
	}
	n.world.Propose(group, c, done)
}

func (n *node) Members(group ident.Group) *jsapi.ClusterInfo {
	info := &jsapi.ClusterInfo{Name: "C1"}
	if leader := n.leads(group); leader != 0 {
		info.Leader = fmt.Sprintf("n%d", leader)
	}
	servers := []ident.Server{}
	if entry := n.catalog.ByGroup(group); entry != nil {
		for _, r := range entry.Replicas {
			servers = append(servers, r.Server)
		}
	} else {
		for _, s := range n.catalog.Servers() {
			servers = append(servers, s.ID)
		}
	}
	if len(servers) == 1 && info.Leader != "" {
		return info
	}
	slices.Sort(servers)
	for _, id := range servers {
		if name := fmt.Sprintf("n%d", id); name != info.Leader {
			info.Replicas = append(info.Replicas, &jsapi.PeerInfo{Name: name, Current: !n.down[id], Offline: n.down[id], Peer: "peer" + name})
		}
	}
	return info
}

func (n *node) Leads(group ident.Group) bool { return n.leads(group) == uint64(n.id) }

func (n *node) CanPropose(group ident.Group) bool { return n.Leads(group) }

func (n *node) Leader(group ident.Group) ident.Server { return ident.Server(n.leads(group)) }

func (n *node) AddSpace(*meta.View) {}

func (n *node) Stalled(ident.Server) (log, store bool) { return false, false }

// ErasureState is that of a server without files.
func (n *node) ErasureState(ident.Group, uint64) jsapi.ErasureState { return jsapi.ErasureComplete }

func (n *node) Leaving(ident.Server) bool { return false }

func (n *node) Servers() []ident.Server {
	var ids []ident.Server
	for _, o := range n.nodes {
		if !n.down[o.id] {
			ids = append(ids, o.id)
		}
	}
	return ids
}

func (n *node) Query(q *Query, done func([]byte)) {
	to := q.Server
	if q.Group != 0 {
		to = ident.Server(n.leads(q.Group))
	}
	n.later(func() {
		if to == 0 || n.down[to] {
			done(nil)
			return
		}
		n.nodes[to-1].api.HandleQuery(q, done)
	})
}

func (n *node) StepDown(group ident.Group, to string, done func(*jsapi.Error)) {
	n.stepped = append(n.stepped, strings.TrimSpace(fmt.Sprint(group, " ", to)))
	done(n.refused)
}

func (n *node) Forward(r *Request) { n.dispatch(r) }

func (n *node) AwaitRouted(_ Routed, done func()) { done() }

func (n *node) BeginWait() func() { return func() {} }

func (n *node) AwaitLeaseExpiry(done func()) { done() }

func (n *node) Rescue(_ ident.Group, _ *meta.View, _ int, done func(*jsapi.RescueResponse)) {
	done(&jsapi.RescueResponse{Response: jsapi.Response{Error: jsapi.CodeClusterRescue.With("raft: leader is known")}})
}

func (n *node) PlanRescue(_ int, done func(*jsapi.RescuePlanResponse)) {
	done(&jsapi.RescuePlanResponse{})
}

func (n *node) CheckLost(ident.Group) *jsapi.Error { return nil }

func (n *node) ConfirmLost(_ *meta.Stream, done func(bool)) { done(false) }

func (n *node) HandleRescueQuery(_ []byte, done func([]byte)) { done(nil) }

func (n *node) AwaitDeleted(_ ident.Group, index uint64, done func(bool)) {
	done(n.Catalog().Applied() >= index)
}

// dispatch gives a request to the node that it is for.
func (f *fleet) dispatch(r *Request) Outcome {
	group, ok := f.nodes[0].api.Target(r.Account, r.Subject)
	if !ok {
		return f.nodes[0].api.Handle(r)
	}
	leader := f.leads(group)
	if leader == 0 {
		return f.nodes[0].api.Unavailable(r)
	}
	return f.nodes[leader-1].api.Handle(r)
}

// ask sends a request of the account and returns the answer, "" when there is none.
func (f *fleet) ask(account, tail, body string) string {
	f.replies = nil
	f.dispatch(&Request{Account: account, Subject: []byte("$JS.API." + tail), Reply: []byte("_INBOX.1"), Body: []byte(body)})
	f.drain()
	var answers []string
	for _, p := range f.replies {
		if strings.HasPrefix(p.subject, "_INBOX.") {
			answers = append(answers, string(p.body))
		}
	}
	return strings.Join(answers, "\n")
}
