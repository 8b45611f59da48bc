// Package status collects the state of the other rooms for monitoring. Package view turns it into snapshots and events.
package status

import (
	"weir/model/jsapi"
	"weir/model/jsapi/jsrpc"
	"weir/model/meta"
	"weir/node/api"
	"weir/node/broker"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/mirror"
	"weir/node/monitor"
	"weir/node/peers"
	"weir/node/relay"
	"weir/node/route"
	"weir/node/session"
	"weir/node/step"
	"weir/node/tenants"
	"weir/node/view"
	"weir/spec/ident"
)

// Settings returns the current configuration, which reloads may change.
type Settings interface {
	// Self describes the server.
	Self() view.Self
	// Configured returns the JetStream settings, or nil if JetStream is disabled.
	Configured() *monitor.JetStream
}

// Consumers returns the unreplicated state of consumers; see api.State.
type Consumers interface {
	// Activity returns the number of waiting pull requests, and whether a push subscriber is bound.
	Activity(group ident.Group, consumer uint64) (waiting int, bound bool)
	// Pin returns the pinned client, or "".
	Pin(group ident.Group, consumer uint64) (pinID string, since jsapi.Time)
}

// Source implements view.World and broker.Monitor. It has no state of its own. All fields must be set before use.
type Source struct {
	Settings
	Step      *step.Context
	Tenants   *tenants.Table
	Groups    *groups.Groups
	Peers     *peers.Table
	Broker    *broker.Broker
	API       *api.API
	Mirrors   *mirror.Copier
	Relay     *relay.Relay
	View      *view.View
	Consumers Consumers
	// SystemAccount is the name of the system account. ClusterName is "" on a standalone server.
	SystemAccount, ClusterName string
}

// Now implements view.World.
func (s *Source) Now() event.Time { return s.Step.Now() }

// Wall implements view.World.
func (s *Source) Wall() int64 { return s.Step.Wall }

// Publish implements view.World.
func (s *Source) Publish(account uint64, to, payload []byte) {
	s.Broker.Accounts()[account].Send(to, nil, payload)
}

// Queues implements view.World.
func (s *Source) Queues() []monitor.Queue {
	waiting, underWay := s.Groups.Reads()
	return []monitor.Queue{
		{Name: "Messages for leaders on other servers", Pending: s.Relay.Waiting()},
		{Name: "Reads of messages", Pending: waiting, InProgress: underWay},
	}
}

// Token implements view.World.
func (s *Source) Token() string { return jsapi.EventID(s.Step.Random.Uint64(), s.Step.Random.Uint64()) }

// System implements view.Clients.
func (s *Source) System() (uint64, *route.Table) { return s.Routes(s.SystemAccount) }

// Routes implements view.World.
func (s *Source) Routes(account string) (uint64, *route.Table) {
	a := s.Broker.Account(account)
	if a == nil {
		return 0, nil
	}
	return a.Number(), a.Routes()
}

// Log implements view.World.
func (s *Source) Log(level event.Level, text string) { s.Step.Log(level, text) }

// Accounts implements view.Clients.
func (s *Source) Accounts() []view.Account {
	all := make([]view.Account, len(s.Broker.Accounts()))
	for i, a := range s.Broker.Accounts() {
		all[i] = s.describe(a)
	}
	return all
}

// describe describes an account to monitoring.
func (s *Source) describe(a *broker.Account) view.Account {
	limits := s.Tenants.Account(a.Name()).Limits()
	members, t, slow := a.Clients()
	return view.Account{Routes: a.Routes(), Limits: limits, Tenant: monitor.Tenant{
		Name: a.Name(), JetStream: limits != nil, Connections: members, Leafs: a.Leafs(), Subscriptions: a.Routes().Len(),
		InMsgs: t.InMsgs, InBytes: t.InBytes, OutMsgs: t.OutMsgs, OutBytes: t.OutBytes, SlowConsumers: slow,
	}}
}

// EachSession implements view.Clients.
func (s *Source) EachSession(visit func(*session.Session)) { s.Broker.EachSession(visit) }

// Session implements view.Clients.
func (s *Source) Session(id ident.Conn) *session.Session { return s.Broker.Session(id) }

// JetStream implements view.Streams.
func (s *Source) JetStream() *view.JetStream {
	configured := s.Configured()
	if configured == nil {
		return nil
	}
	j := &view.JetStream{Recovering: s.Groups.Recovering(), Configured: *configured}
	j.Failed, j.Full, j.Short = s.Groups.Trouble()
	return j
}

// Catalog implements view.Streams.
func (s *Source) Catalog() *meta.Machine { return s.Groups.Catalog() }

// Group implements view.Streams.
func (s *Source) Group(id ident.Group) *view.Group {
	g := s.Groups.Get(id)
	if id == meta.Group {
		g = s.Groups.CatalogGroup() // also while no replica of it runs
	}
	if g == nil {
		return nil
	}
	shown := &view.Group{
		Entry: g.Entry, Replica: g.Replica, Stream: g.Stream, Leads: g.Leads(), Durable: g.Durable(),
		Orphan: g.Account == nil || g.Account.Limits() == nil, SaveFailed: g.SaveFailed(),
		Contradicted: g.Health.Undecided(), Repairing: g.Health.Fetches(), LastSave: g.LastSave,
	}
	if g.Health.Stopped() {
		shown.Damaged = g.Health.Cause()
	} else {
		shown.ReadFailed = g.Health.Cause()
	}
	return shown
}

// Complete implements view.Streams.
func (s *Source) Complete(group ident.Group, info *jsapi.StreamInfo) {
	info.Mirror, info.Sources = s.Mirrors.Info(group), s.Mirrors.Sources(group)
}

// CompleteConsumer implements view.Streams.
func (s *Source) CompleteConsumer(group ident.Group, consumer uint64, info *jsapi.ConsumerInfo) {
	info.NumWaiting, info.PushBound = s.Consumers.Activity(group, consumer)
	info.PriorityGroups = info.Config.GroupStates(s.Consumers.Pin(group, consumer))
}

// Requests implements view.Streams.
func (s *Source) Requests(account string) jsrpc.APIStats {
	if account == "" {
		return s.API.Total()
	}
	return s.API.Stats(account)
}

// Cluster implements view.Streams.
func (s *Source) Cluster() *view.Cluster {
	if s.ClusterName == "" {
		return nil
	}
	var undecided error
	if s.Groups.CatalogGroup() != nil { // without JetStream there is no catalog
		undecided = s.Groups.CatalogGroup().Health.Undecided()
	}
	peers := map[string]monitor.Peer{}
	for _, p := range s.Peers.All() {
		peers[p.Hello.Name] = monitor.Peer{ID: p.ID, RTTNanos: p.RTTNanos, Subscriptions: p.Interest.Count}
	}
	return &view.Cluster{Removed: s.Groups.Removed(), Undecided: undecided, Known: monitor.Cluster{
		Name: s.ClusterName, ActiveServers: 1 + len(s.Peers.All()), Peers: peers,
		ClientURLs: s.Broker.Sessions().Info.ConnectURLs, WebURLs: s.Broker.Sessions().WebURLs, Clock: s.Groups.ClockTrouble(),
	}}
}

// Leader implements view.Streams.
func (s *Source) Leader(group ident.Group) (server ident.Server, since int64) {
	return s.Groups.Leader(group), s.Groups.LeaderSince(group)
}

// Contact implements view.Streams.
func (s *Source) Contact(server ident.Server) view.Contact {
	heard, ever := s.Peers.Heard(server)
	return view.Contact{Online: s.Groups.Online(server), HeardNanos: heard, Heard: ever}
}
