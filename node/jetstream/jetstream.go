// Package jetstream is the JetStream service of one server. It turns the publishes, acks and API requests of clients into commands for
// the Raft groups of package multiraft, and the effects of applied commands into PubAcks, deliveries and advisories.
//
// It keeps no replicated state. Streams, their consumers and the positions of mirrors and sources are in the state machines of
// model/stream; all that a Service holds may be lost at any time. It reaches clients only through broker/bridge.
//
// A Service builds its parts and dispatches to them:
//
//	ingest      publish.go, puback.go, batches.go  proposes captured messages, and sends their PubAcks
//	requests    requests.go, acks.go               sorts messages on $JS into acks, flow control and API requests
//	observer    effects.go, lifecycle.go           carries out effects and changes of leadership
//	apiBackend  api_*.go                           runs internal/api, which answers $JS.API
//	deliveries  deliveries.go                      runs internal/delivery, which serves pull and push consumers
//	locals      locals.go, locals_*.go             applies the commands of ordered consumers without the log
//	listings    listings.go                        lets those consumers read a bucket as of one moment
//	copies      copies.go                          runs internal/mirror (mirrors, sources) and internal/scheduler (schedules, dead letters)
//	backups     backups.go                         runs internal/backup (backups, restores)
//
// Package internal/forward carries publishes and requests to the server that leads their group. internal/pacing sizes its windows, and
// those of mirrors and sources.
package jetstream

