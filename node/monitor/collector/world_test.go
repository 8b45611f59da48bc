package collector

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/internal/step"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

const seconds = int64(1e9)

// world is server a of a cluster. The story sets the state of its groups.
type world struct {
	t       *testing.T
	step    step.Context
	catalog *meta.Machine
	servers map[string]ident.Server
	leaders map[ident.Group]ident.Server
	away    map[ident.Server]int64 // since when servers can not be reached
	groups  map[ident.Group]*Group
	// accounts are the system account, then that of the clients.
	accounts []Account
	inbox    []string
	// uniqueTag is configured after the streams have been placed.
	uniqueTag string
}

func newWorld(t *testing.T) *world {
	w := &world{
		t: t, step: step.Context{Mono: 100 * seconds, Wall: 1_800_000_000 * seconds}, catalog: meta.New(), servers: map[string]ident.Server{},
		leaders: map[ident.Group]ident.Server{}, away: map[ident.Server]int64{}, groups: map[ident.Group]*Group{meta.Group: {}},
	}
	for _, name := range []string{"$SYS", "A"} {
		table := subs.NewTable(rand.NewPCG(1, 2))
		table.Subscribe(&subs.Sub{Receiver: w, Pattern: "inbox"})
		w.accounts = append(w.accounts, Account{Tenant: monitor.Tenant{Name: name}, Routes: table})
	}
	w.advance(0)
	unlimited := jsapi.Limits{Account: jsapi.Unlimited()}
	w.accounts[1].Limits = &unlimited
	return w
}

// Deliver takes the answers that arrive.
func (w *world) Deliver(_ *subs.Sub, m *subs.Message) bool {
	w.inbox = append(w.inbox, string(m.Payload))
	return true
}

func (w *world) apply(c command.Command) {
	var out effect.List
	w.catalog.Apply(w.catalog.Applied()+1, command.Append(command.AppendHeader(nil, w.step.Wall, 1), &c), &out)
	for i := range out.Effects {
		if err := out.Effects[i].Err; err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) online() *meta.View { return &meta.View{} }

func (w *world) register(name string) {
	id := ident.Server(len(w.servers) + 1)
	w.servers[name] = id
	w.apply(w.online().Register(&meta.Server{ID: id, Replica: uint64(id), Name: name, Cluster: "C"}))
}

// create adds a stream, of which this server has a replica that has just started.
func (w *world) create(name string, replicas int) {
	config := &jsapi.StreamConfig{Name: name, Subjects: []string{name}, Replicas: replicas}
	limits := *w.accounts[1].Limits
	limits.Clustered = true
	if err := config.Normalize(&limits, false); err != nil {
		w.t.Fatal(err)
	}
	w.apply(w.online().Create("A", config, &limits))
	entry := w.catalog.Stream("A", name)
	g := &Group{Entry: entry, Durable: true}
	w.groups[entry.Group] = g
	var members []replica.Member
	for _, r := range entry.Replicas {
		members = append(members, replica.Member{ID: r.ID, Server: r.Server})
	}
	mine, here := entry.Member(1)
	if !here {
		return
	}
	g.Stream = stream.New(stream.Options{Account: "A", Name: name, Config: entry.Config, Incarnation: uint64(entry.Group)})
	r, err := replica.New(replica.Config{ID: mine.ID, Members: members, Machine: g.Stream, Meta: []byte("m"), Load: &replica.Load{}})
	if err != nil {
		w.t.Fatal(err)
	}
	g.Replica = r
}

func (w *world) group(name string) *Group {
	entry := w.catalog.Stream("A", name)
	if entry == nil {
		w.t.Fatalf("there is no stream %s", name)
	}
	return w.groups[entry.Group]
}

func (w *world) Self() Self {
	return Self{
		Server: monitor.Server{ID: "NA", Name: "a", Host: "0.0.0.0", SystemAccount: "$SYS"}, ID: 1, Cluster: "C", Enabled: true,
	}
}

func (w *world) Publish(account uint64, to, payload []byte) {
	w.accounts[account].Routes.Route(to, &subs.Message{Subject: to, Payload: payload})
}

func (w *world) Queues() []monitor.Queue             { return nil }
func (w *world) Buffers() []monitor.MemoryPart       { return nil }
func (w *world) System() (uint64, *subs.Table)       { return 0, w.accounts[0].Routes }
func (w *world) Routes(string) (uint64, *subs.Table) { return w.System() }
func (w *world) Account(number uint64) Account       { return w.accounts[number] }
func (w *world) Accounts() []Account                 { return w.accounts }
func (w *world) EachSession(func(*session.Session))  {}
func (w *world) Session(ident.Conn) *session.Session { return nil }
func (w *world) JetStream() *JetStream               { return &JetStream{} }
func (w *world) Catalog() *meta.Machine              { return w.catalog }
func (w *world) Group(id ident.Group) *Group         { return w.groups[id] }

func (w *world) FillStreamInfo(ident.Group, *jsapi.StreamInfo)             {}
func (w *world) FillConsumerInfo(ident.Group, uint64, *jsapi.ConsumerInfo) {}
func (w *world) APIStats(string) jsapi.APIStats                            { return jsapi.APIStats{} }

func (w *world) Cluster() *Cluster {
	return &Cluster{Known: monitor.Cluster{Name: "C"}, View: func() meta.View { return meta.View{UniqueTag: w.uniqueTag} }}
}

func (w *world) Leader(group ident.Group) (server ident.Server, since int64) {
	return w.leaders[group], 0
}

func (w *world) Dependable(server ident.Server, _ ident.Group) bool { return w.Contact(server).Online }

func (w *world) RefusedCreations() limits.Episode { return limits.Episode{} }

func (w *world) WaitingPullBytes(ident.Group) int64 { return 0 }

func (w *world) ListFallbacks() []monitor.LimitCount { return nil }

func (w *world) Stopped() []*meta.Stream { return nil }

func (w *world) Contact(server ident.Server) Contact {
	since, away := w.away[server]
	if !away {
		since = w.step.Mono
	}
	return Contact{Online: !away, HeardNanos: since, Heard: true}
}

// wrong sets what is wrong with a group.
func (g *Group) wrong(what, why string) error {
	err := errors.New(why)
	switch what {
	case "damaged":
		g.Damaged = err
	case "given-up":
		g.Damaged = fmt.Errorf("%w; %w", err, multiraft.ErrNotRebuilt)
	case "unreadable":
		g.ReadFailed = err
	case "mending":
		g.ReadFailed, g.Repairing = err, true
	case "unsaved":
		g.SaveFailed = err
	case "contradicted":
		g.Contradicted = err
	default:
		return fmt.Errorf("unknown trouble %q", what)
	}
	return nil
}

// advance moves both clocks forward.
func (w *world) advance(nanos int64) {
	now := event.Time{Mono: w.step.Mono + nanos, Wall: w.step.Wall + nanos}
	w.step.Begin(now, now.Wall)
}
