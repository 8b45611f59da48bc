package engine

import (
	"weir/model/jsapi"
	"weir/model/jsapi/jsrpc"
	"weir/model/meta"
	"weir/node/broker"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/monitor"
	"weir/node/route"
	"weir/node/session"
	"weir/node/view"
	"weir/spec/ident"
)

// viewWorld adapts the engine to view.World.
type viewWorld struct{ e *Engine }

var _ view.World = viewWorld{}

// tlsTimeoutNanos is the TLS handshake timeout that monitoring reports by default.
const tlsTimeoutNanos = int64(2e9)

// Snapshot collects the monitoring data selected by want.
func (e *Engine) Snapshot(now event.Time, want monitor.Want) monitor.Snapshot {
	return e.view.Snapshot(now, want)
}

// View returns the monitoring view of the server.
func (e *Engine) View() *view.View { return e.view }

// Broker returns the broker, which serves the clients.
func (e *Engine) Broker() *broker.Broker { return e.broker }

// Now implements view.World.
func (s viewWorld) Now() event.Time { return s.e.now }

// Wall implements view.World.
func (s viewWorld) Wall() int64 { return s.e.wall }

// Self implements view.World.
func (s viewWorld) Self() view.Self {
	c, info := &s.e.config, &s.e.broker.Sessions().Info
	return view.Self{
		Server: monitor.Server{
			ID: c.ServerID, Name: c.ServerName, Version: jsapi.Version, GoVersion: c.GoVersion, Host: c.Host, Port: c.Port,
			StartNanos: s.e.started, SystemAccount: c.SystemAccount, Metadata: c.Metadata,
			TLSRequired: info.TLSRequired, TLSVerify: info.TLSVerify, TLSTimeoutNanos: tlsTimeoutNanos,
		},
		Process: c.Process, ID: c.Server, Cluster: c.Cluster.Name, Domain: c.JetStream.Domain, Enabled: c.JetStream.Enabled, Tags: c.Cluster.Tags,
	}
}

// Publish implements view.World.
func (s viewWorld) Publish(account uint64, to, payload []byte) {
	s.e.accounts[account].Send(to, nil, payload)
}

// Queues implements view.World.
func (s viewWorld) Queues() []monitor.Queue {
	waiting, underWay := s.e.groups.Reads()
	return []monitor.Queue{
		{Name: "Messages for leaders on other servers", Pending: s.e.relay.Waiting()},
		{Name: "Reads of messages", Pending: waiting, InProgress: underWay},
	}
}

// Token implements view.World.
func (s viewWorld) Token() string { return jsapi.EventID(s.e.random.Uint64(), s.e.random.Uint64()) }

// System implements view.Clients.
func (s viewWorld) System() (uint64, *route.Table) {
	a := s.e.accountNamed[s.e.config.SystemAccount]
	return a.Number(), a.Routes()
}

// Log implements view.World.
func (s viewWorld) Log(level event.Level, text string) { s.e.logf(level, text) }

// Accounts implements view.Clients.
func (s viewWorld) Accounts() []view.Account {
	all := make([]view.Account, len(s.e.accounts))
	for i, a := range s.e.accounts {
		all[i] = accountView(a)
	}
	return all
}

// accountView describes an account to monitoring.
func accountView(a *groups.Account) view.Account {
	members, t, slow := a.Clients()
	return view.Account{Routes: a.Routes(), Limits: a.Limits(), Tenant: monitor.Tenant{
		Name: a.Name(), JetStream: a.Limits() != nil, Connections: members, Leafs: a.Leafs(), Subscriptions: a.Routes().Len(),
		InMsgs: t.InMsgs, InBytes: t.InBytes, OutMsgs: t.OutMsgs, OutBytes: t.OutBytes, SlowConsumers: slow,
	}}
}

// EachSession implements view.Clients.
func (s viewWorld) EachSession(visit func(*session.Session)) { s.e.broker.EachSession(visit) }

