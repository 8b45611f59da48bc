package collector

import (
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/internal/admission"
	"weir/node/internal/limits"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// Settings returns the current configuration, which reloads may change.
type Settings interface {
	// Self describes the server.
	Self() Self
	// Configured returns the JetStream settings, or nil if JetStream is disabled.
	Configured() *monitor.JetStream
}

// Deps are the parts of the server that a Collector observes.
type Deps struct {
	Settings
	// SystemAccount is the name of the system account. ClusterName is "" on a standalone server.
	SystemAccount, ClusterName string
	// NoSystemAccount is that of engine.Config.
	NoSystemAccount bool
	// AccountRemoved reports whether an account has been removed, but is not released yet.
	AccountRemoved func(name string) bool

	Step     *step.Context
	Accounts *multiraft.Accounts
	Groups   *multiraft.Groups
	Peers    *peers.Table
	Gate     *admission.Gate
	Broker   *broker.Broker
	Service  *jetstream.Service
}

// subsystems implements Env on a running server. It has no state of its own.
type subsystems struct{ Deps }

// ForBroker returns the receiver of the events of a broker's clients and accounts.
func (v *Collector) ForBroker() broker.Monitor { return brokerMonitor{v} }

// brokerMonitor implements broker.Monitor.
type brokerMonitor struct{ *Collector }

func (m brokerMonitor) Serve(a *broker.Account) {
	m.Collector.Serve(a.Number(), &Account{Tenant: monitor.Tenant{Name: a.Name()}, Routes: a.Routes()})
}

func (s *subsystems) FillStreamInfo(group ident.Group, info *jsapi.StreamInfo) {
	s.Service.FillStreamInfo(group, info)
}

func (s *subsystems) FillConsumerInfo(group ident.Group, consumer uint64, info *jsapi.ConsumerInfo) {
	s.Service.FillConsumerInfo(group, consumer, info)
}

func (s *subsystems) APIStats(account string) jsapi.APIStats { return s.Service.APIStats(account) }

func (s *subsystems) RefusedCreations() limits.Episode { return s.Service.RefusedCreations() }

func (s *subsystems) ListFallbacks() (counts []monitor.LimitCount) {
	for _, cause := range stream.Fallbacks() {
		counts = append(counts, monitor.LimitCount{Name: string(cause), Count: s.Service.ListFallbacks(cause)})
	}
	return counts
}

func (s *subsystems) Publish(account uint64, to, payload []byte) {
	s.Broker.Accounts()[account].Send(to, nil, payload)
}

func (s *subsystems) Queues() []monitor.Queue {
	waiting, underWay := s.Groups.PendingFetches()
	return []monitor.Queue{
		{Name: "Messages for leaders on other servers", Pending: s.Service.WaitingForLeaders()},
		{Name: "Reads of messages", Pending: waiting, InProgress: underWay},
	}
}

func (s *subsystems) System() (uint64, *subs.Table) { return s.Routes(s.SystemAccount) }

func (s *subsystems) Routes(account string) (uint64, *subs.Table) {
	a := s.Broker.Account(account)
	if a == nil {
		return 0, nil
	}
	return a.Number(), a.Routes()
}

func (s *subsystems) Accounts() []Account {
	all := make([]Account, 0, len(s.Broker.Accounts()))
	for _, a := range s.Broker.Accounts() {
		members, _, _ := a.Clients()
		hidden := s.NoSystemAccount && a.Name() == s.SystemAccount && members+a.Leafs() == 0
		if !a.Removed() && !hidden {
			all = append(all, s.describe(a))
		}
	}
	return all
}

func (s *subsystems) Account(number uint64) Account { return s.describe(s.Broker.Accounts()[number]) }

// describe describes an account to monitoring.
func (s *subsystems) describe(a *broker.Account) Account {
	limits := s.Deps.Accounts.OrDetached(a.Name()).Limits()
	members, t, slow := a.Clients()
	leafs, routes := a.ServerTraffic()

	stats := a.Routes().Stats()
	interest := monitor.Interest{Count: a.Routes().Len(), Inserts: stats.Inserts, Removes: stats.Removes, Matches: stats.Matches, Hits: stats.Hits}
	if s.NoSystemAccount && !a.Removed() {
		interest.Count -= servedInEveryAccount
		interest.Inserts -= uint64(servedInEveryAccount)
	}

	return Account{Routes: a.Routes(), Limits: limits, Tenant: monitor.Tenant{
		Name: a.Name(), JetStream: limits != nil, Connections: members, Leafs: a.Leafs(), Subscriptions: interest.Count, Interest: interest,
		InMsgs: t.InMsgs, InBytes: t.InBytes, OutMsgs: t.OutMsgs, OutBytes: t.OutBytes, SlowConsumers: slow,
		Published: t.InMsgs - t.Control, LeafTraffic: exchanged(leafs), RouteTraffic: exchanged(routes),
	}}
}

func exchanged(t session.Traffic) monitor.Exchanged {
	return monitor.Exchanged{InMsgs: t.InMsgs, InBytes: t.InBytes, OutMsgs: t.OutMsgs, OutBytes: t.OutBytes}
}

func (s *subsystems) EachSession(visit func(*session.Session)) { s.Broker.EachSession(visit) }

func (s *subsystems) Session(id ident.Conn) *session.Session { return s.Broker.Session(id) }

func (s *subsystems) JetStream() *JetStream {
	configured := s.Configured()
	if configured == nil {
		return nil
	}
	j := &JetStream{Recovering: s.Groups.Recovering(), Configured: *configured}
	j.Failed, j.Full, j.Short = s.Groups.LogErrors()
	j.Stall, j.StalledFor = s.Groups.DiskStall()
	return j
}

func (s *subsystems) Catalog() *meta.Machine { return s.Groups.Catalog() }

func (s *subsystems) Group(id ident.Group) *Group {
	g := s.Groups.Get(id)
	if id == meta.Group {
		g = s.Groups.CatalogGroup() // also while no replica of it runs
	}
	if g == nil {
		return nil
	}
	shown := &Group{
		Entry: g.Entry, Replica: g.Replica, Stream: g.Stream, Leads: g.Leads(), Durable: g.Durable(), Bytes: g.Bytes(),
		Orphan: g.Account == nil || g.Account.Limits() == nil, SaveFailed: g.CheckpointErr(),
		Contradicted: g.Health.Undecided(), Repairing: g.Health.Fetches(), LastSave: g.LastCheckpoint(),
	}
	shown.Behind, shown.LacksRoom = s.Groups.Behind(g), s.Groups.LacksRoom(g)
	if g.Entry != nil {
		shown.PlacedAt = g.PlacedAt()
	}
	if g.Stream != nil && g.Account != nil {
		shown.ServerRoom, shown.AccountRoom = s.Groups.Room(g)
		shown.AccountRemoved = s.AccountRemoved(g.Account.Name())
		shown.Refusals = g.Refusals()
		shown.MirrorDiverged = g.Stream.Config().Mirror != nil && s.Service.MirrorDiverged(id)
		shown.DropsSinceRestart = g.DropsSinceRestart()
	}
	if s.Groups.OutOfReach(g) {
		shown.Lost = s.Groups.DescribeLoss(g)
	}
	if g.Health.Stopped() {
		shown.Damaged = g.Health.Cause()
	} else {
		shown.ReadFailed = g.Health.Cause()
	}
	return shown
}

func (s *subsystems) Cluster() *Cluster {
	if s.ClusterName == "" {
		return nil
	}
	var undecided error
	if s.Groups.CatalogGroup() != nil { // without JetStream there is no catalog
		undecided = s.Groups.CatalogGroup().Health.Undecided()
	}
	peers := map[string]monitor.Peer{}
	for _, p := range s.Peers.All() {
		peers[p.Hello.Name] = monitor.Peer{ID: p.ID, RTTNanos: p.RTTNanos, Subscriptions: p.Interest.Count, Queued: p.Queued()}
	}
	known := monitor.Cluster{
		Name: s.ClusterName, ActiveServers: 1 + len(s.Peers.All()), Peers: peers,
		ClientURLs: s.Broker.Sessions().Info.ConnectURLs, WebURLs: s.Broker.Sessions().WebURLs, Clock: s.Groups.ClockWarning(),
	}
	return &Cluster{
		Removed: s.Groups.Removed(), Split: s.Gate.Split(), Awaited: s.Groups.Awaited(), Undecided: undecided, View: s.Groups.View, Known: known,
	}
}

func (s *subsystems) Leader(group ident.Group) (server ident.Server, since int64) {
	return s.Groups.Leader(group), s.Groups.LeaderSince(group)
}

func (s *subsystems) Contact(server ident.Server) Contact {
	heard, ever := s.Peers.Heard(server)
	peer := s.Peers.Get(server)
	return Contact{Online: s.Groups.Online(server), Silent: peer != nil && peer.Silent, HeardNanos: heard, Heard: ever}
}

func (s *subsystems) Dependable(server ident.Server, group ident.Group) bool {
	return s.Groups.Dependable(server, group)
}

func (s *subsystems) Stopped() (entries []*meta.Stream) {
	for _, g := range s.Groups.Stopped() {
		entries = append(entries, g.Entry)
	}
	return entries
}
