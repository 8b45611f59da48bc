package collector

import (
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/broker"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// This file collects the state of the other rooms for monitoring. Package collector turns it into snapshots and events.

// Settings returns the current configuration, which reloads may change.
type Settings interface {
	// Self describes the server.
	Self() Self
	// Configured returns the JetStream settings, or nil if JetStream is disabled.
	Configured() *monitor.JetStream
}

// Consumers returns the unreplicated state of consumers; see jetstream.APIState.
type Consumers interface {
	// Activity returns the number of waiting pull requests, and whether a push subscriber is bound.
	Activity(group ident.Group, consumer uint64) (waiting int, bound bool)
	// Pin returns the pinned client, or "".
	Pin(group ident.Group, consumer uint64) (pinID string, since jsapi.Time)
}

// Status implements World and broker.Monitor. It has no state of its own. All fields must be set before use.
type Status struct {
	Settings
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Peers     *peers.Table
	Broker    *broker.Broker
	API       *jetstream.API
	Mirrors   *jetstream.Copier
	Relay     *jetstream.Relay
	View      *View
	Consumers Consumers
	// SystemAccount is the name of the system account. ClusterName is "" on a standalone server.
	SystemAccount, ClusterName string
}

// Now implements World.
func (s *Status) Now() event.Time { return s.Step.Now() }

// Wall implements World.
func (s *Status) Wall() int64 { return s.Step.Wall }

// Publish implements World.
func (s *Status) Publish(account uint64, to, payload []byte) {
	s.Broker.Accounts()[account].Send(to, nil, payload)
}

// Queues implements World.
func (s *Status) Queues() []monitor.Queue {
	waiting, underWay := s.Groups.PendingFetches()
	return []monitor.Queue{
		{Name: "Messages for leaders on other servers", Pending: s.Relay.Waiting()},
		{Name: "Reads of messages", Pending: waiting, InProgress: underWay},
	}
}

// Token implements World.
func (s *Status) Token() string { return jsapi.EventID(s.Step.Random.Uint64(), s.Step.Random.Uint64()) }

// System implements Clients.
func (s *Status) System() (uint64, *subs.Table) { return s.Routes(s.SystemAccount) }

// Routes implements World.
func (s *Status) Routes(account string) (uint64, *subs.Table) {
	a := s.Broker.Account(account)
	if a == nil {
		return 0, nil
	}
	return a.Number(), a.Routes()
}

// Log implements World.
func (s *Status) Log(level event.Level, text string) { s.Step.Log(level, text) }

// Accounts implements Clients.
func (s *Status) Accounts() []Account {
	all := make([]Account, len(s.Broker.Accounts()))
	for i, a := range s.Broker.Accounts() {
		all[i] = s.describe(a)
	}
	return all
}

// describe describes an account to monitoring.
func (s *Status) describe(a *broker.Account) Account {
	limits := s.Tenants.Account(a.Name()).Limits()
	members, t, slow := a.Clients()
	return Account{Routes: a.Routes(), Limits: limits, Tenant: monitor.Tenant{
		Name: a.Name(), JetStream: limits != nil, Connections: members, Leafs: a.Leafs(), Subscriptions: a.Routes().Len(),
		InMsgs: t.InMsgs, InBytes: t.InBytes, OutMsgs: t.OutMsgs, OutBytes: t.OutBytes, SlowConsumers: slow,
	}}
}

// EachSession implements Clients.
func (s *Status) EachSession(visit func(*session.Session)) { s.Broker.EachSession(visit) }

// Session implements Clients.
func (s *Status) Session(id ident.Conn) *session.Session { return s.Broker.Session(id) }

// JetStream implements Streams.
func (s *Status) JetStream() *JetStream {
	configured := s.Configured()
	if configured == nil {
		return nil
	}
	j := &JetStream{Recovering: s.Groups.Recovering(), Configured: *configured}
	j.Failed, j.Full, j.Short = s.Groups.LogErrors()
	return j
}

// Catalog implements Streams.
func (s *Status) Catalog() *meta.Machine { return s.Groups.Catalog() }

// Group implements Streams.
func (s *Status) Group(id ident.Group) *Group {
	g := s.Groups.Get(id)
	if id == meta.Group {
		g = s.Groups.CatalogGroup() // also while no replica of it runs
	}
	if g == nil {
		return nil
	}
	shown := &Group{
		Entry: g.Entry, Replica: g.Replica, Stream: g.Stream, Leads: g.Leads(), Durable: g.Durable(),
		Orphan: g.Account == nil || g.Account.Limits() == nil, SaveFailed: g.CheckpointErr(),
		Contradicted: g.Health.Undecided(), Repairing: g.Health.Fetches(), LastSave: g.LastCheckpoint(),
	}
	if g.Health.Stopped() {
		shown.Damaged = g.Health.Cause()
	} else {
		shown.ReadFailed = g.Health.Cause()
	}
	return shown
}

// Complete implements Streams.
func (s *Status) Complete(group ident.Group, info *jsapi.StreamInfo) {
	info.Mirror, info.Sources = s.Mirrors.Info(group), s.Mirrors.Sources(group)
}

// CompleteConsumer implements Streams.
func (s *Status) CompleteConsumer(group ident.Group, consumer uint64, info *jsapi.ConsumerInfo) {
	info.NumWaiting, info.PushBound = s.Consumers.Activity(group, consumer)
	info.PriorityGroups = info.Config.GroupStates(s.Consumers.Pin(group, consumer))
}

// Requests implements Streams.
func (s *Status) Requests(account string) jsapi.APIStats {
	if account == "" {
		return s.API.Total()
	}
	return s.API.Stats(account)
}

// Cluster implements Streams.
func (s *Status) Cluster() *Cluster {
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
	return &Cluster{Removed: s.Groups.Removed(), Undecided: undecided, Known: monitor.Cluster{
		Name: s.ClusterName, ActiveServers: 1 + len(s.Peers.All()), Peers: peers,
		ClientURLs: s.Broker.Sessions().Info.ConnectURLs, WebURLs: s.Broker.Sessions().WebURLs, Clock: s.Groups.ClockWarning(),
	}}
}

// Leader implements Streams.
func (s *Status) Leader(group ident.Group) (server ident.Server, since int64) {
	return s.Groups.Leader(group), s.Groups.LeaderSince(group)
}

// Contact implements Streams.
func (s *Status) Contact(server ident.Server) Contact {
	heard, ever := s.Peers.Heard(server)
	return Contact{Online: s.Groups.Online(server), HeardNanos: heard, Heard: ever}
}