// Session implements view.Clients.
func (s viewWorld) Session(id ident.Conn) *session.Session { return s.e.broker.Session(id) }

// JetStream implements view.Streams.
func (s viewWorld) JetStream() *view.JetStream {
	c := &s.e.config.JetStream
	if !c.Enabled {
		return nil
	}
	j := &view.JetStream{Recovering: s.e.groups.Recovering(), Configured: monitor.JetStream{
		StoreDir: c.StoreDir, MaxMemory: c.Limits.ServerMaxMemory, MaxStorage: c.Limits.ServerMaxStore,
		SyncIntervalNanos: c.SyncIntervalNanos, Strict: c.Strict, Domain: c.Domain, UniqueTag: c.UniqueTag,
	}}
	j.Failed, j.Full, j.Short = s.e.groups.Trouble()
	return j
}

// Catalog implements view.Streams.
func (s viewWorld) Catalog() *meta.Machine { return s.e.groups.Catalog() }

// Group implements view.Streams.
func (s viewWorld) Group(id ident.Group) *view.Group {
	g := s.e.groups.Get(id)
	if id == meta.Group {
		g = s.e.groups.CatalogGroup() // also while no replica of it runs
	}
	if g == nil {
		return nil
	}
	shown := &view.Group{
		Entry: g.Entry, Replica: g.Replica, Stream: g.Stream, Leads: g.Leads(), Durable: g.Durable(),
		Orphan: g.Account == nil || g.Account.Limits() == nil, SaveFailed: g.SaveFailed(),
		Contradicted: g.Health.Undecided(), Repairing: g.Health.Fetches(),
	}
	if g.Health.Stopped() {
		shown.Damaged = g.Health.Cause()
	} else {
		shown.ReadFailed = g.Health.Cause()
	}
	return shown
}

// Complete implements view.Streams.
func (s viewWorld) Complete(group ident.Group, info *jsapi.StreamInfo) {
	info.Mirror, info.Sources = s.e.mirrors.Info(group), s.e.mirrors.Sources(group)
}

// CompleteConsumer implements view.Streams.
func (s viewWorld) CompleteConsumer(group ident.Group, consumer uint64, info *jsapi.ConsumerInfo) {
	info.NumWaiting, info.PushBound = s.e.desk.Activity(group, consumer)
	info.PriorityGroups = info.Config.GroupStates(backend(s).Pin(group, consumer))
}

// Requests implements view.Streams.
func (s viewWorld) Requests(account string) jsrpc.APIStats {
	if account == "" {
		return s.e.api.Total()
	}
	return s.e.api.Stats(account)
}

// Cluster implements view.Streams.
func (s viewWorld) Cluster() *view.Cluster {
	e := s.e
	if !e.clustered() {
		return nil
	}
	var undecided error
	if e.groups.CatalogGroup() != nil { // without JetStream there is no catalog
		undecided = e.groups.CatalogGroup().Health.Undecided()
	}
	peers := map[string]monitor.Peer{}
	for _, p := range e.peers.All() {
		peers[p.Hello.Name] = monitor.Peer{RTTNanos: p.RTTNanos, Subscriptions: p.Interest.Count}
	}
	return &view.Cluster{Removed: e.groups.Removed(), Undecided: undecided, Known: monitor.Cluster{
		Name: e.config.Cluster.Name, ActiveServers: 1 + len(e.peers.All()), Peers: peers,
		ClientURLs: e.broker.Sessions().Info.ConnectURLs, WebURLs: e.broker.Sessions().WebURLs, Clock: e.groups.ClockTrouble(),
	}}
}

// Leader implements view.Streams.
func (s viewWorld) Leader(group ident.Group) (server ident.Server, since int64) {
	return s.e.groups.Leader(group), s.e.groups.LeaderSince(group)
}

// Contact implements view.Streams.
func (s viewWorld) Contact(server ident.Server) view.Contact {
	e := s.e
	heard, ever := e.peers.Heard(server)
	return view.Contact{Online: e.groups.Online(server), HeardNanos: heard, Heard: ever}
}
