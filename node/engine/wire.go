package engine

import (
	"weir/model/jsapi"
	"weir/node/api"
	"weir/node/archives"
	"weir/node/backend"
	"weir/node/broker"
	"weir/node/copies"
	"weir/node/delivery"
	"weir/node/effects"
	"weir/node/event"
	"weir/node/forward"
	"weir/node/groups"
	"weir/node/ingest"
	"weir/node/monitor"
	"weir/node/peers"
	"weir/node/random"
	"weir/node/requests"
	"weir/node/seam"
	"weir/node/status"
	"weir/node/supply"
	"weir/node/tenants"
	"weir/node/view"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// wire creates the rooms and connects them. Rooms that lower ones call through interfaces are allocated first and filled in last.
func (e *Engine) wire(now event.Time) {
	c, step, domain := &e.config, &e.step, e.config.JetStream.Domain
	jetStream, observer, source := new(seam.JetStream), new(effects.Dispatcher), new(status.Source)
	dispatcher, back := new(requests.Dispatcher), new(backend.Backend)

	step.Random = random.New(c.Seed, c.SecureRandom)
	step.Begin(now, now.Wall)
	e.tenants = tenants.New(step, c.WorkFor)
	e.tenants.Turns.Measured = c.Rest
	e.view = view.New(source)
	e.peers = peers.New(peers.Config{Log: step.Log, Buffer: func() []byte { return e.broker.Buffer() }, Take: e.handleFrame})
	e.broker = broker.New(broker.World{Step: step, Scheduler: e.tenants, Cluster: server{e}, Monitor: source, JetStream: jetStream}, e.peers, e.clients())
	e.groups = groups.New(groups.World{Server: server{e}, Accounts: e.tenants, Observer: observer}, c.groups(),
		groups.Parts{Peers: e.peers, Random: &step.Random, Timers: &step.Timers, Turns: &e.tenants.Turns, Uplinks: broker.Uplinks{Broker: e.broker}}, now)
	e.journal = e.groups.Journal()

	callbacks := seam.NewCallbacks(e.broker)
	e.copies = copies.New(copies.Parts{
		Step: step, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Callbacks: callbacks, Server: c.Server, Boot: c.Boot, Domain: domain,
	})
	e.supply = supply.New(supply.Parts{
		Step: step, Tenants: e.tenants, Groups: e.groups, Callbacks: callbacks, Mirrors: e.copies.Mirrors, Domain: domain,
		ScopedReplies: c.JetStream.ScopedReplies,
	}, delivery.Config{Boot: c.Boot})
	e.archives = archives.New(archives.Parts{Step: step, Tenants: e.tenants, Groups: e.groups, Callbacks: callbacks})
	e.api = api.New(api.Config{
		ServerName: c.ServerName, ServerID: c.ServerID, Domain: domain, SystemAccount: c.SystemAccount, Strict: c.JetStream.Strict,
		PendingBytes: c.Limits.PendingBytes, Cluster: c.Cluster.Name, UniqueTag: c.JetStream.UniqueTag, Panicked: e.noteReadPanic,
	}, api.Backend{State: back, Groups: back, Broker: back, Cluster: back, Archives: e.archives})
	e.forward = forward.New(forward.Parts{
		Step: step, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Awaits: &e.awaits, Broker: e.broker, Requests: dispatcher,
		API: e.api, Server: c.Server, Clustered: e.clustered(), JetStream: c.JetStream.Enabled,
	})
	e.ingest = ingest.New(ingest.Parts{
		Step: step, Tenants: e.tenants, Groups: e.groups, Desk: e.supply.Desk, Forwarder: e.forward, Domain: domain,
	}, c.JetStream.Batches)

	e.archives.API, e.forward.Streams = e.api, e.ingest
	*jetStream = seam.JetStream{Streams: e.ingest, Requests: dispatcher, Listeners: callbacks}
	*dispatcher = requests.Dispatcher{
		Step: step, Tenants: e.tenants, Groups: e.groups, Desk: e.supply.Desk, Broker: e.broker, API: e.api, Forwarder: e.forward,
		Firing: e.copies.Firing, Clustered: e.clustered(), Linked: c.Linked, Domain: domain,
	}
	*back = backend.Backend{
		Step: step, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Awaits: &e.awaits, Desk: e.supply.Desk, Mirrors: e.copies.Mirrors,
		Forwarder: e.forward, Requests: dispatcher, View: e.view, Server: c.Server,
	}
	*observer = effects.Dispatcher{
		Step: step, Tenants: e.tenants, Groups: e.groups, Ingest: e.ingest, Desk: e.supply.Desk, Copies: e.copies, Archives: e.archives,
		Advisories: e.api.Advisories, Broker: e.broker, API: e.api, Relay: e.forward.Relay, View: e.view, Domain: domain,
	}
	*source = status.Source{
		Settings: server{e}, Step: step, Tenants: e.tenants, Groups: e.groups, Peers: e.peers, Broker: e.broker, API: e.api,
		Mirrors: e.copies.Mirrors, Relay: e.forward.Relay, View: e.view, Consumers: back, SystemAccount: c.SystemAccount, ClusterName: c.Cluster.Name,
	}
}

// server gives rooms the current configuration, and access to rooms that are created after them.
type server struct{ e *Engine }

// Log implements groups.Server.
func (s server) Log(level event.Level, text string) { s.e.step.Log(level, text) }

// Hello implements groups.Server.
func (s server) Hello() peerwire.Hello { return s.e.Hello() }

// AskMajority implements groups.Server.
func (s server) AskMajority(g *groups.Group, done func(heard bool)) { s.e.forward.AskMajority(g, done) }

// Settled implements broker.Cluster.
func (s server) Settled(other ident.Server, done func()) { s.e.forward.Settled(other, done) }

// Relay implements broker.Cluster.
func (s server) Relay(account string, stream ident.Group, m *seam.Message) bool {
	return s.e.forward.PublishRemote(s.e.tenants.Account(account), stream, m)
}

// tlsTimeoutNanos is the TLS handshake timeout that monitoring reports by default.
const tlsTimeoutNanos = int64(2e9)

// Self implements status.Settings.
func (s server) Self() view.Self {
	c, info := &s.e.config, &s.e.broker.Sessions().Info
	return view.Self{
		Server: monitor.Server{
			ID: c.ServerID, Name: c.ServerName, Version: jsapi.Version, GoVersion: c.GoVersion, Host: c.Host, Port: c.Port,
			StartNanos: s.e.started, SystemAccount: c.SystemAccount, Metadata: c.Metadata,
			Features:    monitor.FeatureFlags{AckV2: c.JetStream.ScopedReplies},
			TLSRequired: info.TLSRequired, TLSVerify: info.TLSVerify, TLSTimeoutNanos: tlsTimeoutNanos,
		},
		Delegate: c.Delegate, ID: c.Server, Cluster: c.Cluster.Name, Domain: c.JetStream.Domain, Enabled: c.JetStream.Enabled, Tags: c.Cluster.Tags,
	}
}

// Configured implements status.Settings.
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