import (
	"fmt"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// Config is the configuration of a Service.
type Config struct {
	// Enabled is false on a server without JetStream, which only forwards publishes to the leaders of streams.
	Enabled bool
	// Server is the identity of the data directory. Boot distinguishes this run of the process from all earlier ones.
	Server ident.Server
	Boot   uint64
	// ServerName, ServerID and Domain appear in responses. Domain is "" without one.
	ServerName, ServerID, Domain string
	// Cluster is the name of the cluster, "" for a standalone server.
	Cluster string
	// UniqueTag is the prefix of the tag in which the servers of a stream have to differ, "" for no such rule.
	UniqueTag string
	// SystemAccount is the name of the system account.
	SystemAccount string
	// Strict refuses requests with unknown JSON fields.
	Strict bool
	// Encrypted says that this server encrypts its data directory.
	Encrypted bool
	// Uncaptured, if not nil, selects subjects whose messages no stream stores.
	Uncaptured func(subject []byte) bool
	// ScopedReplies puts the domain and a hash of the account into the subjects for acks and flow control.
	ScopedReplies bool
	// Linked is set if the server may have leaf connections.
	Linked bool
	// PendingBytes is the default and the limit of the size of a batched direct get.
	PendingBytes int
	// Batches bound the batches of publishers.
	Batches BatchLimits
	// ReadPanicked, if not nil, is called when a read-only request panics, before the stack unwinds.
	ReadPanicked func(cause any)
	// ListFellBack, if not nil, is called for each fallback that is counted for the reader of a bucket. The simulator checks all others.
	ListFellBack func(consumer, cause string)
}

// BatchLimits bound the atomic and fast batches of a server. Zero fields mean the defaults.
type BatchLimits = batch.Limits

// Deps are the parts of the server that a Service runs on.
type Deps struct {
	Step     *step.Context
	Accounts *multiraft.Accounts
	Groups   *multiraft.Groups
	Peers    *peers.Table
	Broker   bridge.Broker
	Monitor  Monitor
}

// Monitor is what a Service needs of monitoring, which is a layer above it.
type Monitor interface {
	// Members describes the replicas of a group to clients.
	Members(group ident.Group) *jsapi.ClusterInfo
	// Committed records the commit latency of an entry.
	Committed(nanos int64)
}

// shared is what all parts of a Service work with. It refers to none of them.
type shared struct {
	config    Config
	step      *step.Context
	accounts  *multiraft.Accounts
	groups    *multiraft.Groups
	peers     *peers.Table
	broker    bridge.Broker
	monitor   Monitor
	callbacks *bridge.Callbacks
	awaits    step.Awaits
	// apiWaits counts what API requests are waiting for; see api_waits.go.
	apiWaits  int
	ownWrites ownWrites
}

func (s *shared) clustered() bool { return s.config.Cluster != "" }

// Service is the JetStream service of one server. It is not safe for concurrent use.
type Service struct {
	*shared
	copies     *copies
	deliveries *deliveries
	backups    *backups
	forwarder  *forward.Forwarder
	api        *api.API
	ingest     *ingest
	requests   *requests
	observer   *observer
}

// New returns a Service with nothing in progress. It hears of clients once the broker has its Bridge, and of streams once the groups
// have its Observer.
func New(config Config, deps Deps) *Service {
	s := &Service{shared: &shared{
		config: config, step: deps.Step, accounts: deps.Accounts, groups: deps.Groups, peers: deps.Peers, broker: deps.Broker,
		monitor: deps.Monitor, callbacks: bridge.NewCallbacks(deps.Broker),
	}}
	s.copies = newCopies(s.shared)
	s.deliveries = newDeliveries(s.shared, s.copies.mirrors)
	s.backups = newBackups(s.shared)
	forwarding := forward.Config{
		Server: config.Server, Clustered: s.clustered(), JetStream: config.Enabled, Boot: config.Boot, Domain: config.Domain,
	}
	s.forwarder = forward.New(forwarding, forward.Deps{
		Step: s.step, Accounts: s.accounts, Groups: s.groups, Peers: s.peers, Awaits: &s.awaits, Broker: s.broker, Handler: forwarded{s},
	})
	s.deliveries.forwarder = s.forwarder
	dispatcher := s.deliveries.dispatcher
	s.api = s.newAPI()
	s.deliveries.locals.advisories = s.api.Advisories
	s.ingest = newIngest(s.shared, s.forwarder)
	s.requests = &requests{
		shared: s.shared, api: s.api, dispatcher: dispatcher, scheduler: s.copies.scheduler, forwarder: s.forwarder,
		resetting: s.deliveries.resetting,
	}
	s.observer = &observer{
		shared: s.shared, api: s.api, ingest: s.ingest, dispatcher: dispatcher, copies: s.copies, backups: s.backups, forwarder: s.forwarder,
		locals: s.deliveries.locals,
	}
	return s
}

func (s *Service) newAPI() *api.API {
	c := &s.config
	backend := &apiBackend{
		shared: s.shared, deliveries: s.deliveries, mirrors: s.copies.mirrors, forwarder: s.forwarder,
		redispatch: func(r *api.Request) { s.requests.redispatch(r) },
	}
	return api.New(api.Config{
		ServerName: c.ServerName, ServerID: c.ServerID, Domain: c.Domain, SystemAccount: c.SystemAccount, Strict: c.Strict,
		PendingBytes: c.PendingBytes, Cluster: c.Cluster, UniqueTag: c.UniqueTag, Encrypted: c.Encrypted, Panicked: s.logReadPanic,
	}, s.step, api.Backend{State: backend, Groups: backend, Broker: backend, Cluster: backend, Backups: s.backups})
}

// logReadPanic logs a panic in a read-only request. No state has changed.
func (s *Service) logReadPanic(subject string, cause any) {
	if s.config.ReadPanicked != nil {
		s.config.ReadPanicked(cause)
	}
	s.step.Log(event.Error, fmt.Sprintf("The request %.1000q could not be answered, because of a defect: %v", subject, cause))
}

// Bridge returns the receivers of the messages that the broker routes to JetStream.
func (s *Service) Bridge() bridge.JetStream {
	return bridge.JetStream{Streams: s.ingest, Requests: s.requests, Listeners: s.callbacks}
}

// Observer returns the receiver of the events of the Raft groups.
func (s *Service) Observer() multiraft.Observer { return s.observer }

// SetPendingBytes changes Config.PendingBytes for the requests that arrive from now on.
func (s *Service) SetPendingBytes(n int) { s.api.SetPendingBytes(n) }

// SetRequestQueue bounds the requests of one account that wait for their turn; 0 is the default. Those that wait already stay.
func (s *Service) SetRequestQueue(capacity int) {
	s.accounts.Turns.Capacity = capacity
	s.api.SetRequestQueue(capacity)
}

// SetBatchLimits changes Config.Batches. The limits apply to open batches from their next message on.
func (s *Service) SetBatchLimits(limits BatchLimits) { s.ingest.setLimits(limits) }
