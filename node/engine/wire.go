package engine

import (
	"weir/model/jsapi"
	"weir/node/broker"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream"
	"weir/node/monitor"
	"weir/node/monitor/collector"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// wire creates the rooms and connects them. Rooms that lower ones call through interfaces are allocated first and filled in last.
func (e *Engine) wire(now event.Time) multiraft.Observer {
	c, ctx, domain := &e.config, &e.step, e.config.JetStream.Domain
	observer, source := new(jetstream.EffectDispatcher), new(collector.Status)
	dispatcher, back := new(jetstream.RequestDispatcher), new(jetstream.Backend)

	ctx.Random = step.NewRandom(c.Seed, c.SecureRandom)
	ctx.Begin(now, now.Wall)
	e.tenants = multiraft.NewAccounts(ctx, c.WorkFor)
	e.tenants.Turns.Measured = c.Rest
	e.view = collector.New(source)
	e.peers = peers.New(peers.Config{Log: ctx.Log, Buffer: func() []byte { return e.broker.Buffer() }, Take: e.handleFrame})
	e.broker = broker.New(ctx, e.peers, e.clients())
	e.groups = multiraft.New(c.groups(), multiraft.Deps{Step: ctx, Peers: e.peers, Accounts: e.tenants, Uplinks: e.broker, Hello: e.Hello})

	callbacks := bridge.NewCallbacks(e.broker)
	e.copies = jetstream.NewCopies(jetstream.CopiesDeps{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Callbacks: callbacks, Server: c.Server, Boot: c.Boot, Domain: domain,
	})
	e.supply = jetstream.NewSupply(jetstream.SupplyDeps{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Callbacks: callbacks, Mirrors: e.copies.Mirrors, Domain: domain,
		ScopedReplies: c.JetStream.ScopedReplies,
	}, jetstream.DeliveryConfig{Boot: c.Boot})
	e.archives = jetstream.NewArchives(jetstream.ArchivesDeps{Step: ctx, Tenants: e.tenants, Groups: e.groups, Callbacks: callbacks})
	e.api = jetstream.NewAPI(jetstream.APIConfig{
		ServerName: c.ServerName, ServerID: c.ServerID, Domain: domain, SystemAccount: c.SystemAccount, Strict: c.JetStream.Strict,
		PendingBytes: c.Limits.PendingBytes, Cluster: c.Cluster.Name, UniqueTag: c.JetStream.UniqueTag, Panicked: e.noteReadPanic,
	}, jetstream.APIBackend{State: back, Groups: back, Broker: back, Cluster: back, Archives: e.archives})
	e.forward = jetstream.NewForwarder(jetstream.ForwarderDeps{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Awaits: &e.awaits, Broker: e.broker, Requests: dispatcher,
		API: e.api, Server: c.Server, Clustered: e.clustered(), JetStream: c.JetStream.Enabled,
	})
	e.ingest = jetstream.NewIngest(jetstream.IngestDeps{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Desk: e.supply.Desk, Forwarder: e.forward, Domain: domain,
	}, c.JetStream.Batches)

	e.archives.API, e.forward.Streams = e.api, e.ingest
	e.broker.Attach(broker.Handlers{
		JetStream: bridge.JetStream{Streams: e.ingest, Requests: dispatcher, Listeners: callbacks}, Cluster: server{e}, Scheduler: e.tenants, Monitor: source,
	})
	*dispatcher = jetstream.RequestDispatcher{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Desk: e.supply.Desk, Broker: e.broker, API: e.api, Forwarder: e.forward,
		Firing: e.copies.Firing, Clustered: e.clustered(), Linked: c.Linked, Domain: domain,
	}
	*back = jetstream.Backend{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Awaits: &e.awaits, Desk: e.supply.Desk, Mirrors: e.copies.Mirrors,
		Forwarder: e.forward, Requests: dispatcher, View: e.view, Server: c.Server,
	}
	*observer = jetstream.EffectDispatcher{
		Step: ctx, Tenants: e.tenants, Groups: e.groups, Ingest: e.ingest, Desk: e.supply.Desk, Copies: e.copies, Archives: e.archives,
		Advisories: e.api.Advisories, Broker: e.broker, API: e.api, Relay: e.forward.Relay, View: e.view, Domain: domain,
	}
	*source = collector.Status{
		Settings: server{e}, Step: ctx, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Broker: e.broker, API: e.api,
		Mirrors: e.copies.Mirrors, Relay: e.forward.Relay, View: e.view, Consumers: back, SystemAccount: c.SystemAccount, ClusterName: c.Cluster.Name,
	}
	return groupObserver{observer, e}
}

// server gives rooms the current configuration, and access to rooms that are created after them.
type server struct{ e *Engine }

// groupObserver adds the queries to other servers to the dispatcher of effects.
type groupObserver struct {
	*jetstream.EffectDispatcher
	e *Engine
}

func (o groupObserver) QueryQuorum(g *multiraft.Group, done func(bool)) {
	o.e.forward.AskMajority(g, done)
}

// FlushPeer implements broker.Cluster.
func (s server) FlushPeer(other ident.Server, done func()) { s.e.forward.Settled(other, done) }

// Relay implements broker.Cluster.
func (s server) Relay(account string, stream ident.Group, m *bridge.Message) bool {
	return s.e.forward.PublishRemote(s.e.tenants.Account(account), stream, m)
}

// tlsTimeoutNanos is the TLS handshake timeout that monitoring reports by default.
const tlsTimeoutNanos = int64(2e9)

// Self implements collector.Settings.
func (s server) Self() collector.Self {
	c, info := &s.e.config, &s.e.broker.Sessions().Info
	return collector.Self{
		Server: monitor.Server{
			ID: c.ServerID, Name: c.ServerName, Version: jsapi.Version, GoVersion: c.GoVersion, Host: c.Host, Port: c.Port,
			StartNanos: s.e.started, SystemAccount: c.SystemAccount, Metadata: c.Metadata,
			Features:    monitor.FeatureFlags{AckV2: c.JetStream.ScopedReplies},
			TLSRequired: info.TLSRequired, TLSVerify: info.TLSVerify, TLSTimeoutNanos: tlsTimeoutNanos,
		},
		Delegate: c.Delegate, ID: c.Server, Cluster: c.Cluster.Name, Domain: c.JetStream.Domain, Enabled: c.JetStream.Enabled, Tags: c.Cluster.Tags,
	}
}

// Configured implements collector.Settings.
func (s server) Configured() *monitor.JetStream {
	c := &s.e.config.JetStream
	if !c.Enabled {
		return nil
	}
	return &monitor.JetStream{
		StoreDir: c.StoreDir, MaxMemory: c.Limits.ServerMaxMemory, MaxStorage: c.Limits.ServerMaxStore,
		SyncIntervalNanos: c.SyncIntervalNanos, Strict: c.Strict, Domain: c.Domain, UniqueTag: c.UniqueTag,
	}
}
